# An encrypted class that works with Ramen, Velero's data mover and space reclamation. See docs/operate/encryption.md.
# First create its Secret, with the same key in every cluster that is to use the volumes.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: isthmus-encrypted
provisioner: csi.isthmus.dev
allowVolumeExpansion: true
reclaimPolicy: Delete
volumeBindingMode: Immediate
parameters:
  csi.storage.k8s.io/fstype: ext4
  encrypted: "true"
  csi.storage.k8s.io/node-stage-secret-name: isthmus-volume-key
  csi.storage.k8s.io/node-stage-secret-namespace: isthmus-system
  csi.storage.k8s.io/node-publish-secret-name: isthmus-volume-key
  csi.storage.k8s.io/node-publish-secret-namespace: isthmus-system
