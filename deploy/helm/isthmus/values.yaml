# With these values, the chart renders the objects of `kubectl apply -k deploy/kubernetes`, except the namespace.

image:
  # Holds isthmus-csi and isthmus-operator: see deploy/kubernetes/Dockerfile.
  repository: isthmus-csi
  # If empty, the chart's appVersion.
  tag: ""
  # Names of Secrets in the release's namespace.
  pullSecrets: []

# kubelet's --root-dir.
kubeletDir: /var/lib/kubelet

# Creates the classes isthmus and isthmus-suspend.
storageClasses: true

controller:
  # Pods of the CSI controller: one is active, and the others stand by. Each needs its own labelled machine.
  replicas: 2

operator:
  # If false, only the CSI driver is installed. Add --skip-crds to leave out the definitions, too.
  enabled: true
  # The zone of daily, weekly and monthly policies, such as Europe/Berlin.
  timeZone: UTC
  # HTTPS addresses of this site's nodes. They need `domain`, and the Secret isthmus-api with ca.pem and token.
  # If empty, the operator uses its own machine's node on loopback.
  api: []
  # This cluster's site. If empty, that of the machine's node.
  domain: ""
  # Programs that a schedule's postFailover may run. The Secret isthmus-hooks appears in /hooks.
  allowHooks: []
  # More arguments for `isthmus-operator run`, such as --stop-timeout=600.
  extraArgs: []
