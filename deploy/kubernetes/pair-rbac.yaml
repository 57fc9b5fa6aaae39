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
  # The pair's health: which storage cluster this cluster uses, and at which site.
  - apiGroups: [stork.libopenstorage.org]
    resources: [clusterdomainsstatuses]
    verbs: [list]
  # It keeps the static copy of each schedule.
  - apiGroups: [stork.libopenstorage.org]
    resources: [migrationschedules]
    verbs: [get, list, create, update]
  # It keeps an asynchronous schedule's pair and policy here, so that far protection follows a failover to this site.
  - apiGroups: [stork.libopenstorage.org]
    resources: [clusterpairs, namespacedschedulepolicies]
    verbs: [get, create, update]
  # It keeps an application's backup schedules here, so that its backups follow a failover.
  - apiGroups: [stork.libopenstorage.org]
    resources: [applicationbackupschedules]
    verbs: [get, list, create, update, delete]
  # A failback waits for the application's restores.
  - apiGroups: [stork.libopenstorage.org]
    resources: [applicationrestores]
    verbs: [list]
  # The backup schedules' locations.
  - apiGroups: [stork.libopenstorage.org]
    resources: [backuplocations]
    verbs: [get, create, update]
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
  # The remaining rules are for cluster-scoped objects, which a migration writes and a failback does not.
  # It adds the labels and annotations of the source's namespaces.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [update]
  # It purges the copy of a PersistentVolume that the source no longer has.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [delete]
  # Copied if they grant rights to the application's accounts.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings, clusterroles]
    verbs: [get, create, update, delete]
  # Without this, Kubernetes refuses the copy of a ClusterRole that grants more than this account has.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterroles]
    verbs: [escalate]
  # Copied if a workload names one.
  - apiGroups: [scheduling.k8s.io]
    resources: [priorityclasses]
    verbs: [get, create, update, delete]
  # Copied if they call one of the application's Services.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
    verbs: [create, delete]
  # A claim's class is made if it is missing.
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [create]
  # So is the definition of a custom kind.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [create]
  # So is its registration.
  - apiGroups: [stork.libopenstorage.org]
    resources: [applicationregistrations]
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
