apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: isthmus-csi-node
spec:
  template:
    spec:
      containers:
        # Keeps the driver first, as the default container of `kubectl logs`.
        - name: isthmus-csi
        # Space reclamation, and the addresses that a fence of this machine must cover.
        - name: csi-addons
          image: quay.io/csiaddons/k8s-sidecar:v0.14.0
          args:
            - --csi-addons-address=/csi/csi.sock
            - --controller-port=9463
            - --node-id=$(NODE_NAME)
            - --pod=$(POD_NAME)
            - --namespace=$(NAMESPACE)
            - --pod-uid=$(POD_UID)
            - --stagingpath=/var/lib/kubelet/plugins/kubernetes.io/csi/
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
