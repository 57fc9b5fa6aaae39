# The classes and labels by which Ramen finds the storage. Needs the option `csi-addons`. List it last, so that it labels the
# snapshot classes too.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - classes.yaml
patches:
  # Metro-DR: both Kubernetes clusters use one Isthmus cluster, and have the same storage id.
  # Regional-DR: each uses its own Isthmus cluster, and has its own storage id.
  - target:
      kind: StorageClass|VolumeSnapshotClass|VolumeGroupSnapshotClass|VolumeReplicationClass|VolumeGroupReplicationClass
    patch: |
      kind: Class
      metadata:
        name: each
        labels:
          ramendr.openshift.io/storageid: isthmus
  # The two replication ids must be the same in both Kubernetes clusters.
  - target:
      kind: VolumeReplicationClass
    patch: |
      kind: Class
      metadata:
        name: each
        labels:
          ramendr.openshift.io/replicationid: isthmus
  - target:
      kind: StorageClass|VolumeGroupReplicationClass
    patch: |
      kind: Class
      metadata:
        name: each
        labels:
          ramendr.openshift.io/groupreplicationid: isthmus
# On a NetworkFenceClass, Ramen reads the storage id from an annotation.
replacements:
  - source:
      kind: VolumeReplicationClass
      name: isthmus
      fieldPath: metadata.labels.[ramendr.openshift.io/storageid]
    targets:
      - select: {kind: NetworkFenceClass}
        fieldPaths: ["metadata.annotations.[ramendr.openshift.io/storageid]"]
