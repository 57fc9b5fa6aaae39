# Tells KubeVirt's importer (CDI) which claims to make. CDI creates an empty profile for each class, so neither the kustomization
# nor the chart can own these. Once CDI runs: kubectl apply --server-side -f deploy/kubernetes/kubevirt/storageprofiles.yaml
# For a class of your own, add a profile with its name. Give an encrypted class `cloneStrategy: copy`, because a plain image can't be
# cloned into it.
apiVersion: cdi.kubevirt.io/v1beta1
kind: StorageProfile
metadata:
  name: isthmus
spec:
  claimPropertySets:
    - {accessModes: [ReadWriteMany], volumeMode: Block}
    - {accessModes: [ReadWriteOnce], volumeMode: Block}
    - {accessModes: [ReadWriteOnce], volumeMode: Filesystem}
  cloneStrategy: csi-clone
---
apiVersion: cdi.kubevirt.io/v1beta1
kind: StorageProfile
metadata:
  name: isthmus-suspend
spec:
  claimPropertySets:
    - {accessModes: [ReadWriteMany], volumeMode: Block}
    - {accessModes: [ReadWriteOnce], volumeMode: Block}
    - {accessModes: [ReadWriteOnce], volumeMode: Filesystem}
  cloneStrategy: csi-clone
