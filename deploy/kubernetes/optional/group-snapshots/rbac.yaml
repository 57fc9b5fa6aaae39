apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-csi-group-snapshots
rules:
  # The snapshotter reads a class's parameters.
  - apiGroups: [groupsnapshot.storage.k8s.io]
    resources: [volumegroupsnapshotclasses]
    verbs: [get, list, watch]
  # It creates and deletes a group snapshot for each content.
  - apiGroups: [groupsnapshot.storage.k8s.io]
    resources: [volumegroupsnapshotcontents]
    verbs: [get, list, watch, update, patch]
  # It reports the result.
  - apiGroups: [groupsnapshot.storage.k8s.io]
    resources: [volumegroupsnapshotcontents/status]
    verbs: [update, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-csi-group-snapshots
subjects:
  - kind: ServiceAccount
    name: isthmus-csi-controller
    namespace: isthmus-system
roleRef:
  kind: ClusterRole
  name: isthmus-csi-group-snapshots
  apiGroup: rbac.authorization.k8s.io
