# The claim NAME, bound to the volume NAME.
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: isthmus}, provisioner: csi.isthmus.dev}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: NAME}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 512Mi}
  storageClassName: isthmus
  persistentVolumeReclaimPolicy: Delete
  csi: {driver: csi.isthmus.dev, volumeHandle: NAME}
  claimRef: {namespace: clusters-shop, name: NAME}
status: {phase: Bound}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: NAME, namespace: clusters-shop}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 512Mi}}, storageClassName: isthmus, volumeName: NAME}
status: {phase: Bound}
