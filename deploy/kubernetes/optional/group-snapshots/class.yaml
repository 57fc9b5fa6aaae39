apiVersion: groupsnapshot.storage.k8s.io/v1
kind: VolumeGroupSnapshotClass
metadata:
  name: isthmus
driver: csi.isthmus.dev
deletionPolicy: Delete
# parameters:
#   freeze: "true"     # freezes mounted file systems for the snapshot
#   repository: NAME   # makes the snapshot a backup in this repository
