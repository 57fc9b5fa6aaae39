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
        - name: snapshot-metadata
          image: registry.k8s.io/sig-storage/csi-snapshot-metadata:v1.1.0
          args:
            - --csi-address=/csi/csi.sock
            - --port=9460
            # Health and metrics. The default would take the machine's port 8080.
            - --http-endpoint=127.0.0.1:9461
            - --tls-cert=/tls/tls.crt
            - --tls-key=/tls/tls.key
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        # Projected, because OpenShift's constraints allow that type. Optional, so that a missing Secret stops only this
        # sidecar, and volumes can still be attached.
        - name: tls
          projected:
            sources:
              - secret:
                  name: isthmus-snapshot-metadata
                  optional: true
