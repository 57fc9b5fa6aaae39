# An application with one volume. It appends the time to a file, so you can see that a failover loses nothing.
apiVersion: v1
kind: Namespace
metadata:
  name: blue
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data
  namespace: blue
spec:
  storageClassName: isthmus
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 1Gi}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: blue
spec:
  replicas: 1
  # One node at a time can use the volume.
  strategy:
    type: Recreate
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      containers:
        - name: web
          image: busybox:1.37
          command:
            - sh
            - -ec
            - trap exit TERM; httpd -p 8080 -h /data; while sleep 1; do date >> /data/index.html; sync /data/index.html; done
          volumeMounts:
            - {name: data, mountPath: /data}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data}
---
apiVersion: v1
kind: Service
metadata:
  name: web
  namespace: blue
spec:
  selector: {app: web}
  ports:
    - {port: 80, targetPort: 8080}
