# The hosted cluster NAME. `owner` names the kind of an earlier object, and becomes an owner reference.
{apiVersion: v1, kind: Namespace, metadata: {name: clusters}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: clusters-NAME}}
---
{apiVersion: v1, kind: Secret, metadata: {name: pull-secret, namespace: clusters}}
---
apiVersion: hypershift.openshift.io/v1beta1
kind: HostedCluster
metadata: {name: NAME, namespace: clusters, finalizers: [hypershift.openshift.io/finalizer]}
spec:
  platform: {type: None}
  pullSecret: {name: pull-secret}
  release: {image: "release:1"}
  services:
    - {service: APIServer, servicePublishingStrategy: {type: Route, route: {hostname: api.example.com}}}
    - {service: OAuthServer, servicePublishingStrategy: {type: Route}}
    - {service: Konnectivity, servicePublishingStrategy: {type: Route}}
    - {service: Ignition, servicePublishingStrategy: {type: Route}}
---
apiVersion: hypershift.openshift.io/v1beta1
kind: NodePool
owner: HostedCluster
metadata: {name: NAME, namespace: clusters, finalizers: [hypershift.openshift.io/finalizer]}
spec: {clusterName: NAME, replicas: 1, management: {upgradeType: Replace}, platform: {type: None}, release: {image: "release:1"}}
---
apiVersion: cluster.x-k8s.io/v1beta2
kind: Cluster
metadata: {name: NAME, namespace: clusters-NAME, finalizers: [cluster.cluster.x-k8s.io]}
spec:
  controlPlaneRef: {apiGroup: hypershift.openshift.io, kind: HostedControlPlane, name: NAME}
---
apiVersion: hypershift.openshift.io/v1beta1
kind: HostedControlPlane
owner: Cluster
metadata: {name: NAME, namespace: clusters-NAME, finalizers: [hypershift.openshift.io/finalizer]}
spec:
  dns: {baseDomain: example.com}
  etcd: {managementType: Managed, managed: {storage: {type: PersistentVolume}}}
  infraID: NAME
  issuerURL: https://issuer.example.com
  platform: {type: None}
  pullSecret: {name: pull-secret}
  releaseImage: "release:1"
  sshKey: {}
  services:
    - {service: APIServer, servicePublishingStrategy: {type: Route, route: {hostname: api.example.com}}}
    - {service: OAuthServer, servicePublishingStrategy: {type: Route}}
    - {service: Konnectivity, servicePublishingStrategy: {type: Route}}
    - {service: Ignition, servicePublishingStrategy: {type: Route}}
---
apiVersion: cluster.x-k8s.io/v1beta2
kind: Machine
owner: Cluster
metadata: {name: NAME, namespace: clusters-NAME, finalizers: [machine.cluster.x-k8s.io]}
spec:
  clusterName: NAME
  bootstrap: {dataSecretName: user-data}
  infrastructureRef: {apiGroup: infrastructure.cluster.x-k8s.io, kind: AWSMachine, name: NAME}
---
apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
kind: AWSMachine
owner: Machine
metadata: {name: NAME, namespace: clusters-NAME, finalizers: [awsmachine.infrastructure.cluster.x-k8s.io]}
spec: {instanceType: m5.large, instanceID: i-1}
---
{apiVersion: v1, kind: Secret, owner: HostedControlPlane, metadata: {name: keys, namespace: clusters-NAME}}
---
apiVersion: v1
kind: Service
owner: HostedControlPlane
metadata: {name: kube-apiserver, namespace: clusters-NAME}
spec: {selector: {app: kube-apiserver}, ports: [{port: 6443}]}
---
# Sockets in the kubelet's folder stand in for Service names: both clusters have the same ones, and each reaches only its own.
apiVersion: apps/v1
kind: StatefulSet
owner: HostedControlPlane
metadata: {name: etcd, namespace: clusters-NAME}
spec:
  replicas: 3
  selector: {matchLabels: {app: etcd}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 512Mi}}}
  template:
    metadata: {labels: {app: etcd}}
    spec:
      containers:
        - name: etcd
          image: "etcd:1"
          args:
            - |
              set -- --name $POD --data-dir data-$POD/etcd --initial-advertise-peer-urls unix://$POD:2380 \
                --initial-cluster etcd-0=unix://etcd-0:2380,etcd-1=unix://etcd-1:2380,etcd-2=unix://etcd-2:2380
              if [ -e restore.db ] && [ ! -e data-$POD/etcd ]; then etcdctl snapshot restore restore.db "$@"; fi
              exec etcd "$@" --listen-peer-urls unix://$POD:2380 \
                --listen-client-urls unix://$POD:2379 --advertise-client-urls unix://$POD:2379
---
apiVersion: apps/v1
kind: Deployment
owner: HostedControlPlane
metadata: {name: kube-apiserver, namespace: clusters-NAME, finalizers: [hypershift.openshift.io/component-finalizer]}
spec:
  replicas: 1
  selector: {matchLabels: {app: kube-apiserver}}
  template:
    metadata: {labels: {app: kube-apiserver}}
    spec:
      volumes: [{name: keys, secret: {secretName: keys}}]
      containers:
        - name: kube-apiserver
          image: "kube-apiserver:1"
          args:
            - |
              etcdctl --endpoints unix://etcd-0:2379 --command-timeout 1s endpoint health
              exec kube-apiserver --etcd-servers unix://etcd-0:2379,unix://etcd-1:2379,unix://etcd-2:2379 \
                --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port $PORT --endpoint-reconciler-type none \
                --tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens.csv \
                --encryption-provider-config encryption.json --service-cluster-ip-range 10.0.0.0/24 \
                --service-account-issuer https://localhost --service-account-key-file tls.crt \
                --service-account-signing-key-file tls.key
