# The rights that `includeCustomResources: true` needs. Apply this in both clusters.
# RBAC can't select only custom kinds, so the wildcard also covers every built-in kind and subresource, such as nodes and
# pods/exec. To grant less, replace it in apiGroups with the groups of your custom kinds.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-all-custom-kinds
  labels:
    isthmus.dev/aggregate-to-applications: "true"
rules:
  # Copied.
  - apiGroups: ["*"]
    resources: ["*"]
    verbs: [get, list, create, update, delete]
