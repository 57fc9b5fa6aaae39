{{- /* Refuses an upgrade that would stop nodes or devices without a permit. Nothing has changed then. */}}
{{- $nodes := include "isthmus.nodes" . | fromYaml }}
{{- $role := ternary $nodes.role "" (not (empty $nodes.site)) }}
{{- range $name, $roles := dict "isthmus-node" (list "data" "witness") "isthmus-devices" (list "data" "diskless") }}
  {{- if and (not (has $role $roles)) (lookup "apps/v1" "DaemonSet" $.Release.Namespace $name) }}
    {{- fail (printf "these values would stop all pods of %s at once: add --reset-then-reuse-values to keep nodes.site and nodes.role, or use helm uninstall" $name) }}
  {{- end }}
{{- end }}

{{- if and .Release.IsUpgrade (lookup "apps/v1" "DaemonSet" .Release.Namespace "isthmus-devices") }}
  {{- range (lookup "storage.k8s.io/v1" "VolumeAttachment" "" "").items }}
    {{- $machine := .spec.nodeName }}
    {{- $labels := dig "metadata" "labels" dict (lookup "v1" "Node" "" $machine) }}
    {{- if and (eq .spec.attacher "csi.isthmus.dev") $labels (ne (get $labels "isthmus.node-restriction.kubernetes.io/data") "true") }}
      {{- if has $machine $nodes.machines }}
        {{- fail (printf "machine %s is a worker with volumes, so it can't become a data machine yet: drain it first" $machine) }}
      {{- end }}
      {{- range $key, $value := $nodes.workerSelector }}
        {{- if ne (get $labels $key) (toString $value) }}
          {{- fail (printf "nodes.workerSelector leaves out machine %s, whose volumes would fail: drain it first, or label it %s=%v" $machine $key $value) }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Without this hook, an image that can't be pulled would stop one data node and one worker's node. */}}
{{- if $nodes.site }}
  {{- $image := include "isthmus.image" . }}
  {{- $pod := include "isthmus.imageCheckPod" (dict "image" $image "terms" $nodes.dataTerms) | fromYaml }}
  {{- include "isthmus.pod" (dict "pod" $pod "name" "isthmus-agent" "image" $image "values" .Values) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: isthmus-check-image
  namespace: {{ .Release.Namespace | quote }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 280
  template:
    spec: {{- toYaml $pod | nindent 6 }}
{{- end }}

{{- define "isthmus.imageCheckPod" }}
automountServiceAccountToken: false
restartPolicy: Never
hostNetwork: true
nodeSelector: {kubernetes.io/os: linux}
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
  {{- range .terms }}
      - {weight: 100, preference: {{ toJson . }}}
  {{- end }}
tolerations: [{operator: Exists}]
securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}, runAsUser: 9540}
containers:
  - name: check
    image: {{ .image | quote }}
    command: [isthmusd, --version]
    securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}
