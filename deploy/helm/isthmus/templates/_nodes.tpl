{{- define "isthmus.image" }}
  {{- print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) }}
{{- end }}

{{- /*
The values of `nodes`, checked, as YAML. `helm upgrade --reuse-values` leaves out the defaults of new values, so they are repeated here.
`dataTerms` and `workerTerms` are the node selector terms of the data machines and of the others.
*/}}
{{- define "isthmus.nodes" }}
  {{- $nodes := deepCopy (.Values.nodes | default dict) }}
  {{- $_ := set $nodes "role" ($nodes.role | default "data") }}
  {{- $_ := set $nodes "machines" ($nodes.machines | default list) }}
  {{- $_ := set $nodes "newCluster" (mergeOverwrite (dict "sites" (list "site-a" "site-b") "witness" true) ($nodes.newCluster | default dict)) }}
  {{- $_ := set $nodes "join" (mergeOverwrite (dict "checkPorts" true) ($nodes.join | default dict)) }}
  {{- if and (not $nodes.site) (or $nodes.machines $nodes.newCluster.name $nodes.join.token) }}
    {{- fail "set nodes.site to this Kubernetes cluster's site, such as site-a" }}
  {{- end }}
  {{- if and $nodes.newCluster.name (ne $nodes.role "data") }}
    {{- fail "only data nodes can found a cluster: remove nodes.newCluster.name, or nodes.role" }}
  {{- end }}
  {{- if and $nodes.machines (eq $nodes.role "diskless") }}
    {{- fail "nodes.role=diskless has no data machines: remove nodes.machines" }}
  {{- end }}
  {{- range $name, $pod := pick (.Values.pods | default dict) "node" "diskless" "devices" "agent" }}
    {{- if $pod.tolerations }}
      {{- fail (printf "remove pods.%s.tolerations: these pods tolerate every taint, so that none stops a node or a mount. To leave out workers, set nodes.workerSelector" $name) }}
    {{- end }}
  {{- end }}

  {{- $label := "isthmus.node-restriction.kubernetes.io/data" }}
  {{- $data := list (dict "matchExpressions" (list (dict "key" $label "operator" "In" "values" (list "true")))) }}
  {{- $worker := dict "matchExpressions" (list (dict "key" $label "operator" "NotIn" "values" (list "true"))) }}
  {{- range $key, $value := $nodes.workerSelector }}
    {{- $_ := set $worker "matchExpressions" (append $worker.matchExpressions (dict "key" $key "operator" "In" "values" (list (toString $value)))) }}
  {{- end }}
  {{- range $nodes.machines }}
    {{- $data = append $data (dict "matchFields" (list (dict "key" "metadata.name" "operator" "In" "values" (list .)))) }}
    {{- $_ := set $worker "matchFields" (append ($worker.matchFields | default list) (dict "key" "metadata.name" "operator" "NotIn" "values" (list .))) }}
  {{- end }}
  {{- $_ := set $nodes "dataTerms" (ternary list $data (eq $nodes.role "diskless")) }}
  {{- $_ := set $nodes "workerTerms" (list $worker) }}
  {{- toYaml $nodes }}
{{- end }}

{{- /* Fits a pod of the driver or the operator to nodes that the chart runs, in place. */}}
{{- define "isthmus.besideNodes" }}
  {{- $pod := .pod }}
  {{- $_ := unset $pod "nodeSelector" }}
  {{- $affinity := dict "requiredDuringSchedulingIgnoredDuringExecution" (dict "nodeSelectorTerms" (concat .nodes.dataTerms .nodes.workerTerms)) }}
  {{- $_ := set $pod "affinity" (set ($pod.affinity | default dict) "nodeAffinity" $affinity) }}
  {{- range $container := $pod.containers }}
    {{- if eq .name "isthmus-csi" }}
      {{- /* Started before its node has joined, the driver would exit, and kubelet would delay its restart by up to five minutes. */}}
      {{- $script := "for try in $(seq 120); do curl -sfm 2 --noproxy '*' http://127.0.0.1:9440/v1/node/ready && break; sleep 1; done" }}
      {{- $wait := dict "name" "wait-for-node" "image" $.image "command" (list "sh" "-c" (print "trap exit TERM; " $script)) }}
      {{- $_ := set $pod "initContainers" (append ($pod.initContainers | default list) $wait) }}
    {{- end }}
    {{- if has "--node" (.args | default list) }}
      {{- $args := list }}
      {{- range .args }}
        {{- $args = append $args (hasPrefix "--attach-launcher=" . | ternary "--attach-launcher=isthmus-csi launch --folder=/run/isthmus-devices --" .) }}
      {{- end }}
      {{- $_ := set $container "args" $args }}
      {{- $_ := set $container "volumeMounts" (append .volumeMounts (dict "name" "devices" "mountPath" "/run/isthmus-devices")) }}
      {{- $_ := set $pod "volumes" (append $pod.volumes (dict "name" "devices" "hostPath" (dict "path" "/run/isthmus-devices" "type" "DirectoryOrCreate"))) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* The DaemonSet `name` of the chart's own, around the rest of a pod's spec. */}}
{{- define "isthmus.daemonSet" }}
  {{- $pod := fromYaml .pod }}
  {{- $_ := set $pod "hostNetwork" true }}
  {{- $_ := set $pod "priorityClassName" "system-node-critical" }}
  {{- $_ := set $pod "tolerations" (list (dict "operator" "Exists")) }}
  {{- $_ := set $pod "affinity" (dict "nodeAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (dict "nodeSelectorTerms" .terms))) }}
  {{- include "isthmus.pod" (dict "pod" $pod "name" .name "image" (include "isthmus.image" .root) "values" .root.Values) }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ .name }}
  namespace: {{ .root.Release.Namespace | quote }}
spec:
  selector:
    matchLabels: {app: {{ .name }}}
  updateStrategy: {type: {{ .strategy }}}
  template:
    metadata:
      labels: {app: {{ .name }}}
    spec: {{- toYaml $pod | nindent 6 }}
{{- end }}

{{- /* The arguments and the environment by which a pod knows its machine. */}}
{{- define "isthmus.placement" }}
- --log-format=json
- --site={{ .nodes.site }}
- --role={{ .role }}
  {{- if ne .role "diskless" }}
    {{- range .nodes.machines }}
- --machines={{ . }}
    {{- end }}
  {{- end }}
{{- end }}

{{- define "isthmus.nodePod" }}
  {{- $nodes := .nodes }}
  {{- $isDiskless := eq .role "diskless" }}
serviceAccountName: {{ ternary "isthmus-diskless" "isthmus-node" $isDiskless }}
dnsPolicy: ClusterFirstWithHostNet
terminationGracePeriodSeconds: 100
  {{- $folder := ternary "" $nodes.folder $isDiskless | default "/var/lib/isthmus" | trimSuffix "/" }}
containers:
  - name: isthmusd
    image: {{ include "isthmus.image" .root | quote }}
    command: [isthmus-operator, node]
    args:
      {{- include "isthmus.placement" . | trim | nindent 6 }}
      - --config-on-machine={{ $folder }}/{{ ternary "diskless/config" "config" $isDiskless }}
      {{- if and $nodes.newCluster.name (not $isDiskless) }}
      - --new-cluster={{ $nodes.newCluster.name }}
      - {{ print "--init-argument=--sites=" (join "," $nodes.newCluster.sites) | quote }}
        {{- if not $nodes.newCluster.witness }}
      - --init-argument=--no-witness
        {{- end }}
      {{- end }}
      {{- if not $nodes.join.checkPorts }}
      - --join-argument=--skip-port-check
      {{- end }}
      {{- if $nodes.join.shareSite }}
      - --join-argument=--share-site
      {{- end }}
      {{- range $table, $keys := $nodes.settings }}
        {{- range $key, $value := $keys }}
      - {{ print "--set=" $table "." $key "=" (toJson $value) | quote }}
        {{- end }}
      {{- end }}
      - --
      - isthmusd
      - run
      - --log-format=json
      - --outlast=/run/isthmus-devices/flushing
      {{- if $isDiskless }}
      - --exit-if-removed
      {{- end }}
    env:
      - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
      - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
      - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
      - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
      - {name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
    # For io_uring, which the runtime's seccomp profile forbids. The node itself runs as user 9540, with at most CAP_SYS_RESOURCE.
    securityContext: {privileged: true}
    # Joining may wait for any time.
    startupProbe:
      tcpSocket: {host: 127.0.0.1, port: 9440}
      periodSeconds: 2
      failureThreshold: 100000000
    readinessProbe:
      httpGet: {host: 127.0.0.1, port: 9440, path: /v1/node/ready}
      periodSeconds: 3
      timeoutSeconds: 3
    # This fails only if the machine has got another address, which the node takes at its next start.
    livenessProbe:
      tcpSocket: {port: 9443}
      timeoutSeconds: 5
      failureThreshold: 6
    resources:
      requests: {cpu: 100m, memory: {{ ternary "1Gi" "128Mi" (eq .role "data") }}}
    volumeMounts:
      - {name: folder, mountPath: /folder, readOnly: true}
      - {name: folder, mountPath: /etc/isthmus, subPath: {{ ternary "diskless/config" "config" $isDiskless }}}
      - {name: folder, mountPath: /var/lib/isthmus, subPath: {{ ternary "diskless/data" "data" $isDiskless }}}
      - {name: devices, mountPath: /run/isthmus-devices, readOnly: true}
      - {name: for-devices, mountPath: /for-devices}
      {{- range $index, $path := ternary list $nodes.hostPaths $isDiskless }}
      - {name: host-{{ $index }}, mountPath: {{ $path }}, mountPropagation: HostToContainer}
      {{- end }}
volumes:
  - name: folder
    {{- if and $nodes.folder (not $isDiskless) }}
    hostPath: {path: {{ $nodes.folder }}, type: Directory}
    {{- else }}
    hostPath: {path: /var/lib/isthmus, type: DirectoryOrCreate}
    {{- end }}
  - name: devices
    hostPath: {path: /run/isthmus-devices, type: DirectoryOrCreate}
  - name: for-devices
    hostPath: {path: /run/isthmus-devices/node, type: DirectoryOrCreate}
  {{- range $index, $path := ternary list $nodes.hostPaths $isDiskless }}
  - name: host-{{ $index }}
    hostPath: {path: {{ $path }}, type: Directory}
  {{- end }}
{{- end }}

{{- define "isthmus.agentPod" }}
serviceAccountName: isthmus-node
securityContext:
  runAsNonRoot: true
  # The node admits its own user on loopback.
  runAsUser: 9540
  runAsGroup: 9540
  seccompProfile: {type: RuntimeDefault}
containers:
  - name: agent
    image: {{ include "isthmus.image" .root | quote }}
    command: [isthmus-operator, agent]
    args:
      {{- include "isthmus.placement" . | trim | nindent 6 }}
    env:
      - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
      - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
    resources:
      requests: {cpu: 10m, memory: 32Mi}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
{{- end }}

{{- define "isthmus.devicesPod" }}
# It may outlive the release, so it has no account of its own.
automountServiceAccountToken: false
# To see who still uses a device, and to read the node's certificate.
hostPID: true
terminationGracePeriodSeconds: 100
containers:
  - name: devices
    image: {{ include "isthmus.image" .root | quote }}
    command: [isthmus-csi, devices]
    args: [--folder=/run/isthmus-devices, --program=/var/lib/isthmus-csi/isthmus-csi, --log-format=json]
    securityContext: {privileged: true}
    resources:
      requests: {cpu: 100m, memory: 128Mi}
    volumeMounts:
      - {name: kubelet, mountPath: {{ .root.Values.kubeletDir }}, mountPropagation: Bidirectional}
      - {name: dev, mountPath: /dev}
      - {name: devices, mountPath: /run/isthmus-devices}
      - {name: node, mountPath: /etc/isthmus, readOnly: true}
      - {name: program, mountPath: /var/lib/isthmus-csi, readOnly: true}
      - {name: udev, mountPath: /run/udev}
      - {name: unprobed, mountPath: /run/isthmus-unprobed}
volumes:
  - {name: kubelet, hostPath: {path: {{ .root.Values.kubeletDir }}, type: Directory}}
  - {name: dev, hostPath: {path: /dev, type: Directory}}
  - {name: devices, hostPath: {path: /run/isthmus-devices, type: DirectoryOrCreate}}
  - {name: node, hostPath: {path: /run/isthmus-devices/node, type: DirectoryOrCreate}}
  - {name: program, hostPath: {path: /var/lib/isthmus-csi, type: DirectoryOrCreate}}
  - {name: udev, hostPath: {path: /run/udev, type: DirectoryOrCreate}}
  - {name: unprobed, hostPath: {path: /run/isthmus-unprobed, type: DirectoryOrCreate}}
{{- end }}

{{- /* The ServiceAccount `name`, with `clusterRules` everywhere and `rules` in the release's namespace. */}}
{{- define "isthmus.account" }}
  {{- $name := .name }}
  {{- $namespace := .root.Release.Namespace }}
  {{- $metadata := dict "name" $name }}
  {{- with .annotations }}
    {{- $_ := set $metadata "annotations" . }}
  {{- end }}
  {{- $local := merge (dict "namespace" $namespace) $metadata }}
  {{- $rights := fromYaml .rights }}
  {{- $rbac := "rbac.authorization.k8s.io" }}
---
{{ toYaml (dict "apiVersion" "v1" "kind" "ServiceAccount" "metadata" $local) }}
  {{- range $kind, $part := dict "ClusterRole" (list $metadata $rights.clusterRules) "Role" (list $local $rights.rules) }}
    {{- $subjects := list (dict "kind" "ServiceAccount" "name" $name "namespace" $namespace) }}
---
{{ toYaml (dict "apiVersion" (print $rbac "/v1") "kind" $kind "metadata" (first $part) "rules" (last $part)) }}
---
{{ toYaml (dict "apiVersion" (print $rbac "/v1") "kind" (print $kind "Binding") "metadata" (first $part) "subjects" $subjects "roleRef" (dict "apiGroup" $rbac "kind" $kind "name" $name)) }}
  {{- end }}
{{- end }}
