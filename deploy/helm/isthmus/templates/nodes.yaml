{{- /* The storage nodes, their agents, and the device pods (decision 93). */}}
{{- $nodes := include "isthmus.nodes" . | fromYaml }}
{{- if $nodes.site }}
  {{- $own := dict "root" . "nodes" $nodes "role" $nodes.role }}
  {{- include "isthmus.account" (dict "root" . "name" "isthmus-node" "rights" (include "isthmus.nodeRights" .)) }}
  {{- include "isthmus.daemonSet" (dict "root" . "name" "isthmus-agent" "strategy" "RollingUpdate" "terms" ($nodes.dataTerms | default $nodes.workerTerms) "pod" (include "isthmus.agentPod" $own)) }}

  {{- if $nodes.dataTerms }}
    {{- /* The agents replace these pods, each when the storage cluster permits it. */}}
    {{- include "isthmus.daemonSet" (dict "root" . "name" "isthmus-node" "strategy" "OnDelete" "terms" $nodes.dataTerms "pod" (include "isthmus.nodePod" $own)) }}
  {{- end }}

  {{- if ne $nodes.role "witness" }}
    {{- $diskless := dict "root" . "nodes" $nodes "role" "diskless" }}
    {{- include "isthmus.account" (dict "root" . "name" "isthmus-diskless" "rights" (include "isthmus.disklessRights" $nodes)) }}
    {{- include "isthmus.daemonSet" (dict "root" . "name" "isthmus-diskless" "strategy" "RollingUpdate" "terms" $nodes.workerTerms "pod" (include "isthmus.nodePod" $diskless)) }}
    {{- include "isthmus.daemonSet" (dict "root" . "name" "isthmus-devices" "strategy" "OnDelete" "terms" (concat $nodes.dataTerms $nodes.workerTerms) "pod" (include "isthmus.devicesPod" $own)) }}
  {{- end }}

  {{- with $nodes.join.token }}
---
apiVersion: v1
kind: Secret
metadata:
  name: isthmus-join
  namespace: {{ $.Release.Namespace | quote }}
data:
  token: {{ b64enc . | quote }}
  url: {{ $nodes.join.url | default "" | b64enc | quote }}
  {{- end }}
{{- end }}
