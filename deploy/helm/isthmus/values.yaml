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

# The options in deploy/kubernetes/optional. Each one's kustomization.yaml says what to install first.

snapshots:
  enabled: false

groupSnapshots:
  # Needs snapshots.
  enabled: false

changedBlocks:
  # Needs snapshots.
  enabled: false
  # A TLS Secret in the release's namespace, with a certificate for isthmus-snapshot-metadata.NAMESPACE.svc.
  tlsSecret: isthmus-snapshot-metadata
  # The authority that signed it, as PEM: --set-file changedBlocks.caCert=ca.crt.
  caCert: ""

csiAddons:
  # Opens ports 9462 and 9463 of the machines to any holder of a Kubernetes token: restrict them with a firewall.
  enabled: false

ramen:
  # Needs csiAddons. With storageClasses: false, put the labels storageid and groupreplicationid on your own classes.
  enabled: false
  # Metro-DR: the same in both Kubernetes clusters. Regional-DR: different.
  storageID: isthmus
  # The same in both Kubernetes clusters.
  replicationID: isthmus
  groupReplicationID: isthmus
  # For both replication classes; you may add `peer` and `keepRemote`. To change one later, delete the classes first.
  parameters:
    # Must be spelled as in the DRPolicy.
    schedulingInterval: 5m
