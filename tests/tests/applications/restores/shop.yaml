apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Widget, plural: widgets}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
---
apiVersion: example.com/v1
kind: Widget
metadata: {name: one, namespace: blue}
spec: {size: 3, ratio: 0.1}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: blue}
data: {"on": "yes", "0123": "0123", "null": "null", text: " indented \n\ttab\r\n\n", empty: "", float: "1e3"}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: cache, namespace: blue, labels: {velero.io/exclude-from-backup: "true"}}
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: blue}
spec: {type: NodePort, selector: {app: db}, ports: [{port: 5432, nodePort: 30432}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: "shop:view", namespace: blue}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: db, namespace: blue}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: db, namespace: blue}
spec:
  replicas: 2
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers: [{name: db, image: db}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: blue}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Mi}}, storageClassName: isthmus, volumeName: demo}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: demo}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 8Mi}
  storageClassName: isthmus
  persistentVolumeReclaimPolicy: Delete
  csi: {driver: csi.isthmus.dev, volumeHandle: demo}
  claimRef: {namespace: blue, name: data}
