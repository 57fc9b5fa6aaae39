apiVersion: v1
kind: ServiceAccount
metadata:
  name: isthmus-csi-controller
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: isthmus-csi-node
---
# What the standard sidecars of the controller need.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-csi-controller
rules:
  # The driver's own: this namespace's UID identifies the cluster as the owner of its volumes.
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [kube-system]
    verbs: [get]
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list, watch, create, patch, update, delete]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, update, patch]
  - apiGroups: [""]
    resources: [persistentvolumeclaims/status]
    verbs: [update, patch]
  - apiGroups: [""]
    resources: [nodes, pods]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [get, list, watch, create, update, patch]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses, csinodes, volumeattributesclasses]
    verbs: [get, list, watch]
  - apiGroups: [storage.k8s.io]
    resources: [volumeattachments]
    verbs: [get, list, watch, update, patch]
  - apiGroups: [storage.k8s.io]
    resources: [volumeattachments/status]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-csi-controller
subjects:
  - kind: ServiceAccount
    name: isthmus-csi-controller
    namespace: isthmus-system
roleRef:
  kind: ClusterRole
  name: isthmus-csi-controller
  apiGroup: rbac.authorization.k8s.io
---
# Election of the one controller that works, and the capacity that the scheduler sees.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: isthmus-csi-controller
  namespace: isthmus-system
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [storage.k8s.io]
    resources: [csistoragecapacities]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get]
  - apiGroups: [apps]
    resources: [replicasets, deployments]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: isthmus-csi-controller
  namespace: isthmus-system
subjects:
  - kind: ServiceAccount
    name: isthmus-csi-controller
    namespace: isthmus-system
roleRef:
  kind: Role
  name: isthmus-csi-controller
  apiGroup: rbac.authorization.k8s.io
---
# The node service warns and replaces the pods of an attachment that has died.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-csi-node
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, delete]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-csi-node
subjects:
  - kind: ServiceAccount
    name: isthmus-csi-node
    namespace: isthmus-system
roleRef:
  kind: ClusterRole
  name: isthmus-csi-node
  apiGroup: rbac.authorization.k8s.io
