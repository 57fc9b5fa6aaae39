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
          # A patch replaces the whole list, so this repeats the arguments in ../snapshots/controller.yaml.
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            - --feature-gates=CSIVolumeGroupSnapshot=true
