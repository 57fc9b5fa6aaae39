apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-csi-snapshots
rules:
  # The snapshotter reads a class's parameters.
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotclasses]
    verbs: [get, list, watch]
  # The snapshotter creates and deletes a snapshot for each content. The provisioner reads its handle.
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents]
    verbs: [get, list, watch, update, patch]
  # The snapshotter reports the result.
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents/status]
    verbs: [update, patch]
  # The provisioner reads a claim's source, and holds it with a finalizer during the restore.
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshots]
    verbs: [get, list, watch, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-csi-snapshots
subjects:
  - kind: ServiceAccount
    name: isthmus-csi-controller
    namespace: isthmus-system
roleRef:
  kind: ClusterRole
  name: isthmus-csi-snapshots
  apiGroup: rbac.authorization.k8s.io
