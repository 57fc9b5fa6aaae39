apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-csi-changed-blocks
rules:
  # The sidecar reads the audience of its callers' tokens. The option `snapshots` lets it read snapshots.
  - apiGroups: [cbt.storage.k8s.io]
    resources: [snapshotmetadataservices]
    verbs: [get]
  # It authenticates each caller.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  # It checks that the caller may read the snapshots.
  - apiGroups: [authorization.k8s.io]
    resources: [subjectaccessreviews]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-csi-changed-blocks
subjects:
  - kind: ServiceAccount
    name: isthmus-csi-controller
    namespace: isthmus-system
roleRef:
  kind: ClusterRole
  name: isthmus-csi-changed-blocks
  apiGroup: rbac.authorization.k8s.io
