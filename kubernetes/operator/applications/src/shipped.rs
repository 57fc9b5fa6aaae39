//! The registrations that are built into the operator.
//!
//! Each kind is namespaced. It needs a rule in `deploy/kubernetes/applications-rbac.yaml`, and a row in
//! `docs/kubernetes/custom-kinds.md`. A stop field must end the pods and keep the claims: one that only pauses reconciliation, or
//! that removes members from a database, does not qualify. The exception is in `hypershift.rs`.

/// Path, type and value, as in an ApplicationRegistration.
pub(crate) type Stop = (&'static str, &'static str, &'static str);

/// Group, version, kind, and the fields that stop it.
pub(crate) type Row = (&'static str, &'static str, &'static str, &'static [Stop]);

#[rustfmt::skip]
pub(crate) const SHIPPED: &[Row] = &[
    // Gateway API.
    ("gateway.networking.k8s.io", "v1", "BackendTLSPolicy", &[]),
    ("gateway.networking.k8s.io", "v1", "Gateway", &[]),
    ("gateway.networking.k8s.io", "v1", "GRPCRoute", &[]),
    ("gateway.networking.k8s.io", "v1", "HTTPRoute", &[]),
    ("gateway.networking.k8s.io", "v1", "ListenerSet", &[]),
    ("gateway.networking.k8s.io", "v1beta1", "ReferenceGrant", &[]),
    ("gateway.networking.k8s.io", "v1", "TCPRoute", &[]),
    ("gateway.networking.k8s.io", "v1", "TLSRoute", &[]),
    ("gateway.networking.k8s.io", "v1", "UDPRoute", &[]),
    // cert-manager. Requests, orders and challenges belong to one issuance in one cluster.
    ("cert-manager.io", "v1", "Certificate", &[]),
    ("cert-manager.io", "v1", "Issuer", &[]),
    // The Prometheus operator.
    ("monitoring.coreos.com", "v1alpha1", "AlertmanagerConfig", &[]),
    ("monitoring.coreos.com", "v1", "PodMonitor", &[]),
    ("monitoring.coreos.com", "v1", "Probe", &[]),
    ("monitoring.coreos.com", "v1", "PrometheusRule", &[]),
    ("monitoring.coreos.com", "v1alpha1", "ScrapeConfig", &[]),
    ("monitoring.coreos.com", "v1", "ServiceMonitor", &[]),
    // CloudNativePG. See also `cloudnativepg.rs`.
    ("postgresql.cnpg.io", "v1", "Cluster", &[("metadata.annotations.cnpg.io/hibernation", "string", "on")]),
    ("postgresql.cnpg.io", "v1", "ImageCatalog", &[]),
    ("postgresql.cnpg.io", "v1", "Pooler", &[("spec.instances", "int", "")]),
    ("postgresql.cnpg.io", "v1", "ScheduledBackup", &[("spec.suspend", "bool", "true")]),
    ("barmancloud.cnpg.io", "v1", "ObjectStore", &[]),
    // Zalando's Postgres operator. The kind is in lower case.
    ("acid.zalan.do", "v1", "postgresql", &[("spec.numberOfInstances", "int", "")]),
    // Percona's two operators for MySQL.
    ("ps.percona.com", "v1", "PerconaServerMySQL", &[("spec.pause", "bool", "true")]),
    ("pxc.percona.com", "v1", "PerconaXtraDBCluster", &[("spec.pause", "bool", "true")]),
    // Altinity's ClickHouse operator. Its booleans are strings.
    ("clickhouse.altinity.com", "v1", "ClickHouseInstallation", &[("spec.stop", "string", "yes")]),
    ("clickhouse.altinity.com", "v1", "ClickHouseInstallationTemplate", &[]),
    // cass-operator. Lowering `spec.size` would decommission nodes.
    ("cassandra.datastax.com", "v1beta1", "CassandraDatacenter", &[("spec.stopped", "bool", "true")]),
    // Dragonfly.
    ("dragonflydb.io", "v1alpha1", "Dragonfly", &[("spec.replicas", "int", "")]),
    // RabbitMQ's cluster operator, which scales to zero since 2.16.
    ("rabbitmq.com", "v1beta1", "RabbitmqCluster", &[("spec.replicas", "int", "")]),
    // HyperShift.
    ("hypershift.openshift.io", "v1beta1", "HostedCluster", &[("spec.pausedUntil", "string", "true")]),
    ("hypershift.openshift.io", "v1beta1", "HostedControlPlane", &[("spec.pausedUntil", "string", "true")]),
    ("hypershift.openshift.io", "v1beta1", "NodePool", &[("spec.pausedUntil", "string", "true")]),
    // Cluster API and its providers. Pausing a Cluster pauses all its objects.
    ("cluster.x-k8s.io", "v1beta2", "Cluster", &[("spec.paused", "bool", "true")]),
    ("cluster.x-k8s.io", "v1beta2", "Machine", &[]),
    ("cluster.x-k8s.io", "v1beta2", "MachineDeployment", &[]),
    ("cluster.x-k8s.io", "v1beta2", "MachineHealthCheck", &[]),
    ("cluster.x-k8s.io", "v1beta2", "MachineSet", &[]),
    ("infrastructure.cluster.x-k8s.io", "v1beta2", "AWSCluster", &[]),
    ("infrastructure.cluster.x-k8s.io", "v1beta2", "AWSMachine", &[]),
    ("infrastructure.cluster.x-k8s.io", "v1beta2", "AWSMachineTemplate", &[]),
    ("infrastructure.cluster.x-k8s.io", "v1beta1", "AzureCluster", &[]),
    ("infrastructure.cluster.x-k8s.io", "v1beta1", "AzureMachine", &[]),
    ("infrastructure.cluster.x-k8s.io", "v1beta1", "AzureMachineTemplate", &[]),
    ("infrastructure.cluster.x-k8s.io", "v1beta1", "AzureClusterIdentity", &[]),
    ("infrastructure.cluster.x-k8s.io", "v1alpha1", "KubevirtCluster", &[]),
    ("infrastructure.cluster.x-k8s.io", "v1alpha1", "KubevirtMachine", &[]),
    ("infrastructure.cluster.x-k8s.io", "v1alpha1", "KubevirtMachineTemplate", &[]),
    ("capi-provider.agent-install.openshift.io", "v1beta1", "AgentCluster", &[]),
    ("capi-provider.agent-install.openshift.io", "v1beta1", "AgentMachine", &[]),
    ("capi-provider.agent-install.openshift.io", "v1beta1", "AgentMachineTemplate", &[]),
];
