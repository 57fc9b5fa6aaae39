# The node service, on each machine that runs an isthmusd: a data node or a diskless one.
#
# What keeps a volume attached must outlive this pod: it is started by the machine's systemd, from a copy of the program outside the
# container (--attach-launcher, --attach-program). So a rollout of this DaemonSet disturbs no mount.
#
# At shutdown, that process unmounts and flushes its volume. Its unit stops before the network and, through its slice, before isthmusd.
# RefuseManualStop keeps tools such as needrestart from restarting it.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: isthmus-csi-node
spec:
  selector:
    matchLabels: {app: isthmus-csi-node}
  template:
    metadata:
      labels: {app: isthmus-csi-node}
    spec:
      serviceAccountName: isthmus-csi-node
      priorityClassName: system-node-critical
      hostNetwork: true
      hostPID: true
      dnsPolicy: ClusterFirstWithHostNet
      nodeSelector:
        isthmus.dev/node: "true"
      tolerations:
        - operator: Exists
      initContainers:
        - name: program
          image: isthmus-csi:0.4.0
          # As a whole: what runs keeps the old one.
          command:
            - sh
            - -ec
            - cp /usr/bin/isthmus-csi /program/isthmus-csi.new && mv /program/isthmus-csi.new /program/isthmus-csi
          volumeMounts:
            - {name: program, mountPath: /program}
      containers:
        - name: isthmus-csi
          image: isthmus-csi:0.4.0
          args:
            - run
            - --node
            - --endpoint=unix:///csi/csi.sock
            - --api=http://127.0.0.1:9440
            - --attach-dir=/var/lib/kubelet/plugins/csi.isthmus.dev/attached
            - --attach-program=/var/lib/isthmus-csi/isthmus-csi
            - --attach-launcher=nsenter --target=1 --mount --uts --ipc --net -- systemd-run --quiet --collect --slice=system-isthmus_csi.slice --property=After=network-online.target --property=After=network.target --property=After=isthmusd.service --property=RefuseManualStop=yes --property=TimeoutStopSec=120 --unit=isthmus-attached-{volume} --
            - --metrics-listen=127.0.0.1:9445
            - --log-format=json
            - --kubernetes-node=$(NODE_NAME)
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          securityContext:
            privileged: true
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - name: kubelet
              mountPath: /var/lib/kubelet
              mountPropagation: Bidirectional
            - {name: dev, mountPath: /dev}
            # The machine's systemd reads _netdev from here.
            - {name: mount-options, mountPath: /run/mount}
        - name: registrar
          image: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.18.1
          args:
            - --csi-address=/csi/csi.sock
            - --kubelet-registration-path=/var/lib/kubelet/plugins/csi.isthmus.dev/csi.sock
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: registration, mountPath: /registration}
      volumes:
        - name: socket
          hostPath: {path: /var/lib/kubelet/plugins/csi.isthmus.dev, type: DirectoryOrCreate}
        - name: registration
          hostPath: {path: /var/lib/kubelet/plugins_registry, type: Directory}
        - name: kubelet
          hostPath: {path: /var/lib/kubelet, type: Directory}
        - name: dev
          hostPath: {path: /dev, type: Directory}
        - name: mount-options
          hostPath: {path: /run/mount, type: DirectoryOrCreate}
        - name: program
          hostPath: {path: /var/lib/isthmus-csi, type: DirectoryOrCreate}
