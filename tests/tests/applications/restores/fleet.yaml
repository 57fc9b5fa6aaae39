{apiVersion: v1, kind: Namespace, metadata: {name: edge}}
---
apiVersion: cluster.open-cluster-management.io/v1
kind: ManagedCluster
metadata: {name: edge}
spec: {hubAcceptsClient: true, managedClusterClientConfigs: [{url: "https://edge.example"}]}
---
apiVersion: cluster.open-cluster-management.io/v1
kind: ManagedCluster
metadata: {name: local-cluster}
spec: {hubAcceptsClient: true}
---
apiVersion: apps.open-cluster-management.io/v1
kind: Channel
metadata: {name: charts, namespace: edge}
spec: {type: Git, pathname: "https://git.example/charts"}
---
apiVersion: work.open-cluster-management.io/v1
kind: ManifestWork
metadata: {name: generated, namespace: edge}
spec: {}
---
apiVersion: work.open-cluster-management.io/v1
kind: ManifestWork
metadata: {name: labelled, namespace: edge, labels: {cluster.open-cluster-management.io/backup: cluster-activation}}
spec: {}
---
apiVersion: v1
kind: Secret
metadata: {name: auto-import-account, namespace: edge, labels: {authentication.open-cluster-management.io/is-managed-serviceaccount: "true"}}
stringData: {token: abc}
---
{apiVersion: v1, kind: Secret, metadata: {name: unlabelled, namespace: edge}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: fleet-viewers, labels: {cluster.open-cluster-management.io/backup: ""}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: viewers}]
