apiVersion: apps/v1
kind: Deployment
metadata:
  name: isthmus-csi-controller
spec:
  template:
    spec:
      containers:
        # Keeps the driver first, as the default container of `kubectl logs`.
        - name: isthmus-csi
        - name: snapshotter
          image: registry.k8s.io/sig-storage/csi-snapshotter:v8.6.0
          # ../group-snapshots/controller.yaml repeats these.
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
          volumeMounts:
            - {name: socket, mountPath: /csi}
