{{- /*
The chart has no manifests of its own. `kubernetes` is a link to deploy/kubernetes: this renders the files that its
kustomization lists, with the values applied. Helm makes the namespace, and installs the definitions from crds/.
Each enabled option adds the files and patches of its kustomize component.
*/}}
{{- $skipped := list "namespace.yaml" "crds.yaml" }}
{{- if not .Values.storageClasses }}
  {{- $skipped = append $skipped "storageclass.yaml" }}
{{- end }}
{{- if not .Values.operator.enabled }}
  {{- $skipped = concat $skipped (list "operator.yaml" "operator-rbac.yaml" "pair-rbac.yaml" "applications-rbac.yaml" "volsync-rbac.yaml" "backups-rbac.yaml") }}
{{- end }}
{{- $image := print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) }}
{{- $kustomization := .Files.Get "kubernetes/kustomization.yaml" | fromYaml }}
{{- $files := required "the link `kubernetes` is broken: use the chart in its source tree, or `helm package` it there" $kustomization.resources }}
{{- if .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
  {{- $files = append $files "openshift/constraints.yaml" }}
{{- end }}

{{- $options := include "isthmus.options" . | fromYaml }}
{{- $files = concat $files $options.files }}
{{- $clusterKinds := list "CSIDriver" "ClusterRole" "ClusterRoleBinding" "SecurityContextConstraints" "SnapshotMetadataService" }}

{{- range $file := $files }}
{{- if not (has $file $skipped) }}
  {{- $text := $.Files.Get (print "kubernetes/" $file) }}
  {{- $text = replace "namespace: isthmus-system" (print "namespace: " (quote $.Release.Namespace)) $text }}
  {{- $text = replace "serviceaccount:isthmus-system:" (print "serviceaccount:" $.Release.Namespace ":") $text }}
  {{- $text = replace (print "image: isthmus-csi:" $.Chart.AppVersion) (print "image: " (quote $image)) $text }}
  {{- $text = replace "/var/lib/kubelet" $.Values.kubeletDir $text }}
  {{- range splitList "\n---\n" $text }}
    {{- $object := fromYaml . }}
    {{- range $options.patches }}
      {{- include "isthmus.patch" (dict "object" $object "target" .target "patch" .patch) }}
    {{- end }}
    {{- include "isthmus.optionValues" (dict "object" $object "values" $.Values "namespace" $.Release.Namespace) }}
    {{- if not (or (has $object.kind $clusterKinds) (hasSuffix "Class" $object.kind)) }}
      {{- $_ := set $object.metadata "namespace" $.Release.Namespace }}
    {{- end }}
    {{- with dig "spec" "template" "spec" nil $object }}
      {{- include "isthmus.pod" (dict "pod" . "values" $.Values) }}
    {{- end }}
    {{- if and (eq $file "controller.yaml") ($.Values.controller).replicas }}
      {{- $_ := set $object.spec "replicas" (int $.Values.controller.replicas) }}
    {{- end }}
    {{- if or $.Values.operator.enabled (ne $object.metadata.name "isthmus-operator") }}
---
{{ toYaml $object }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
