# What both clusters have before the application does.
{apiVersion: v1, kind: Namespace, metadata: {name: blue}}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: isthmus}, provisioner: csi.isthmus.dev}
---
apiVersion: stork.libopenstorage.org/v1alpha1
kind: SchedulePolicy
metadata: {name: hourly}
policy: {interval: {intervalMinutes: 60, retain: 2}}
