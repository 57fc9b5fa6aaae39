{{- /* Before `helm uninstall`: removes the operator's finalizers, and keeps the device pods that have volumes. */}}
{{- $nodes := include "isthmus.nodes" . | fromYaml }}
{{- if ternary (ne $nodes.role "witness") .Values.operator.enabled (not (empty $nodes.site)) }}
  {{- $hook := dict "helm.sh/hook" "pre-delete" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- $image := include "isthmus.image" . }}
  {{- include "isthmus.account" (dict "root" . "name" "isthmus-uninstall" "annotations" $hook "rights" (include "isthmus.uninstallRights" .)) }}
  {{- $pod := include "isthmus.uninstallPod" (dict "image" $image "nodes" $nodes) | fromYaml }}
  {{- include "isthmus.pod" (dict "pod" $pod "name" "isthmus-operator" "image" $image "values" .Values) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: isthmus-uninstall
  namespace: {{ .Release.Namespace | quote }}
  annotations: {{- merge (dict "helm.sh/hook-weight" "1" "helm.sh/hook-output-log-policy" "hook-succeeded,hook-failed") $hook | toYaml | nindent 4 }}
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 280
  template:
    spec: {{- toYaml $pod | nindent 6 }}
{{- end }}

{{- define "isthmus.uninstallPod" }}
serviceAccountName: isthmus-uninstall
restartPolicy: Never
hostNetwork: true
  {{- if not .nodes.site }}
# These machines have the image.
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - {weight: 100, preference: {matchExpressions: [{key: isthmus.dev/node, operator: Exists}]}}
  {{- end }}
tolerations:
  - {key: node.kubernetes.io/unschedulable, operator: Exists}
securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}, runAsUser: 9540}
containers:
  - name: uninstall
    image: {{ .image | quote }}
    command: [isthmus-operator, uninstall]
    env:
      - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
    securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}
