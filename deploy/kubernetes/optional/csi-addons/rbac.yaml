apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-csi-addons
rules:
  # The sidecars authenticate their callers.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  # They look up the volume whose space is reclaimed.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-csi-addons
subjects:
  - kind: ServiceAccount
    name: isthmus-csi-controller
    namespace: isthmus-system
  - kind: ServiceAccount
    name: isthmus-csi-node
    namespace: isthmus-system
roleRef:
  kind: ClusterRole
  name: isthmus-csi-addons
  apiGroup: rbac.authorization.k8s.io
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: isthmus-csi-addons
  namespace: isthmus-system
rules:
  # Each sidecar registers itself. OpenShift requires `delete` to change the owner of a registration.
  - apiGroups: [csiaddons.openshift.io]
    resources: [csiaddonsnodes]
    verbs: [get, watch, create, update, delete]
  # It looks up its pod's owner.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get]
  # OpenShift requires this to make the DaemonSet the owner of a registration.
  - apiGroups: [apps]
    resources: [daemonsets/finalizers]
    resourceNames: [isthmus-csi-node]
    verbs: [update]
  # It reads the empty Secret that the classes name. Before it reclaims space, it reads the key of an encrypted volume.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [isthmus-csi-addons, isthmus-volume-key]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: isthmus-csi-addons
  namespace: isthmus-system
subjects:
  - kind: ServiceAccount
    name: isthmus-csi-controller
    namespace: isthmus-system
  - kind: ServiceAccount
    name: isthmus-csi-node
    namespace: isthmus-system
roleRef:
  kind: Role
  name: isthmus-csi-addons
  apiGroup: rbac.authorization.k8s.io
