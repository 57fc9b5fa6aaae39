{{- /* For data nodes, witnesses and agents. */}}
{{- define "isthmus.nodeRights" }}
clusterRules:
  # This namespace's UID identifies the Kubernetes cluster.
  - {apiGroups: [""], resources: [namespaces], resourceNames: [kube-system], verbs: [get]}
  # They see cordons and machines that are gone, and mark data machines.
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, patch]}
  # A device pod stays while its machine has volumes.
  - {apiGroups: [storage.k8s.io], resources: [volumeattachments], verbs: [list]}
rules:
  # They replace outdated pods, and keep drain guards.
  - {apiGroups: [""], resources: [pods], verbs: [get, list, create, patch, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, list, create, delete]}
  - {apiGroups: [apps], resources: [daemonsets, controllerrevisions], verbs: [get, list]}
  - {apiGroups: [""], resources: [secrets], resourceNames: [isthmus-join], verbs: [get]}
  # Setting a Secret's owner needs the right to delete it.
  - {apiGroups: [""], resources: [secrets], resourceNames: [isthmus-join-data, isthmus-join-diskless], verbs: [get, create, patch, delete]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
{{- end }}

{{- define "isthmus.disklessRights" }}
clusterRules:
  - {apiGroups: [""], resources: [namespaces], resourceNames: [kube-system], verbs: [get]}
rules:
  # Never a data node's token.
  - {apiGroups: [""], resources: [secrets], resourceNames: [isthmus-join-diskless{{ if eq .role "diskless" }}, isthmus-join{{ end }}], verbs: [get]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
{{- end }}

{{- define "isthmus.uninstallRights" }}
clusterRules:
  # It removes the operator's finalizers.
  - {apiGroups: [stork.libopenstorage.org], resources: [actions, applicationbackups, applicationrestores], verbs: [list, patch]}
  - {apiGroups: [volsync.backube], resources: [replicationsources, replicationdestinations], verbs: [list, patch]}
  - {apiGroups: [storage.k8s.io], resources: [volumeattachments], verbs: [list]}
rules:
  - {apiGroups: [apps], resources: [deployments, daemonsets], resourceNames: [isthmus-operator, isthmus-devices], verbs: [get, delete]}
  - {apiGroups: [""], resources: [pods], verbs: [list, delete]}
{{- end }}
