# Apply this at the source. It copies the objects of namespace blue to the destination every minute.
apiVersion: stork.libopenstorage.org/v1alpha1
kind: SchedulePolicy
metadata:
  name: bluepolicy
policy:
  interval:
    intervalMinutes: 1
    retain: 5
---
apiVersion: stork.libopenstorage.org/v1alpha1
kind: MigrationSchedule
metadata:
  name: bluemigrationschedule
  namespace: blue
spec:
  schedulePolicyName: bluepolicy
  autoSuspend: true
  template:
    spec:
      clusterPair: remotecluster
      namespaces: [blue]
      # The data is at both sites already.
      includeVolumes: false
      startApplications: false
      purgeDeletedResources: true
  # postFailover:
  #   command: [/hooks/move-dns]
