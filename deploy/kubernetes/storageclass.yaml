apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: isthmus
provisioner: csi.isthmus.dev
allowVolumeExpansion: true
reclaimPolicy: Delete
# A replica is made in each data domain, wherever the pod runs first.
volumeBindingMode: Immediate
parameters:
  csi.storage.k8s.io/fstype: ext4   # or xfs
  onPeerLoss: degrade               # or suspend
  durability: acknowledged          # or flush
  # preferredDomain: site-a         # goes on when only the link between the sites is cut
  # blockSize: "4096"               # or "512"
  # diskSelector: tier=nvme         # only nodes with these labels
  # replicasPerDomain: "1"          # replicas in each site: or "2", "3"
---
# For databases that must never go on with one copy alone.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: isthmus-suspend
provisioner: csi.isthmus.dev
allowVolumeExpansion: true
reclaimPolicy: Delete
volumeBindingMode: Immediate
parameters:
  csi.storage.k8s.io/fstype: ext4
  onPeerLoss: suspend
