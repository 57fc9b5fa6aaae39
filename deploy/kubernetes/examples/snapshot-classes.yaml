# Freezes a mounted file system for its snapshot. A VolumeGroupSnapshotClass takes the same parameters as these classes.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: isthmus-frozen
driver: csi.isthmus.dev
deletionPolicy: Delete
parameters:
  freeze: "true"
---
# Makes each snapshot a backup in the repository `vault`, which must exist.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: isthmus-backup
driver: csi.isthmus.dev
deletionPolicy: Delete
parameters:
  repository: vault
