apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.isthmus.dev
spec:
  attachRequired: true
  podInfoOnMount: false
  # kubelet gives the volume's files to the pod's fsGroup.
  fsGroupPolicy: File
  storageCapacity: true
  volumeLifecycleModes:
    - Persistent
