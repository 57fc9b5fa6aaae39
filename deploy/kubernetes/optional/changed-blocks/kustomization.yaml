# Tells backup programs which blocks differ between two snapshots. Needs the option `snapshots`, and Kubernetes 1.33 or newer.
# Install first: the cbt.storage.k8s.io/v1beta1 CRD of kubernetes-csi/external-snapshot-metadata.
#
# Get a certificate for isthmus-snapshot-metadata.isthmus-system.svc, set `caCert` in service.yaml, and create the Secret:
#   kubectl create secret tls isthmus-snapshot-metadata -n isthmus-system --cert=tls.crt --key=tls.key
#
# The sidecar listens on the controller's machines: on port 9460, and on port 9461 of loopback.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - rbac.yaml
  - service.yaml
patches:
  - path: controller.yaml
