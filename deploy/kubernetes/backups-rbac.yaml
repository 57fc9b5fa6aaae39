# Application backups and restores, besides applications-rbac.yaml.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-backups
rules:
  # The operator watches these, and holds them with finalizers.
  - apiGroups: [stork.libopenstorage.org]
    resources: [applicationbackups, applicationbackupschedules, applicationrestores, backuplocations]
    verbs: [get, list, watch, update, patch]
  # It reports how far each is.
  - apiGroups: [stork.libopenstorage.org]
    resources: [applicationbackups/status, applicationbackupschedules/status, applicationrestores/status, backuplocations/status]
    verbs: [update]
  # Schedules start backups, and retention deletes them.
  - apiGroups: [stork.libopenstorage.org]
    resources: [applicationbackups]
    verbs: [create, delete]
  # A standby deletes its own volumes when the backup no longer has them.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [delete]
  # The rest is for restores in the admin namespace. They add a namespace's labels.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [update]
  # Created if they are missing.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [create]
  # The same.
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [create]
  # The same.
  - apiGroups: [stork.libopenstorage.org]
    resources: [applicationregistrations]
    verbs: [create]
  # Restored: the application's cluster-wide rights.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings, clusterroles]
    verbs: [get, create, update, delete]
  # Without this, Kubernetes refuses a ClusterRole that grants more than this account has.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterroles]
    verbs: [escalate]
  # Restored.
  - apiGroups: [scheduling.k8s.io]
    resources: [priorityclasses]
    verbs: [get, create, update, delete]
  # Restored.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
    verbs: [create, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-backups
subjects:
  - kind: ServiceAccount
    name: isthmus-operator
    namespace: isthmus-system
roleRef:
  kind: ClusterRole
  name: isthmus-backups
  apiGroup: rbac.authorization.k8s.io
