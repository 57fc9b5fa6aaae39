//! What a configuration must keep to beyond its syntax.

use crate::{Config, Member, MemberRole, Role, lookalike};
use isthmus_catalog::Catalog;
use std::collections::BTreeSet;
use std::net::SocketAddr;

/// What was found wrong: one line each, with the key, what is wrong and what to do.
type Problems = Vec<String>;

impl Config {
    /// Checks what the syntax can't.
    ///
    /// # Errors
    /// One line: the key, what is wrong, what to do.
    pub fn check(&self) -> Result<(), String> {
        self.problems().into_iter().next().map_or(Ok(()), Err)
    }

    /// All that the syntax can't check and that is wrong: one line each, with the key, what is wrong and what to do.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let mut problems = Problems::new();
        name("cluster.name", &self.cluster.name, &mut problems);
        if let Some(machine) = &self.machine {
            name("machine", machine, &mut problems);
        }
        self.check_domains(&mut problems);
        self.check_members(&mut problems);
        self.check_own(&mut problems);
        self.check_bounds(&mut problems);
        self.check_hosts(&mut problems);
        if let Some(seconds) = self.tls.lifetime_seconds {
            bounds(
                "tls.lifetime_seconds",
                seconds,
                6,
                315_360_000,
                &mut problems,
            );
        }
        problems
    }

    fn check_domains(&self, problems: &mut Problems) {
        let (mut ids, mut names) = (BTreeSet::new(), BTreeSet::new());
        for (index, domain) in self.domains.iter().enumerate() {
            let key = format!("domain[{index}]");
            let (name_key, id_key) = (format!("{key}.name"), format!("{key}.id"));
            name(&name_key, &domain.name, problems);
            unique(
                &name_key,
                names.insert(&domain.name),
                &domain.name,
                problems,
            );
            id(&id_key, domain.id, problems);
            let known = domain.id.to_string();
            unique(&id_key, ids.insert(domain.id), &known, problems);
        }
        if !self.domains.iter().any(|domain| domain.role == Role::Data) {
            problems.push(
                "domain: there is no data domain: add a [[domain]] with role = \"data\"".to_owned(),
            );
        }
        at_most("domain", self.domains.len(), Catalog::DOMAINS_MAX, problems);
    }

    fn check_members(&self, problems: &mut Problems) {
        let (mut ids, mut names, mut addresses) =
            (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for (index, member) in self.members.iter().enumerate() {
            let key = format!("member[{index}]");
            let (name_key, id_key) = (format!("{key}.name"), format!("{key}.id"));
            name(&name_key, &member.name, problems);
            unique(
                &name_key,
                names.insert(&member.name),
                &member.name,
                problems,
            );
            id(&id_key, member.id, problems);
            let known = member.id.to_string();
            unique(&id_key, ids.insert(member.id), &known, problems);
            unique(
                &format!("{key}.peer_address"),
                addresses.insert(member.peer_address),
                &member.peer_address.to_string(),
                problems,
            );
            self.check_place(&key, member, problems);
        }
        at_most("member", self.members.len(), Catalog::NODES_MAX, problems);
    }

    /// Whether a member is in a domain, and offers what its role asks for.
    fn check_place(&self, key: &str, member: &Member, problems: &mut Problems) {
        let mut domains = self.domains.iter();
        let Some(domain) = domains.find(|domain| domain.name == member.domain) else {
            let cure = match lookalike(&self.domains, &member.domain) {
                Some(meant) => format!("did you mean {:?}?", meant.name),
                None => {
                    let names = Vec::from_iter(self.domains.iter().map(|it| it.name.as_str()));
                    format!(
                        "use one of {}, or add it if the cluster is new",
                        names.join(", ")
                    )
                }
            };
            problems.push(format!(
                "{key}.domain: {:?} is not a [[domain]] in this file: {cure}",
                member.domain
            ));
            return;
        };
        if domain.role == Role::Witness && member.role == Some(MemberRole::Diskless) {
            problems.push(format!(
                "{key}.role: {} is in a witness domain, which serves no volumes: move it to a data domain",
                member.name
            ));
        }
        if domain.role == Role::Witness && member.nbd_address.is_some() {
            problems.push(format!(
                "{key}.nbd_address: a witness serves no volumes: remove it, or put {} into a data domain",
                member.name
            ));
        }
        if domain.role == Role::Data && member.nbd_address.is_none() {
            problems.push(format!(
                "{key}.nbd_address: required: set the address that NBD clients connect to"
            ));
        }
    }

    fn check_own(&self, problems: &mut Problems) {
        if self.data_dir.as_os_str().is_empty() {
            problems.push("data_dir: the path is empty: set the node's data directory".to_owned());
        }
        self.check_ports(problems);
        if !self.listen.api.ip().is_loopback() {
            problems.push(format!(
                "listen.api: {} is not a loopback address, and this listener has no TLS: use 127.0.0.1:{}, and listen.https for other machines",
                self.listen.api,
                self.listen.api.port()
            ));
        }
        for entry in self.api.local_users.iter().flatten() {
            let name = entry.strip_prefix('@').unwrap_or(entry);
            if name.is_empty() || name.trim() != name || name.contains([',', ':', '*', '%']) {
                problems.push(format!(
                    "api.local_users: {entry:?} is not a user or group: use one name, uid or @group for each entry"
                ));
            }
        }
        if self.metrics.listen == Some(self.listen.api) {
            problems.push(format!(
                "metrics.listen: {} is the admin API's address, which has /metrics too: remove it, or choose another port",
                self.listen.api
            ));
        }
        let Some(own) = self.members.iter().find(|member| member.name == self.node) else {
            problems.push(format!(
                "node: {:?} is not a [[member]] in this file: add it or correct the name",
                self.node
            ));
            return;
        };
        if self.listen.nbds.is_some() && own.nbd_address.is_none() {
            problems.push("listen.nbds: a witness serves no volumes: remove it".to_owned());
        }
        match (self.listen.nbd, own.nbd_address) {
            (None, Some(_)) => problems.push(
                "listen.nbd: required, because this node's [[member]] has an nbd_address"
                    .to_owned(),
            ),
            (Some(_), None) => {
                problems.push("listen.nbd: a witness serves no volumes: remove it".to_owned());
            }
            (Some(_), Some(_)) | (None, None) => {}
        }
    }

    /// Whether the node can listen at all its addresses at once, and be found there.
    fn check_ports(&self, problems: &mut Problems) {
        let listen = &self.listen;
        let places = [
            ("listen.peer", Some(listen.peer)),
            ("listen.api", Some(listen.api)),
            ("listen.nbd", listen.nbd),
            ("listen.https", listen.https),
            ("listen.nbds", listen.nbds),
            ("metrics.listen", self.metrics.listen),
        ];
        let places = places.map(|(key, address)| Some((key, address?)));
        let places: Vec<(&str, SocketAddr)> = places.into_iter().flatten().collect();
        for (index, (key, address)) in places.iter().enumerate() {
            if address.port() == 0 {
                problems.push(format!(
                    "{key}: {address} has no port: set a fixed port so that others can connect"
                ));
            }
            let before = places[..index].iter();
            let mut taken = before.filter(|(_, other)| overlap(*address, *other));
            // That the API has /metrics, too, is said where the keys are compared.
            let taken = taken.find(|(other, _)| (*key, *other) != ("metrics.listen", "listen.api"));
            if let Some((other, at)) = taken {
                problems.push(format!(
                    "{key}: {address} is taken by {other} ({at}): choose another port"
                ));
            }
        }
    }

    fn check_bounds(&self, problems: &mut Problems) {
        let (timing, link) = (&self.timing, &self.link);
        let (journal, scrub) = (&self.journal, &self.scrub);
        for (key, value, min, max) in [
            ("timing.lease_ms", timing.lease_ms, 500, 60_000),
            (
                "timing.replica_timeout_ms",
                timing.replica_timeout_ms.unwrap_or(100),
                100,
                60_000,
            ),
            ("timing.heartbeat_ms", timing.heartbeat_ms, 10, 10_000),
            ("journal.segment_mib", journal.segment_mib.into(), 8, 1024),
            ("journal.segments", journal.segments.into(), 4, 1024),
            (
                "scrub.mib_per_second",
                scrub.mib_per_second.into(),
                0,
                10_000,
            ),
            ("scrub.every_hours", scrub.every_hours.into(), 1, 8_760),
            (
                "deletion.keep_hours",
                self.deletion.keep_hours.into(),
                0,
                8_760,
            ),
            (
                "failover.after_ms",
                self.failover.after_ms,
                3_000,
                3_600_000,
            ),
            ("link.max_rtt_ms", link.max_rtt_ms, 1, 1_000),
            ("link.window_seconds", link.window_seconds, 5, 600),
            ("link.hold_down_seconds", link.hold_down_seconds, 1, 86_400),
            ("metrics.volumes", self.metrics.volumes.into(), 0, 2_000),
        ] {
            bounds(key, value, min, max, problems);
        }
        // A new leader must be there well before grants run out; a lost heartbeat or two must not cause an election.
        let (min, max) = (timing.heartbeat_ms.saturating_mul(3), timing.lease_ms / 2);
        if min > max {
            problems.push(format!(
                "timing.heartbeat_ms: {} is too long for a lease of {} ms: three heartbeats must fit into half a lease",
                timing.heartbeat_ms, timing.lease_ms
            ));
            return;
        }
        bounds(
            "timing.election_timeout_ms",
            timing.election_timeout_ms,
            min,
            max,
            problems,
        );
    }
}

/// Whether one listener is in the way of the other.
fn overlap(one: SocketAddr, other: SocketAddr) -> bool {
    let everywhere = one.ip().is_unspecified() || other.ip().is_unspecified();
    one.port() == other.port() && one.port() != 0 && (everywhere || one.ip() == other.ip())
}

fn name(key: &str, name: &str, problems: &mut Problems) {
    let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let well_formed = name.bytes().next().is_some_and(plain)
        && name.len() <= Catalog::NAME_BYTES_MAX
        && name
            .bytes()
            .all(|byte| plain(byte) || b"._-".contains(&byte));
    if !well_formed {
        problems.push(format!(
            "{key}: {name:?} is not a valid name: use 1 to 63 characters from a-z 0-9 . _ -, beginning with a letter or digit"
        ));
    }
}

fn id(key: &str, id: u32, problems: &mut Problems) {
    if id == 0 {
        problems.push(format!("{key}: ids start at 1"));
    }
}

fn unique(key: &str, is_new: bool, value: &str, problems: &mut Problems) {
    if !is_new {
        problems.push(format!("{key}: {value:?} is used twice: it must be unique"));
    }
}

fn at_most(key: &str, count: usize, max: usize, problems: &mut Problems) {
    if count > max {
        problems.push(format!(
            "{key}: found {count}, but at most {max} are allowed"
        ));
    }
}

fn bounds(key: &str, value: u64, min: u64, max: u64, problems: &mut Problems) {
    if !(min..=max).contains(&value) {
        problems.push(format!(
            "{key}: {value} is out of range: use {min} to {max}"
        ));
    }
}
