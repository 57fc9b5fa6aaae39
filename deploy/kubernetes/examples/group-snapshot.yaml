# Snapshots all claims with the label app=web at one instant. Needs the option `group-snapshots`.
#   kubectl label pvc -n blue data app=web
apiVersion: groupsnapshot.storage.k8s.io/v1
kind: VolumeGroupSnapshot
metadata:
  name: web-1
  namespace: blue
spec:
  volumeGroupSnapshotClassName: isthmus
  source:
    selector:
      matchLabels: {app: web}
