{{- /* The files and patches of the enabled components in kubernetes/optional, as YAML. */}}
{{- define "isthmus.options" }}
  {{- $needs := dict "groupSnapshots" "snapshots" "changedBlocks" "snapshots" "ramen" "csiAddons" }}
  {{- $files := list }}
  {{- $patches := list }}
  {{- range $option := list "snapshots" "groupSnapshots" "changedBlocks" "csiAddons" "ramen" }}
    {{- if (index $.Values $option).enabled }}
      {{- with get $needs $option }}
        {{- if not (index $.Values .).enabled }}
          {{- fail (printf "%s.enabled needs %s.enabled" $option .) }}
        {{- end }}
      {{- end }}
      {{- $folder := print "optional/" (kebabcase $option) "/" }}
      {{- $component := $.Files.Get (print "kubernetes/" $folder "kustomization.yaml") | fromYaml }}
      {{- range $component.resources }}
        {{- $files = append $files (print $folder .) }}
      {{- end }}
      {{- range $component.patches }}
        {{- $text := .patch | default ($.Files.Get (print "kubernetes/" $folder .path)) }}
        {{- $patch := replace "/var/lib/kubelet" $.Values.kubeletDir $text | fromYaml }}
        {{- $target := .target | default (dict "kind" $patch.kind "name" $patch.metadata.name) }}
        {{- $patches = append $patches (dict "target" $target "patch" $patch) }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- toYaml (dict "files" $files "patches" $patches) }}
{{- end }}

{{- /* Applies a strategic merge patch in place, as kustomize does. It may set labels, containers and volumes. */}}
{{- define "isthmus.patch" }}
  {{- $metadata := .object.metadata }}
  {{- if and (has .object.kind (splitList "|" .target.kind)) (eq $metadata.name (.target.name | default $metadata.name)) }}
    {{- with .patch.metadata.labels }}
      {{- $_ := set $metadata "labels" (merge (deepCopy .) ($metadata.labels | default dict)) }}
    {{- end }}
    {{- range $field, $items := dig "spec" "template" "spec" dict .patch }}
      {{- $pod := $.object.spec.template.spec }}
      {{- $rest := get $pod $field }}
      {{- $merged := list }}
      {{- range $item := $items }}
        {{- range $rest }}
          {{- if eq .name $item.name }}
            {{- $item = merge $item . }}
            {{- $rest = without $rest . }}
          {{- end }}
        {{- end }}
        {{- $merged = append $merged $item }}
      {{- end }}
      {{- $_ := set $pod $field (concat $merged $rest) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Applies the options' values to an object, in place. */}}
{{- define "isthmus.optionValues" }}
  {{- $object := .object }}
  {{- $ramen := .values.ramen | default dict }}
  {{- range $id := list "storageID" "replicationID" "groupReplicationID" }}
    {{- $key := print "ramendr.openshift.io/" (lower $id) }}
    {{- range compact (list $object.metadata.labels $object.metadata.annotations) }}
      {{- if hasKey . $key }}
        {{- $_ := set . $key (required (print "ramen.enabled needs ramen." $id) (get $ramen $id)) }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- if hasSuffix "ReplicationClass" $object.kind }}
    {{- range $name, $value := $ramen.parameters }}
      {{- $_ := set $object.spec.parameters $name (toString $value) }}
    {{- end }}
  {{- end }}

  {{- if eq $object.kind "SnapshotMetadataService" }}
    {{- $authority := required "changedBlocks.enabled needs --set-file changedBlocks.caCert=ca.crt" .values.changedBlocks.caCert }}
    {{- $_ := set $object.spec "caCert" (b64enc $authority) }}
    {{- $_ := set $object.spec "address" (replace ".isthmus-system." (print "." .namespace ".") $object.spec.address) }}
  {{- end }}
  {{- range dig "spec" "template" "spec" "volumes" list $object }}
    {{- if and (eq $object.metadata.name "isthmus-csi-controller") (eq .name "tls") }}
      {{- $secret := (first .projected.sources).secret }}
      {{- $_ := set $secret "name" ($.values.changedBlocks.tlsSecret | default $secret.name) }}
    {{- end }}
  {{- end }}
{{- end }}
