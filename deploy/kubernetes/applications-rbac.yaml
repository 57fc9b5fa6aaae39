# Copying, stopping and starting applications. Both accounts need it: a migration reads as isthmus-operator and writes as
# isthmus-pair, and a failback does the reverse. Whoever can write Secrets, workloads and roles in every namespace can become
# the cluster's administrator, so guard both accounts' tokens.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-applications
rules:
  # Copied: configuration, addresses, accounts and claims.
  - apiGroups: [""]
    resources: [configmaps, endpoints, limitranges, persistentvolumeclaims, resourcequotas, secrets, serviceaccounts, services]
    verbs: [get, list, create, update, delete]
  # A copied claim shows the size that its volume has grown to.
  - apiGroups: [""]
    resources: [persistentvolumeclaims/status]
    verbs: [update]
  # Copied, bound to the copied claim, and given the reclaim policy Retain.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list, create, update]
  # Selected by label, and made if they are missing.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get, list, create]
  # An action waits until no pod uses the volumes.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  # Copied, stopped and started.
  - apiGroups: [apps]
    resources: [daemonsets, deployments, replicasets, statefulsets]
    verbs: [get, list, create, update, delete]
  # Copied, stopped and started.
  - apiGroups: [batch]
    resources: [cronjobs, jobs]
    verbs: [get, list, create, update, delete]
  # A copied CronJob keeps its last schedule time, so that a failover does not repeat that run.
  - apiGroups: [batch]
    resources: [cronjobs/status]
    verbs: [update]
  # Copied, stopped and started.
  - apiGroups: [""]
    resources: [replicationcontrollers]
    verbs: [get, list, create, update, delete]
  # Copied.
  - apiGroups: [""]
    resources: [podtemplates]
    verbs: [get, list, create, update, delete]
  # Copied.
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    verbs: [get, list, create, update, delete]
  # Copied, and read by the migrations that name them.
  - apiGroups: [stork.libopenstorage.org]
    resources: [rules]
    verbs: [get, list, create, update, delete]
  # Copied if they were made by hand.
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list, create, update, delete]
  # Copied, because pods name them.
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaimtemplates]
    verbs: [get, list, create, update, delete]
  # Copied.
  - apiGroups: [networking.k8s.io]
    resources: [ingresses, networkpolicies]
    verbs: [get, list, create, update, delete]
  # Copied.
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, create, update, delete]
  # Copied: the application's own rights.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [rolebindings, roles]
    verbs: [get, list, create, update, delete]
  # Without these, Kubernetes refuses the copy of a Role or RoleBinding that grants more than this account has.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles]
    verbs: [bind, escalate]
  # The same for a binding to a ClusterRole.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterroles]
    verbs: [bind]
  # Both clusters' are compared; only isthmus-pair writes them.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings, clusterroles]
    verbs: [list]
  # The same.
  - apiGroups: [scheduling.k8s.io]
    resources: [priorityclasses]
    verbs: [list]
  # The same. Either account also relaxes a webhook's failurePolicy while its server is stopped, and restores it afterwards.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
    verbs: [get, list, update]
  # The other cluster needs a claim's class.
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get]
  # It also needs the definition of a custom kind.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [get]
  # Which custom kinds to copy, and how to stop them.
  - apiGroups: [stork.libopenstorage.org]
    resources: [applicationregistrations]
    verbs: [get, list]
  # KubeVirt: copied, stopped and started.
  - apiGroups: [kubevirt.io]
    resources: [virtualmachines]
    verbs: [get, list, create, update, delete]
  # KubeVirt: starts a machine whose runStrategy is Manual.
  - apiGroups: [subresources.kubevirt.io]
    resources: [virtualmachines/start]
    verbs: [update]
  # KubeVirt: copied, because machines name them.
  - apiGroups: [instancetype.kubevirt.io]
    resources: [virtualmachineinstancetypes, virtualmachinepreferences]
    verbs: [get, list, create, update, delete]
  # OpenShift: copied, stopped and started.
  - apiGroups: [apps.openshift.io]
    resources: [deploymentconfigs]
    verbs: [get, list, create, update, delete]
  # OpenShift: copied.
  - apiGroups: [image.openshift.io]
    resources: [imagestreams]
    verbs: [get, list, create, update, delete]
  # OpenShift: copied.
  - apiGroups: [route.openshift.io]
    resources: [routes]
    verbs: [get, list, create, update, delete]
  # OpenShift: a copied Route keeps its host name.
  - apiGroups: [route.openshift.io]
    resources: [routes/custom-host]
    verbs: [create, update]
  # OpenShift: copied.
  - apiGroups: [template.openshift.io]
    resources: [templates]
    verbs: [get, list, create, update, delete]
  # Gateway API: copied.
  - apiGroups: [gateway.networking.k8s.io]
    resources: [backendtlspolicies, gateways, grpcroutes, httproutes, listenersets, referencegrants, tcproutes, tlsroutes, udproutes]
    verbs: [get, list, create, update, delete]
  # cert-manager: copied.
  - apiGroups: [cert-manager.io]
    resources: [certificates, issuers]
    verbs: [get, list, create, update, delete]
  # Prometheus operator: copied.
  - apiGroups: [monitoring.coreos.com]
    resources: [alertmanagerconfigs, podmonitors, probes, prometheusrules, scrapeconfigs, servicemonitors]
    verbs: [get, list, create, update, delete]
  # CloudNativePG: copied, stopped and started. Catalogs are only copied.
  - apiGroups: [postgresql.cnpg.io]
    resources: [clusters, imagecatalogs, poolers, scheduledbackups]
    verbs: [get, list, create, update, delete]
  # CloudNativePG: copied, because clusters name them.
  - apiGroups: [barmancloud.cnpg.io]
    resources: [objectstores]
    verbs: [get, list, create, update, delete]
  # Zalando Postgres: copied, stopped and started.
  - apiGroups: [acid.zalan.do]
    resources: [postgresqls]
    verbs: [get, list, create, update, delete]
  # Percona Server for MySQL: copied, stopped and started.
  - apiGroups: [ps.percona.com]
    resources: [perconaservermysqls]
    verbs: [get, list, create, update, delete]
  # Percona XtraDB Cluster: copied, stopped and started.
  - apiGroups: [pxc.percona.com]
    resources: [perconaxtradbclusters]
    verbs: [get, list, create, update, delete]
  # ClickHouse: copied, stopped and started. Templates are only copied.
  - apiGroups: [clickhouse.altinity.com]
    resources: [clickhouseinstallations, clickhouseinstallationtemplates]
    verbs: [get, list, create, update, delete]
  # Cassandra: copied, stopped and started.
  - apiGroups: [cassandra.datastax.com]
    resources: [cassandradatacenters]
    verbs: [get, list, create, update, delete]
  # Dragonfly: copied, stopped and started.
  - apiGroups: [dragonflydb.io]
    resources: [dragonflies]
    verbs: [get, list, create, update, delete]
  # RabbitMQ: copied, stopped and started.
  - apiGroups: [rabbitmq.com]
    resources: [rabbitmqclusters]
    verbs: [get, list, create, update, delete]
  # HyperShift: copied, paused and unpaused.
  - apiGroups: [hypershift.openshift.io]
    resources: [hostedclusters, hostedcontrolplanes, nodepools]
    verbs: [get, list, create, update, delete]
  # Cluster API: copied. Clusters are also paused and unpaused.
  - apiGroups: [cluster.x-k8s.io]
    resources: [clusters, machines, machinedeployments, machinehealthchecks, machinesets]
    verbs: [get, list, create, update, delete]
  # Cluster API's providers: copied.
  - apiGroups: [infrastructure.cluster.x-k8s.io]
    resources: [awsclusters, awsmachines, awsmachinetemplates, azureclusters, azuremachines, azuremachinetemplates, azureclusteridentities, kubevirtclusters, kubevirtmachines, kubevirtmachinetemplates]
    verbs: [get, list, create, update, delete]
  # The same.
  - apiGroups: [capi-provider.agent-install.openshift.io]
    resources: [agentclusters, agentmachines, agentmachinetemplates]
    verbs: [get, list, create, update, delete]
  # A migration names the objects that it leaves out, whatever their kind. This right also reveals their contents.
  - apiGroups: ["*"]
    resources: ["*"]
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
# Your own kinds. Kubernetes adds the rules of every ClusterRole with this label: see examples/registration.yaml and
# examples/all-custom-kinds.yaml.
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
