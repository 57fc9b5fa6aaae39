# Regional-DR uses the two replication classes. Keep their parameters equal. Parameters are immutable: to change one, delete
# the class first.
apiVersion: replication.storage.openshift.io/v1alpha1
kind: VolumeReplicationClass
metadata:
  name: isthmus
spec:
  provisioner: csi.isthmus.dev
  parameters:
    schedulingInterval: 5m   # must be spelled as in the DRPolicy
    # peer: NAME             # needed if the Isthmus cluster has several peers
    # keepRemote: "24"       # points that the peer keeps
    # For volumes of version 0.3, if your Ramen knows this parameter: see docs/kubernetes/ramen.md.
    # ramendr.openshift.io/accessibleTopology: '[{"topology.csi.isthmus.dev/available": "true"}]'
    replication.storage.openshift.io/replication-secret-name: isthmus-csi-addons
    replication.storage.openshift.io/replication-secret-namespace: isthmus-system
---
apiVersion: replication.storage.openshift.io/v1alpha1
kind: VolumeGroupReplicationClass
metadata:
  name: isthmus
spec:
  provisioner: csi.isthmus.dev
  parameters:
    schedulingInterval: 5m
    # peer: NAME
    # keepRemote: "24"
    replication.storage.openshift.io/group-replication-secret-name: isthmus-csi-addons
    replication.storage.openshift.io/group-replication-secret-namespace: isthmus-system
---
# Metro-DR fences a site through this class.
apiVersion: csiaddons.openshift.io/v1alpha1
kind: NetworkFenceClass
metadata:
  name: isthmus
  annotations:
    # Set the id in kustomization.yaml, which overwrites this one.
    ramendr.openshift.io/storageid: isthmus
spec:
  provisioner: csi.isthmus.dev
  parameters:
    csiaddons.openshift.io/networkfence-secret-name: isthmus-csi-addons
    csiaddons.openshift.io/networkfence-secret-namespace: isthmus-system
