{apiVersion: hypershift.openshift.io/v1beta1, kind: HostedCluster, metadata: {name: shop, namespace: blue}, spec: {infraID: shop-1}}
---
apiVersion: volsync.backube/v1alpha1
kind: ReplicationSource
metadata: {name: db, namespace: blue}
spec: {sourcePVC: data}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop, namespace: blue}
spec: {rules: [{host: shop.example.com}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: readers}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: db, namespace: blue}]
---
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: pg, namespace: blue}
spec:
  instances: 1
  backup: {barmanObjectStore: {destinationPath: "s3://wal"}}
  plugins: [{name: barman-cloud.cloudnative-pg.io, isWALArchiver: true}, {name: other}]
