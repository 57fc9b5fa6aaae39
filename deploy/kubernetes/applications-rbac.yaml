# Copying, stopping and starting applications. Both accounts need it: a migration reads as isthmus-operator and writes as
# isthmus-pair, and a failback does the reverse. Whoever can write Secrets, workloads and roles in every namespace can become
# the cluster's administrator, so guard both accounts' tokens.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-applications
rules:
  # Copied: configuration, addresses, accounts and volumes.
  - apiGroups: [""]
    resources: [configmaps, endpoints, limitranges, persistentvolumeclaims, persistentvolumes, resourcequotas, secrets, serviceaccounts, services]
    verbs: [get, list, create, update, patch, delete]
  # Copied, stopped and started: workloads.
  - apiGroups: [apps]
    resources: [daemonsets, deployments, replicasets, statefulsets]
    verbs: [get, list, create, update, patch, delete]
  # The same for jobs.
  - apiGroups: [batch]
    resources: [cronjobs, jobs]
    verbs: [get, list, create, update, patch, delete]
  # The same for KubeVirt's machines.
  - apiGroups: [kubevirt.io]
    resources: [virtualmachines]
    verbs: [get, list, create, update, patch, delete]
  # Copied: ways in, and their limits.
  - apiGroups: [networking.k8s.io]
    resources: [ingresses, networkpolicies]
    verbs: [get, list, create, update, patch, delete]
  # Copied: limits on evictions.
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, create, update, patch, delete]
  # Copied if a workload names one.
  - apiGroups: [scheduling.k8s.io]
    resources: [priorityclasses]
    verbs: [get, list, create, update, patch, delete]
  # Copied if they call one of the application's Services.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
    verbs: [get, list, create, update, patch, delete]
  # Copied: the application's own rights.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings, clusterroles, rolebindings, roles]
    verbs: [get, list, create, update, patch, delete]
  # Without these, Kubernetes refuses the copy of a role or binding that grants anything that is not in this file.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterroles, roles]
    verbs: [bind, escalate]
  # OpenShift: copied, stopped and started.
  - apiGroups: [apps.openshift.io]
    resources: [deploymentconfigs]
    verbs: [get, list, create, update, patch, delete]
  # OpenShift: copied.
  - apiGroups: [image.openshift.io]
    resources: [imagestreams]
    verbs: [get, list, create, update, patch, delete]
  # OpenShift: copied.
  - apiGroups: [route.openshift.io]
    resources: [routes]
    verbs: [get, list, create, update, patch, delete]
  # OpenShift: copied.
  - apiGroups: [template.openshift.io]
    resources: [templates]
    verbs: [get, list, create, update, patch, delete]
  # Selected by label, and made where they are missing.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get, list, create, update, patch]
  # A claim's class is made where it is missing.
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get, list, create]
  # So is the definition of a registered kind.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [get, list, create]
  # Which custom kinds to copy, and how to stop them.
  - apiGroups: [stork.libopenstorage.org]
    resources: [applicationregistrations]
    verbs: [get, list, create]
  # An action waits until no pod uses the volumes.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-applications
subjects:
  - kind: ServiceAccount
    name: isthmus-operator
    namespace: isthmus-system
  - kind: ServiceAccount
    name: isthmus-pair
    namespace: isthmus-system
roleRef:
  kind: ClusterRole
  name: isthmus-applications
  apiGroup: rbac.authorization.k8s.io
---
# Your own kinds. Kubernetes adds the rules of every ClusterRole with this label: see examples/registration.yaml.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-registered-kinds
aggregationRule:
  clusterRoleSelectors:
    - matchLabels:
        isthmus.dev/aggregate-to-applications: "true"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-registered-kinds
subjects:
  - kind: ServiceAccount
    name: isthmus-operator
    namespace: isthmus-system
  - kind: ServiceAccount
    name: isthmus-pair
    namespace: isthmus-system
roleRef:
  kind: ClusterRole
  name: isthmus-registered-kinds
  apiGroup: rbac.authorization.k8s.io
