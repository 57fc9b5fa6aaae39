# Makes migrations copy a custom kind, and stop it at the destination. Apply this in both clusters.
apiVersion: stork.libopenstorage.org/v1alpha1
kind: ApplicationRegistration
metadata:
  name: example-database
resources:
  - group: example.com
    version: v1
    kind: Database
    suspendOptions: {path: spec.replicas, type: int}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-example-database
  labels:
    isthmus.dev/aggregate-to-applications: "true"
rules:
  # Copied, stopped and started.
  - apiGroups: [example.com]
    resources: [databases]
    verbs: [get, list, create, update, delete]
