apiVersion: v2
name: isthmus
description: Isthmus on Kubernetes, with its CSI driver, its failover operator and, if you wish, its storage nodes
type: application
version: 0.4.0
appVersion: 0.4.0
