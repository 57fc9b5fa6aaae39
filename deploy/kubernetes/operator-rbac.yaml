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
    resources: [clusterpairs, migrationschedules, migrations, actions, clusterdomainupdates, clusterdomainsstatuses, schedulepolicies, namespacedschedulepolicies]
    verbs: [get, list, watch]
  # It reports how far each is.
  - apiGroups: [stork.libopenstorage.org]
    resources: [clusterpairs/status, migrationschedules/status, migrations/status, actions/status, clusterdomainupdates/status, clusterdomainsstatuses/status]
    verbs: [update]
  # It suspends and resumes schedules.
  - apiGroups: [stork.libopenstorage.org]
    resources: [migrationschedules]
    verbs: [update]
  # Schedules and actions start migrations; retention deletes them.
  - apiGroups: [stork.libopenstorage.org]
    resources: [migrations]
    verbs: [create, delete]
  # It makes the default policies.
  - apiGroups: [stork.libopenstorage.org]
    resources: [schedulepolicies]
    verbs: [create]
  # It keeps the one status of the storage cluster.
  - apiGroups: [stork.libopenstorage.org]
    resources: [clusterdomainsstatuses]
    verbs: [create, update, delete]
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
