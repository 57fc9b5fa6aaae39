# A KubeVirt machine on an Isthmus volume. Put a system on the claim first, for example with `virtctl image-upload`.
# For DataVolumes, apply ../kubevirt/storageprofiles.yaml.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: vm1
  namespace: blue
spec:
  storageClassName: isthmus
  accessModes: [ReadWriteOnce]
  volumeMode: Block
  resources:
    requests: {storage: 10Gi}
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata:
  name: vm1
  namespace: blue
spec:
  runStrategy: Always
  template:
    spec:
      domain:
        memory: {guest: 1Gi}
        devices:
          disks:
            - {name: root, disk: {bus: virtio}}
      volumes:
        - name: root
          persistentVolumeClaim: {claimName: vm1}
