# A disk for a virtual machine that can migrate live. ReadWriteMany works only with volumeMode Block.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: vm2
  namespace: blue
spec:
  storageClassName: isthmus
  accessModes: [ReadWriteMany]
  volumeMode: Block
  resources:
    requests: {storage: 10Gi}
