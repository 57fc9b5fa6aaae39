apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: isthmus
driver: csi.isthmus.dev
deletionPolicy: Delete
# parameters:
#   freeze: "true"     # freezes a mounted file system for the snapshot
#   repository: NAME   # makes the snapshot a backup in this repository
