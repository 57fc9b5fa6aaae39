# The name that users know. Apply this in a cluster that outlives either site and runs external-dns with --source=crd.
apiVersion: v1
kind: Namespace
metadata:
  name: dns
---
apiVersion: externaldns.k8s.io/v1alpha1
kind: DNSEndpoint
metadata:
  name: blue
  namespace: dns
spec:
  endpoints:
    - dnsName: blue.example.com
      recordType: CNAME
      recordTTL: 30
      targets: [site-a.example.com]
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: move-dns
  namespace: dns
---
apiVersion: v1
kind: Secret
metadata:
  name: move-dns
  namespace: dns
  annotations:
    kubernetes.io/service-account.name: move-dns
type: kubernetes.io/service-account-token
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: move-dns
  namespace: dns
rules:
  # The hook changes this one record.
  - apiGroups: [externaldns.k8s.io]
    resources: [dnsendpoints]
    resourceNames: [blue]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: move-dns
  namespace: dns
subjects:
  - kind: ServiceAccount
    name: move-dns
    namespace: dns
roleRef:
  kind: Role
  name: move-dns
  apiGroup: rbac.authorization.k8s.io
