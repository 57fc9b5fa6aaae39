# The application that fails over. The statuses are those that Kubernetes gives bound volumes.
{apiVersion: v1, kind: Namespace, metadata: {name: blue}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: robot, namespace: blue}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: blue}, data: {color: blue}}
---
{apiVersion: v1, kind: Secret, metadata: {name: password, namespace: blue}, stringData: {word: swordfish}}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: blue}
spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, nodePort: 30080}]}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: isthmus}, provisioner: csi.isthmus.dev}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: pv-data}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 64Mi}
  storageClassName: isthmus
  persistentVolumeReclaimPolicy: Delete
  csi: {driver: csi.isthmus.dev, volumeHandle: data}
  claimRef: {namespace: blue, name: data}
status: {phase: Bound}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: blue}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}, storageClassName: isthmus, volumeName: pv-data}
status: {phase: Bound}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: pv-disk}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 64Mi}
  storageClassName: isthmus
  persistentVolumeReclaimPolicy: Delete
  volumeMode: Block
  csi: {driver: csi.isthmus.dev, volumeHandle: disk}
  claimRef: {namespace: blue, name: disk}
status: {phase: Bound}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: disk, namespace: blue}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}, storageClassName: isthmus, volumeMode: Block, volumeName: pv-disk}
status: {phase: Bound}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: blue}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {serviceAccountName: robot, containers: [{name: web, image: "web:1"}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: blue}
spec:
  replicas: 1
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers: [{name: db, image: "db:1"}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: vm, namespace: blue}
spec:
  runStrategy: Always
  template:
    spec:
      domain: {devices: {disks: [{name: root}]}}
      volumes: [{name: root, persistentVolumeClaim: {claimName: disk}}]
---
apiVersion: stork.libopenstorage.org/v1alpha1
kind: SchedulePolicy
metadata: {name: bluepolicy}
policy: {interval: {intervalMinutes: 60, retain: 2}}
---
apiVersion: stork.libopenstorage.org/v1alpha1
kind: MigrationSchedule
metadata: {name: blueschedule, namespace: blue}
spec:
  schedulePolicyName: bluepolicy
  autoSuspend: true
  template:
    spec: {clusterPair: remotecluster, namespaces: [blue], includeVolumes: false, startApplications: false, purgeDeletedResources: true}
