# With these values, the chart renders the objects of `kubectl apply -k deploy/kubernetes`, except the namespace, and a hook
# for `helm uninstall`. The storage nodes then run on the hosts. Set nodes.site to have the chart run them: docs/kubernetes/chart.md.

nodes:
  # This Kubernetes cluster's site, such as site-a. It can't be changed later.
  site: ""
  # data: data nodes on the data machines, and diskless nodes on the others.
  # witness: only a witness on the data machines, without the driver or the operator. Add --skip-crds.
  # diskless: diskless nodes on all machines, for a site whose data nodes run elsewhere.
  role: data
  # The data machines, besides those with the label isthmus.node-restriction.kubernetes.io/data=true.
  machines: []
  # Where they keep their node. It must exist, on ext4 or XFS. If empty, /var/lib/isthmus is used, and created if needed.
  folder: ""
  # The machines that get a diskless node. Only they and the data machines can use volumes.
  workerSelector:
    kubernetes.io/os: linux
  newCluster:
    # Founds a storage cluster with this name, unless a machine has had a node. Set it in one Kubernetes cluster only.
    name: ""
    # All sites that store data. None can be added later.
    sites: [site-a, site-b]
    # Whether there is also the site `witness`.
    witness: true
  join:
    # The HTTPS address of a data node, such as https://10.0.1.10:9443.
    url: ""
    # From `domain-ctl create join-token`: --set-file nodes.join.token=FILE. Or create the Secret isthmus-join, with `url` and `token`.
    token: ""
    # Whether a node checks port 9540 in both directions before it joins.
    checkPorts: true
    # Lets data nodes join a site whose other data nodes run in another Kubernetes cluster.
    shareSite: false
  # Configuration keys, such as {failover: {policy: automatic}}. One that you remove here keeps its last value.
  settings: {}
  # More folders of the data machines, at the same path in the node's pod. For repositories on a file server.
  hostPaths: []

image:
  # Holds all four programs: see deploy/kubernetes/Dockerfile.
  repository: isthmus-csi
  # If empty, the chart's appVersion.
  tag: ""
  # Names of Secrets in the release's namespace.
  pullSecrets: []
  # Always, IfNotPresent or Never, for all containers. If empty, Kubernetes decides.
  pullPolicy: ""

sidecars:
  # Other images by container name, such as {provisioner: registry.example.com/csi-provisioner:v6.4.0}.
  images: {}
  # For each sidecar.
  resources: {}

# Each takes `tolerations`, `priorityClassName` and `resources`, which replace its own.
pods:
  controller: {}
  csiNode: {}
  operator: {}
  # The rest run only with nodes.site, and always tolerate every taint.
  # Set no memory limit for `devices`: if it is killed, all volumes of its machine fail.
  node: {}
  diskless: {}
  devices: {}
  agent: {}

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
