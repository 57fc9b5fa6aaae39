# A snapshot of the claim in application.yaml, and a larger claim that is restored from it. Needs the option `snapshots`.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata:
  name: data-1
  namespace: blue
spec:
  volumeSnapshotClassName: isthmus
  source: {persistentVolumeClaimName: data}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: restored
  namespace: blue
spec:
  storageClassName: isthmus
  accessModes: [ReadWriteOnce]
  dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: data-1}
  resources:
    requests: {storage: 2Gi}
