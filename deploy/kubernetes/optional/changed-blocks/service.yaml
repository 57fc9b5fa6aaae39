# Both controller pods answer: this sidecar elects no leader.
apiVersion: v1
kind: Service
metadata:
  name: isthmus-snapshot-metadata
spec:
  selector: {app: isthmus-csi-controller}
  ports:
    - {name: grpc, port: 9460, targetPort: 9460}
---
# Backup programs look this up by the driver's name.
apiVersion: cbt.storage.k8s.io/v1beta1
kind: SnapshotMetadataService
metadata:
  name: csi.isthmus.dev
spec:
  address: isthmus-snapshot-metadata.isthmus-system.svc:9460
  audience: csi.isthmus.dev
  # The authority that signed the certificate: the output of `base64 -w0 ca.crt`.
  caCert: ""
