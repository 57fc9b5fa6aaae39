# The operator. Like the CSI controller, it runs where an isthmusd runs, and uses its admin API on loopback.
# docs/kubernetes/applications.md explains the lines that are commented out.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: isthmus-operator
spec:
  # It keeps no state: the next pod goes on where this one stopped.
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels: {app: isthmus-operator}
  template:
    metadata:
      labels: {app: isthmus-operator}
      # To scrape /metrics from another machine, also set --health-listen=0.0.0.0:9446. The page needs no login.
      # annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9446"}
    spec:
      serviceAccountName: isthmus-operator
      priorityClassName: system-cluster-critical
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      nodeSelector:
        isthmus.dev/node: "true"
      # Kubernetes would otherwise leave it on a lost machine for five minutes.
      tolerations:
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 15}
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 15}
      securityContext:
        runAsNonRoot: true
        # isthmusd must admit this user: see "Install" in docs/kubernetes/kubernetes.md.
        runAsUser: 9540
        runAsGroup: 9540
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: isthmus-operator
          image: isthmus-csi:0.4.0
          command: [isthmus-operator]
          args:
            - run
            - --health-listen=127.0.0.1:9446
            - --log-format=json
            # - --domain=site-a
            # - --allow-hook=/hooks/move-dns
            # For docs/kubernetes/application-backups.md:
            # - --allow-backup-server=https://s3.example.com
            # - --nfs-share=files.example.com:/exports/backups=/mnt/backups
          env:
            - {name: TZ, value: UTC}
            - {name: ISTHMUS_API, value: "http://127.0.0.1:9440"}
            # - {name: ISTHMUS_AUTHORITY, value: /api/ca.pem}
            # - {name: ISTHMUS_TOKEN_FILE, value: /api/token}
          livenessProbe:
            httpGet: {host: 127.0.0.1, port: 9446, path: /healthz}
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests: {cpu: 10m, memory: 64Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: api, mountPath: /api, readOnly: true}
            - {name: hooks, mountPath: /hooks, readOnly: true}
      volumes:
        - name: api
          secret: {secretName: isthmus-api, optional: true}
        - name: hooks
          # Mode 0555: hooks are programs.
          secret: {secretName: isthmus-hooks, optional: true, defaultMode: 365}
