# VolumeSnapshots, and claims that are restored from them. Cloning a claim needs no option.
# Install first: the snapshot.storage.k8s.io/v1 CRDs and the snapshot controller of kubernetes-csi/external-snapshotter.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - rbac.yaml
  - class.yaml
patches:
  - path: controller.yaml
