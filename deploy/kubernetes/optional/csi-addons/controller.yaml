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
        # Replication, volume groups and fences. It has no flag for leader election: beside a controller, it always elects.
        - name: csi-addons
          image: quay.io/csiaddons/k8s-sidecar:v0.14.0
          args:
            - --csi-addons-address=/csi/csi.sock
            - --controller-port=9462
            - --node-id=$(NODE_NAME)
            - --pod=$(POD_NAME)
            - --namespace=$(NAMESPACE)
            - --pod-uid=$(POD_UID)
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_UID
              valueFrom: {fieldRef: {fieldPath: metadata.uid}}
          volumeMounts:
            - {name: socket, mountPath: /csi}
