# The controller service with the standard sidecars. It runs where an isthmusd runs, and uses its admin API on loopback; one of
# two works, the other waits, so that losing a site does not lose the controller.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: isthmus-csi-controller
spec:
  replicas: 2
  # A machine has room for one of these pods, so an old pod must go before a new one can start. With a single usable machine,
  # the second replica is always unavailable, and any lower limit would block the update.
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 0, maxUnavailable: 100%}
  selector:
    matchLabels: {app: isthmus-csi-controller}
  template:
    metadata:
      labels: {app: isthmus-csi-controller}
    spec:
      serviceAccountName: isthmus-csi-controller
      priorityClassName: system-cluster-critical
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      nodeSelector:
        isthmus.dev/node: "true"
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector:
                matchLabels: {app: isthmus-csi-controller}
              topologyKey: kubernetes.io/hostname
      containers:
        - name: isthmus-csi
          image: isthmus-csi:0.4.0
          args:
            - run
            - --controller
            - --endpoint=unix:///csi/csi.sock
            - --api=http://127.0.0.1:9440
            # If this machine's isthmusd is dead or cut off, the driver ends, and the sidecars and their leases with it.
            - --give-up-after=15
            - --kubernetes-owner
            - --metrics-listen=127.0.0.1:9444
            - --log-format=json
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: provisioner
          image: registry.k8s.io/sig-storage/csi-provisioner:v6.4.0
          args:
            - --csi-address=/csi/csi.sock
            - --strict-topology=false
            - --enable-capacity
            - --capacity-ownerref-level=2
            - --default-fstype=ext4
            - --extra-create-metadata
            - --leader-election
            - --timeout=60s
          env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: attacher
          image: registry.k8s.io/sig-storage/csi-attacher:v4.13.1
          args:
            - --csi-address=/csi/csi.sock
            - --default-fstype=ext4
            - --leader-election
            # A refusal names the seconds that are left: asked again soon.
            - --retry-interval-max=15s
            - --timeout=60s
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: resizer
          image: registry.k8s.io/sig-storage/csi-resizer:v2.3.1
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: health-monitor
          # The last one that asks for VOLUME_CONDITION; later ones want the calls of specification 1.13.
          image: registry.k8s.io/sig-storage/csi-external-health-monitor-controller:v0.18.0
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
          volumeMounts:
            - {name: socket, mountPath: /csi}
      volumes:
        - name: socket
          emptyDir: {}
