# Replication, volume groups, network fences and space reclamation through csi-addons.
# Install first: the CRDs and the controller of csi-addons/kubernetes-csi-addons 0.14.
#
# The sidecars listen on all addresses of their machines: the controller's on port 9462, the node service's on port 9463.
# They accept any valid token of this Kubernetes cluster and check no rights, so any pod that reaches port 9462 can fence a
# site or promote a volume. Let only the csi-addons controller reach these ports. Use the machines' firewall: a
# NetworkPolicy does not reliably cover pods on the host network.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - rbac.yaml
  - secret.yaml
patches:
  - path: controller.yaml
  - path: node.yaml
