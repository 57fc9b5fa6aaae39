# A clone of the claim in application.yaml.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: clone
  namespace: blue
spec:
  storageClassName: isthmus
  accessModes: [ReadWriteOnce]
  dataSource: {kind: PersistentVolumeClaim, name: data}
  resources:
    requests: {storage: 1Gi}
