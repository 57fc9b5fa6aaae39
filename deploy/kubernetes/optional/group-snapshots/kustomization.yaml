# VolumeGroupSnapshots: several claims at one instant. Needs the option `snapshots`.
# Install first: the groupsnapshot.storage.k8s.io/v1 CRDs (external-snapshotter 8.6 or newer). The snapshot controller of
# 8.6 also needs --feature-gates=CSIVolumeGroupSnapshot=true.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - rbac.yaml
  - class.yaml
patches:
  - path: controller.yaml
