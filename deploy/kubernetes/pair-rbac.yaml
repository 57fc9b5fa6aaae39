# What the other cluster's operator may do here, besides applications-rbac.yaml. It gets the token through
#   domain-ctl generate clusterpair NAME --service-account isthmus-system/isthmus-pair
apiVersion: v1
kind: ServiceAccount
metadata:
  name: isthmus-pair
automountServiceAccountToken: false
---
# Kubernetes fills this in. The token does not expire; deleting the Secret revokes it.
apiVersion: v1
kind: Secret
metadata:
  name: isthmus-pair-token
  annotations:
    kubernetes.io/service-account.name: isthmus-pair
type: kubernetes.io/service-account-token
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-pair
rules:
  # The pair's health: this cluster must be at the other site of the same storage cluster.
  - apiGroups: [stork.libopenstorage.org]
    resources: [clusterdomainsstatuses]
    verbs: [get, list]
  # It keeps the static copy of each schedule.
  - apiGroups: [stork.libopenstorage.org]
    resources: [migrationschedules]
    verbs: [get, list, watch, create, update, delete]
  # It does the source's steps of the actions that are made here.
  - apiGroups: [stork.libopenstorage.org]
    resources: [actions]
    verbs: [get, list, watch]
  # It reports those steps, and which namespaces have failed back.
  - apiGroups: [stork.libopenstorage.org]
    resources: [actions/status, migrationschedules/status]
    verbs: [update]
  # It records what happened to those actions.
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-pair
subjects:
  - kind: ServiceAccount
    name: isthmus-pair
    namespace: isthmus-system
roleRef:
  kind: ClusterRole
  name: isthmus-pair
  apiGroup: rbac.authorization.k8s.io
