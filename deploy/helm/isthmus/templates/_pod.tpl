{{- /* Applies the values to a pod's spec, in place. */}}
{{- define "isthmus.pod" }}
  {{- $pod := .pod }}
  {{- range .values.image.pullSecrets }}
    {{- $_ := set $pod "imagePullSecrets" (append ($pod.imagePullSecrets | default list) (dict "name" .)) }}
  {{- end }}
  {{- range $pod.containers }}
    {{- if eq .name "isthmus-operator" }}
      {{- include "isthmus.operator" (dict "container" . "values" $.values.operator) }}
    {{- end }}
  {{- end }}

  {{- $keys := dict "isthmus-csi-controller" "controller" "isthmus-csi-node" "csiNode" }}
  {{- $own := get (.values.pods | default dict) (get $keys .name | default (trimPrefix "isthmus-" .name)) | default dict }}
  {{- range $field, $value := pick $own "tolerations" "priorityClassName" }}
    {{- $_ := set $pod $field $value }}
  {{- end }}
  {{- $sidecars := .values.sidecars | default dict }}
  {{- range $container := concat $pod.containers ($pod.initContainers | default list) }}
    {{- with ternary $own.resources $sidecars.resources (eq $container.image $.image) }}
      {{- $_ := set $container "resources" . }}
    {{- end }}
    {{- with get ($sidecars.images | default dict) $container.name }}
      {{- $_ := set $container "image" . }}
    {{- end }}
    {{- with $.values.image.pullPolicy }}
      {{- $_ := set $container "imagePullPolicy" . }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* The same for the operator's container. */}}
{{- define "isthmus.operator" }}
  {{- $args := .container.args }}
  {{- with .values.domain }}
    {{- $args = append $args (print "--domain=" .) }}
  {{- end }}
  {{- range .values.allowHooks }}
    {{- $args = append $args (print "--allow-hook=" .) }}
  {{- end }}
  {{- $_ := set .container "args" (concat $args (.values.extraArgs | default list)) }}

  {{- $wanted := dict "TZ" .values.timeZone }}
  {{- $env := .container.env }}
  {{- if .values.api }}
    {{- $_ := required "operator.api needs operator.domain: the name of this cluster's site" .values.domain }}
    {{- $_ := set $wanted "ISTHMUS_API" (join "," .values.api) }}
    {{- $env = append $env (dict "name" "ISTHMUS_AUTHORITY" "value" "/api/ca.pem") }}
    {{- $env = append $env (dict "name" "ISTHMUS_TOKEN_FILE" "value" "/api/token") }}
  {{- end }}
  {{- range $env }}
    {{- if hasKey $wanted .name }}
      {{- $_ := set . "value" (get $wanted .name) }}
    {{- end }}
  {{- end }}
  {{- $_ := set .container "env" $env }}
{{- end }}
