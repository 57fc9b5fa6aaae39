{{- /*
`kubernetes` is a link to deploy/kubernetes: this renders the files that its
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
{{- $image := include "isthmus.image" . }}
{{- $nodes := include "isthmus.nodes" . | fromYaml }}
{{- $kustomization := .Files.Get "kubernetes/kustomization.yaml" | fromYaml }}
{{- $files := required "the link `kubernetes` is broken: use the chart in its source tree, or `helm package` it there" $kustomization.resources }}
{{- if .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
  {{- $files = append $files "openshift/constraints.yaml" }}
{{- end }}

{{- $options := include "isthmus.options" . | fromYaml }}
{{- $files = concat $files $options.files }}
{{- $clusterKinds := list "CSIDriver" "ClusterRole" "ClusterRoleBinding" "SecurityContextConstraints" "SnapshotMetadataService" }}

{{- range $file := $files }}
{{- if not (or (has $file $skipped) (and $nodes.site (eq $nodes.role "witness"))) }}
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
      {{- if $nodes.site }}
        {{- include "isthmus.besideNodes" (dict "pod" . "nodes" $nodes "image" $image) }}
      {{- end }}
      {{- include "isthmus.pod" (dict "pod" . "name" $object.metadata.name "image" $image "values" $.Values) }}
    {{- end }}
    {{- if and (has $object.kind (list "ServiceAccount" "Secret")) (hasPrefix "isthmus-pair" $object.metadata.name) }}
      {{- /* The other cluster's ClusterPairs hold this token. Without the release it has no rights. */}}
      {{- $_ := set $object.metadata "annotations" (merge (dict "helm.sh/resource-policy" "keep") ($object.metadata.annotations | default dict)) }}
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
