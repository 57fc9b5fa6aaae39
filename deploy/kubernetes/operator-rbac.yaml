# What this cluster's operator may do here, besides applications-rbac.yaml.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: isthmus-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-operator
rules:
  # It watches what users ask for.
  - apiGroups: [stork.libopenstorage.org]
    resources: [actions, clusterdomainupdates, clusterpairs, migrations, migrationschedules]
    verbs: [get, list, watch]
  # It reports how far each is.
  - apiGroups: [stork.libopenstorage.org]
    resources: [actions/status, clusterdomainupdates/status, clusterpairs/status, migrations/status, migrationschedules/status]
    verbs: [update]
  # It holds an unfinished action with a finalizer, and suspends and resumes schedules.
  - apiGroups: [stork.libopenstorage.org]
    resources: [actions, migrationschedules]
    verbs: [update, patch]
  # Schedules and actions start migrations; retention deletes them.
  - apiGroups: [stork.libopenstorage.org]
    resources: [migrations]
    verbs: [create, delete]
  # It reads a schedule's policy.
  - apiGroups: [stork.libopenstorage.org]
    resources: [namespacedschedulepolicies, schedulepolicies]
    verbs: [get]
  # It makes the default policies.
  - apiGroups: [stork.libopenstorage.org]
    resources: [schedulepolicies]
    verbs: [create]
  # It keeps the status of the storage cluster.
  - apiGroups: [stork.libopenstorage.org]
    resources: [clusterdomainsstatuses]
    verbs: [get, list, create, update]
  # The same.
  - apiGroups: [stork.libopenstorage.org]
    resources: [clusterdomainsstatuses/status]
    verbs: [update]
  # It runs the commands of Rules. Before Kubernetes 1.35, a WebSocket needs only "get".
  - apiGroups: [""]
    resources: [pods/exec]
    verbs: [get, create]
  # It records what happened.
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-operator
subjects:
  - kind: ServiceAccount
    name: isthmus-operator
    namespace: isthmus-system
roleRef:
  kind: ClusterRole
  name: isthmus-operator
  apiGroup: rbac.authorization.k8s.io
