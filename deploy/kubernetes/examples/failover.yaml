# What `domain-ctl perform failover` creates. Use `kubectl create -f` at the destination: the failover starts at once.
apiVersion: stork.libopenstorage.org/v1alpha1
kind: Action
metadata:
  generateName: failover-
  namespace: blue
spec:
  actionType: failover
  actionParameter:
    failoverParameter:
      migrationScheduleReference: bluemigrationschedule
