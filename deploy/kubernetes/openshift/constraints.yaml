# What OpenShift must allow each pod. Apply this before the kustomization, which leaves it out:
#   kubectl apply -f deploy/kubernetes/openshift/constraints.yaml
# The Helm chart includes it if the cluster serves security.openshift.io/v1.
# Every pod uses its machine's network to reach isthmusd on loopback, and a projected volume for its account's token.
apiVersion: security.openshift.io/v1
kind: SecurityContextConstraints
metadata:
  name: isthmus-csi-node
users: ["system:serviceaccount:isthmus-system:isthmus-csi-node"]
priority: 0
allowHostNetwork: true
allowHostPorts: false
# It starts attachments through the machine's systemd.
allowHostPID: true
allowHostIPC: false
# It attaches devices, and mounts them in kubelet's directory.
allowPrivilegedContainer: true
allowPrivilegeEscalation: true
allowHostDirVolumePlugin: true
volumes: [hostPath, projected]
allowedCapabilities: []
defaultAddCapabilities: []
requiredDropCapabilities: []
readOnlyRootFilesystem: false
runAsUser: {type: RunAsAny}
seLinuxContext: {type: RunAsAny}
fsGroup: {type: RunAsAny}
supplementalGroups: {type: RunAsAny}
---
apiVersion: security.openshift.io/v1
kind: SecurityContextConstraints
metadata:
  name: isthmus-csi-controller
users: ["system:serviceaccount:isthmus-system:isthmus-csi-controller"]
priority: 0
allowHostNetwork: true
allowHostPorts: false
allowHostPID: false
allowHostIPC: false
allowPrivilegedContainer: false
allowPrivilegeEscalation: false
allowHostDirVolumePlugin: false
volumes: [emptyDir, projected]
allowedCapabilities: []
defaultAddCapabilities: []
requiredDropCapabilities: [ALL]
readOnlyRootFilesystem: false
# isthmusd admits root on loopback, and the sidecars need the same user to open the driver's socket.
runAsUser: {type: MustRunAs, uid: 0}
seLinuxContext: {type: MustRunAs}
fsGroup: {type: MustRunAs}
supplementalGroups: {type: MustRunAs}
seccompProfiles: [runtime/default]
---
apiVersion: security.openshift.io/v1
kind: SecurityContextConstraints
metadata:
  name: isthmus-operator
users: ["system:serviceaccount:isthmus-system:isthmus-operator", "system:serviceaccount:isthmus-system:isthmus-uninstall"]
priority: 0
allowHostNetwork: true
allowHostPorts: false
allowHostPID: false
allowHostIPC: false
allowPrivilegedContainer: false
allowPrivilegeEscalation: false
allowHostDirVolumePlugin: false
volumes: [projected, secret]
allowedCapabilities: []
defaultAddCapabilities: []
requiredDropCapabilities: [ALL]
readOnlyRootFilesystem: true
# The user in operator.yaml, which isthmusd admits.
runAsUser: {type: MustRunAs, uid: 9540}
seLinuxContext: {type: MustRunAs}
fsGroup: {type: MustRunAs}
supplementalGroups: {type: MustRunAs}
seccompProfiles: [runtime/default]
