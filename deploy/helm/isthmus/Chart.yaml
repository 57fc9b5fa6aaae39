apiVersion: v2
name: isthmus
description: The CSI driver and the application failover operator of Isthmus
type: application
version: 0.4.0
appVersion: 0.4.0
