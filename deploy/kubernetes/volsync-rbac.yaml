# What the operator needs as a provider for VolSync's objects, besides applications-rbac.yaml. The kinds need not be installed.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-volsync
rules:
  # It watches what users ask for, and adds a finalizer to the objects that name it as their provider.
  - apiGroups: [volsync.backube]
    resources: [replicationdestinations, replicationsources]
    verbs: [get, list, watch, patch]
  # It reports each sync.
  - apiGroups: [volsync.backube]
    resources: [replicationdestinations/status, replicationsources/status]
    verbs: [update]
  # It makes a destination's images, deletes old ones, and disowns those that are marked to stay.
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshots]
    verbs: [get, list, create, update, delete]
  # Each image has a content that names its snapshot in the storage.
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents]
    verbs: [get, list, create, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-volsync
subjects:
  - kind: ServiceAccount
    name: isthmus-operator
    namespace: isthmus-system
roleRef:
  kind: ClusterRole
  name: isthmus-volsync
  apiGroup: rbac.authorization.k8s.io
