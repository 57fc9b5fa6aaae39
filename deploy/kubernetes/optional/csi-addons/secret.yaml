# The driver needs no secret, but the sidecar fails each replication, group or fence call whose class names none.
apiVersion: v1
kind: Secret
metadata:
  name: isthmus-csi-addons
