//! A node's configuration file: what it must hold, and what is wrong with it.
//!
//! The file says who the node is, where it listens, where its data are, and who the members of the cluster are. Paths are
//! relative to the file. Unknown keys are errors: a mistyped bound must not be passed over.

mod check;
mod examine;
mod hosts;
mod lookalikes;
mod reference;
mod text;
mod warnings;

#[cfg(test)]
mod tests;

pub use lookalikes::lookalike;
pub use reference::document;
pub use text::read_text;

use isthmus_engine::{DomainId, NodeId};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A node's configuration, as the file has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// This node's name. Must match a `[[member]]`.
    pub node: String,
    /// This node's machine; defaults to the node's name. A machine never gets two replicas of a volume.
    pub machine: Option<String>,
    /// The data directory.
    pub data_dir: PathBuf,
    /// Allows a single-node cluster if the file lists no other data or witness node. Otherwise ignored: the data node with the lowest id forms the
    /// cluster once all others respond and none belongs to one.
    #[serde(default)]
    pub bootstrap: bool,
    /// The node only ever joins its cluster, and never forms one. `isthmusd init` and `isthmusd join` set this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub join_only: bool,
    /// The cluster.
    pub cluster: Cluster,
    /// Where the node listens.
    pub listen: Listen,
    /// How it proves who it is.
    pub tls: Tls,
    /// Who may use the admin API on loopback.
    #[serde(default, skip_serializing_if = "Api::is_open")]
    pub api: Api,
    /// How it talks to the other nodes.
    #[serde(default)]
    pub link: Link,
    /// How long things may take.
    #[serde(default)]
    pub timing: Timing,
    /// What is done when a site is lost.
    #[serde(default)]
    pub failover: Failover,
    /// The volumes' journal.
    #[serde(default)]
    pub journal: Journal,
    /// How the volumes' blocks are read to find bad ones.
    #[serde(default)]
    pub scrub: Scrub,
    /// What becomes of deleted volumes.
    #[serde(default, skip_serializing_if = "Deletion::is_usual")]
    pub deletion: Deletion,
    /// What is told to Prometheus.
    #[serde(default)]
    pub metrics: Metrics,
    /// The cluster domains.
    #[serde(rename = "domain", default)]
    pub domains: Vec<Domain>,
    /// The nodes of the cluster, this one too.
    #[serde(rename = "member", default)]
    pub members: Vec<Member>,
}

/// The cluster's identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// Display name.
    pub name: String,
    /// A random id, never 0.
    pub id: ClusterId,
}

/// A cluster's random id, written as 16 hex digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ClusterId(pub u64);

impl TryFrom<String> for ClusterId {
    type Error = String;
    fn try_from(text: String) -> Result<ClusterId, String> {
        let plain = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let id = plain
            .then(|| u64::from_str_radix(&text, 16).ok())
            .flatten()
            .filter(|id| *id != 0);
        id.map(ClusterId).ok_or_else(|| {
            format!("'{text}' is not a valid cluster id: use 16 hex digits, not all 0")
        })
    }
}

impl From<ClusterId> for String {
    fn from(id: ClusterId) -> String {
        id.to_string()
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:016x}", self.0)
    }
}

/// Where a node listens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Listen {
    /// For other nodes, over both QUIC (UDP) and TLS (TCP).
    pub peer: SocketAddr,
    /// Admin API over plain HTTP; loopback only.
    pub api: SocketAddr,
    /// Admin API over HTTPS. Callers need a token or client certificate.
    pub https: Option<SocketAddr>,
    /// Plain NBD; none on a witness.
    pub nbd: Option<SocketAddr>,
    /// NBD over TLS, with client certificates; none on a witness.
    pub nbds: Option<SocketAddr>,
}

/// PEM files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tls {
    /// The certificate authority.
    pub authority: PathBuf,
    /// The node's certificate.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
    /// Extra host names and IP addresses for this node's certificate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    /// Lifetime of renewed certificates: 6 seconds to ten years. Defaults to one year; ten-year certificates get ten again.
    pub lifetime_seconds: Option<u64>,
}

/// Access to the admin API on loopback (`listen.api`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Api {
    /// Users with admin access, besides the node's own: names, uids and `@groups`, such as `["root", "@isthmus"]`. Defaults to every local user.
    pub local_users: Option<Vec<String>>,
}

impl Api {
    fn is_open(&self) -> bool {
        self.local_users.is_none()
    }
}

/// Connections between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Link {
    /// Transport for mirrored writes and resync. The node with the lower id dials, and its setting applies.
    pub bulk: Bulk,
    /// Maximum median round trip to another data domain: 1 to 1,000. A slower link is `LatencyExceeded`.
    pub max_rtt_ms: u64,
    /// Window for that median: 5 to 600.
    pub window_seconds: u64,
    /// Response to a slow link. `report`: only report it. `refuse-new`: refuse new volumes across it. `degrade`: replicas behind it leave the
    /// in-sync sets of volumes with the policy `degrade` until the link has been healthy for `hold_down_seconds`. The last two also keep new nodes
    /// from joining over the link. Use the same value on all nodes.
    pub action: LatencyAction,
    /// How long a link must stay healthy before replicas behind it rejoin: 1 to 86,400.
    pub hold_down_seconds: u64,
}

impl Default for Link {
    fn default() -> Link {
        Link {
            bulk: Bulk::default(),
            max_rtt_ms: 10,
            window_seconds: 30,
            action: LatencyAction::default(),
            hold_down_seconds: 300,
        }
    }
}

/// What is done about a link that is too slow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LatencyAction {
    /// It is said.
    #[default]
    Report,
    /// No volumes are created over it.
    RefuseNew,
    /// Replicas behind it leave the in-sync sets.
    Degrade,
}

/// What carries mirrored writes and resync. Both are encrypted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Bulk {
    /// TLS over TCP: the least work and time for a write.
    #[default]
    Tls,
    /// QUIC over UDP: where TCP is not let through, or packets are often lost.
    Quic,
}

/// Timeouts, in milliseconds. Use the same values on all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Timing {
    /// How long a replica promises not to accept a new primary: 500 to 60,000.
    pub lease_ms: u64,
    /// How long a replica may be silent, or keep a write waiting, before it counts as lost: 100 to 60,000. If unset, a silent replica
    /// gets 2,000, and one that answers while its disk is late gets 8,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replica_timeout_ms: Option<u64>,
    /// kvdb's heartbeat interval: 10 to 10,000. Raised to three times `link.max_rtt_ms` if that is longer. Doubled while kvdb is idle, if the
    /// election timeout is at least five heartbeats.
    pub heartbeat_ms: u64,
    /// How long a voter follows kvdb's leader after a heartbeat: at least three heartbeats, under half a lease. An election starts after another 50
    /// to 100% of this, or immediately if the leader's process exits.
    pub election_timeout_ms: u64,
}

impl Default for Timing {
    fn default() -> Timing {
        Timing {
            lease_ms: 3000,
            replica_timeout_ms: None,
            heartbeat_ms: 100,
            election_timeout_ms: 500,
        }
    }
}

impl Timing {
    /// For how long a replica promises its primary not to take a higher epoch.
    pub fn lease(&self) -> Duration {
        Duration::from_millis(self.lease_ms)
    }
}

/// What happens when a site is lost, unless `domain-ctl set cluster --failover` has set a policy. Use the same values on all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Failover {
    /// Who deactivates a lost data domain.
    pub policy: FailoverPolicy,
    /// With `automatic`, how long all the domain's nodes must be silent to every voter: 3,000 to 3,600,000.
    pub after_ms: u64,
    /// Reactivate an automatically deactivated domain once each of its volumes has a replica on a node there that has been reachable for
    /// `after_ms`.
    pub auto_activate: bool,
}

/// Who deactivates a lost data domain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FailoverPolicy {
    /// An operator.
    #[default]
    Manual,
    /// kvdb's leader, where every volume stays whole.
    Automatic,
}

impl Default for Failover {
    fn default() -> Failover {
        Failover {
            policy: FailoverPolicy::Manual,
            after_ms: 10_000,
            auto_activate: false,
        }
    }
}

/// The volumes' journal: preallocated segments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Journal {
    /// Segment size in MiB: 8 to 1,024.
    pub segment_mib: u32,
    /// Number of segments: 4 to 1,024.
    pub segments: u32,
}

impl Default for Journal {
    fn default() -> Journal {
        Journal {
            segment_mib: 16,
            segments: 16,
        }
    }
}

/// The scrub periodically reads all blocks and repairs bad ones from another replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Scrub {
    /// MiB per second over all volumes of the node: 0 (never) to 10,000.
    pub mib_per_second: u32,
    /// Hours from the end of a volume's pass to the next: 1 to 8,760.
    pub every_hours: u32,
}

impl Default for Scrub {
    fn default() -> Scrub {
        Scrub {
            mib_per_second: 4,
            every_hours: 168,
        }
    }
}

/// Retention of deleted volumes. Use the same value on all nodes: the one handling the request decides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Deletion {
    /// How long undelete works, unless the space is needed: 0 (erase at once) to 8,760.
    pub keep_hours: u32,
}

impl Default for Deletion {
    fn default() -> Deletion {
        Deletion { keep_hours: 24 }
    }
}

impl Deletion {
    /// For how long a deleted volume is kept.
    #[must_use]
    pub fn keep(&self) -> std::time::Duration {
        std::time::Duration::from_secs(u64::from(self.keep_hours) * 3600)
    }

    /// Then it is left out of new files, which version 0.1 can therefore read.
    fn is_usual(&self) -> bool {
        *self == Deletion::default()
    }
}

/// The admin API also serves this node's Prometheus metrics at `/metrics`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Metrics {
    /// An extra plain HTTP listener for `GET /metrics`. Anyone reaching it can read volume names and statistics.
    pub listen: Option<SocketAddr>,
    /// How many volumes get their own series: 0 to 2,000. Those with higher ids are aggregated as `(others)`.
    pub volumes: u32,
}

impl Default for Metrics {
    fn default() -> Metrics {
        Metrics {
            listen: None,
            volumes: 128,
        }
    }
}

/// What a domain is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Holds replicas.
    Data,
    /// Only votes.
    Witness,
}

/// A cluster domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Domain {
    /// 1 or higher. Never reuse a domain id.
    pub id: u32,
    /// Used in commands and output.
    pub name: String,
    /// A data domain holds replicas; a witness only votes.
    pub role: Role,
}

/// What a node is, where it is not what its domain is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberRole {
    /// Holds no replica and never votes: forwards its clients to the volumes' primaries. In a data domain.
    Diskless,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    /// 1 or higher. Never reuse a node id.
    pub id: u32,
    /// Used in commands and output.
    pub name: String,
    /// Its domain's name.
    pub domain: String,
    /// Defaults to the domain's role. A `diskless` node, in a data domain, holds no replicas, never votes, and forwards NBD clients to the primary.
    pub role: Option<MemberRole>,
    /// Its address for other nodes.
    pub peer_address: SocketAddr,
    /// Its admin API.
    pub api_address: SocketAddr,
    /// Its NBD server; none on a witness.
    pub nbd_address: Option<SocketAddr>,
}

impl Config {
    /// The name of this node's machine.
    #[must_use]
    pub fn machine(&self) -> &str {
        self.machine.as_ref().unwrap_or(&self.node)
    }

    /// Reads and checks a configuration file.
    ///
    /// # Errors
    /// One line for the operator that names the file, the key, what is wrong and what to do.
    pub fn load(path: &Path) -> anyhow::Result<Config> {
        let text =
            read_text(path).map_err(|error| anyhow::anyhow!("{}: {error}", path.display()))?;
        let mut config =
            Config::parse(&text).map_err(|error| anyhow::anyhow!("{}: {error}", path.display()))?;
        let folder = path.parent().unwrap_or(Path::new(""));
        for path in [
            &mut config.data_dir,
            &mut config.tls.authority,
            &mut config.tls.certificate,
            &mut config.tls.key,
        ] {
            *path = folder.join(&*path);
        }
        Ok(config)
    }

    /// Reads and checks a configuration; paths stay as they are.
    ///
    /// # Errors
    /// One line: the key, what is wrong, what to do.
    pub fn parse(text: &str) -> Result<Config, String> {
        let config: Config = toml::from_str(text).map_err(|error| one_line(text, &error))?;
        config.check()?;
        Ok(config)
    }

    /// This node's entry in the member list.
    ///
    /// # Panics
    /// When the configuration was not checked.
    pub fn this_member(&self) -> &Member {
        self.members
            .iter()
            .find(|member| member.name == self.node)
            .expect("a checked configuration lists its own node")
    }

    /// This node's id.
    pub fn node_id(&self) -> NodeId {
        NodeId(self.this_member().id)
    }

    /// kvdb's heartbeat and election time-out. A heartbeat that is not answered before the next one counts for nothing, so both follow the
    /// longest round trip that is as it should be.
    pub fn kvdb_pace(&self) -> (Duration, Duration) {
        let heartbeat_ms = self.timing.heartbeat_ms.max(self.link.max_rtt_ms * 3);
        let election_ms = self.timing.election_timeout_ms.max(heartbeat_ms * 3);
        (
            Duration::from_millis(heartbeat_ms),
            Duration::from_millis(election_ms),
        )
    }

    /// The domain that a member names.
    ///
    /// # Panics
    /// When the configuration was not checked.
    pub fn domain_of(&self, member: &Member) -> &Domain {
        self.domains
            .iter()
            .find(|domain| domain.name == member.domain)
            .expect("a checked configuration has all its domains")
    }

    /// What a member is.
    pub fn role_of(&self, member: &Member) -> NodeRole {
        match (member.role, self.domain_of(member).role) {
            (Some(MemberRole::Diskless), _) => NodeRole::Diskless,
            (None, Role::Data) => NodeRole::Data,
            (None, Role::Witness) => NodeRole::Witness,
        }
    }

    /// The id of the domain that a member names.
    pub fn domain_id_of(&self, member: &Member) -> DomainId {
        DomainId(self.domain_of(member).id)
    }
}

/// What a node is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeRole {
    /// Holds replicas.
    Data,
    /// Only votes.
    Witness,
    /// Forwards its clients.
    Diskless,
}

/// TOML's own message with the line it is about, in one line.
fn one_line(text: &str, error: &toml::de::Error) -> String {
    let place = error.span().map_or_else(String::new, |span| {
        let line = text
            .get(..span.start)
            .map_or(0, |before| before.matches('\n').count())
            + 1;
        let written = text.trim_start_matches('\u{feff}').lines().nth(line - 1);
        match written.and_then(text::lookalike) {
            Some(lookalike) => format!("line {line}: {lookalike}; "),
            None => format!("line {line}: "),
        }
    });
    format!("{place}{}", error.message().replace('\n', " "))
}
