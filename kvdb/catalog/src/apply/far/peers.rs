//! Pairing, and a peer's settings.

use crate::answer::{Answer, Refusal};
use crate::apply::{Outcome, check_name, cut};
use crate::level::Level;
use crate::record::{
    Access, Catalog, Contact, Far, Fingerprint, Invitation, Pairing, PeerChange, PeerRecord,
};

impl Catalog {
    /// The peer with this name.
    ///
    /// # Errors
    /// If there is none.
    pub fn peer(&self, name: &str) -> Result<&PeerRecord, Refusal> {
        (self.far.peers.get(name)).ok_or_else(|| Refusal::UnknownPeer(cut(name)))
    }

    /// The unused peer token with this fingerprint, unless it has expired.
    #[must_use]
    pub fn invitation(&self, token: Fingerprint, now_ms: u64) -> Option<&Invitation> {
        (self.far.invitations.get(&token))
            .filter(|it| it.expires_ms > now_ms.max(self.access.agreed_ms))
    }

    /// Whether the cluster with this id may become the peer `name`, with these settings.
    ///
    /// # Errors
    /// Why not.
    pub fn check_pairing(
        &self,
        name: &str,
        cluster_id: u64,
        change: &PeerChange,
    ) -> Result<(), Refusal> {
        check_name("peer", name)?;
        change.check()?;
        let why = match (
            self.far.peer_with_id(cluster_id),
            self.far.peers.contains_key(name),
        ) {
            _ if cluster_id == self.cluster_id => {
                "a cluster can't be its own peer: create the token at the other cluster".to_owned()
            }
            (Some((known, _)), _) if known != name => {
                format!("that cluster is peer {known} already: use this name to pair again")
            }
            (None, true) => format!(
                "peer {name} is another cluster: choose another name, or run domain-ctl delete peer {name}"
            ),
            (None, false) if self.far.peers.len() >= Far::PEERS_MAX => {
                format!("a cluster has at most {} peers: delete one", Far::PEERS_MAX)
            }
            _ => return Ok(()),
        };
        Err(Refusal::Conflict(why))
    }

    pub(super) fn invite(
        &mut self,
        token: Fingerprint,
        invitation: &Invitation,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        invitation.change.check()?;
        (invitation.name.iter()).try_for_each(|it| check_name("peer", it))?;
        let valid = self.far.invitations.clone().into_iter();
        self.far.invitations = valid
            .filter(|(it, _)| self.invitation(*it, at_ms).is_some())
            .collect();
        if self.far.invitations.len() >= Far::PEERS_MAX {
            return Err(Refusal::Conflict(format!(
                "{} peer tokens are unused, which is the limit: each expires after an hour",
                Far::PEERS_MAX
            )));
        }
        self.far.invitations.insert(token, invitation.clone());
        Ok(Outcome::Audited(
            Answer::Done,
            format!("issued peer token {token}"),
        ))
    }

    pub(super) fn accept_peer(
        &mut self,
        own_name: &str,
        token: Fingerprint,
        pairing: &Pairing,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let invitation = self.invitation(token, at_ms).cloned();
        let invitation = invitation.ok_or_else(|| {
            Refusal::Conflict(
                "the peer token was used, or has expired: create a new one".to_owned(),
            )
        })?;
        // A token's holder says itself which cluster it is, so only an administrator can let it replace a peer.
        if let Some((known, _)) = self.far.peer_with_id(pairing.cluster_id)
            && invitation.name.as_deref() != Some(known)
        {
            return Err(Refusal::Conflict(format!(
                "it is paired with this cluster already: to pair again, run domain-ctl create peer-token --name {known} there"
            )));
        }
        let numbered = (2..).map(|it| format!("{own_name:.50}-{it}"));
        let mut names = std::iter::once(own_name.to_owned()).chain(numbered);
        let name = (invitation.name).or_else(|| names.find(|it| !self.far.peers.contains_key(it)));
        self.far.invitations.remove(&token);
        self.pair(
            &name.unwrap_or_default(),
            pairing,
            &invitation.change,
            at_ms,
        )
    }

    pub(super) fn pair(
        &mut self,
        name: &str,
        pairing: &Pairing,
        change: &PeerChange,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        self.check_pairing(name, pairing.cluster_id, change)?;
        pairing.contact.check()?;
        let mut record = self.far.peers.remove(name).unwrap_or_else(|| PeerRecord {
            pairing: pairing.clone(),
            created_ms: at_ms,
            volumes: vec!["*".to_owned()],
            retention_ms_min: 0,
            limits: Vec::new(),
            time_zone: "UTC".to_owned(),
            announced_limit: None,
            generation: None,
            unreachable: None,
            refused: [].into(),
            ended: [].into(),
            discarded: [].into(),
            taken_over: [].into(),
        });
        (record.pairing, record.generation, record.unreachable) = (pairing.clone(), None, None);
        record.change(change);
        // If its installation was never recorded, it can't be told from a new one any more.
        let shared = self
            .far
            .shared_with(pairing.cluster_id)
            .filter(|_| self.level >= Level::FOURTH);
        for name in Vec::from_iter(shared.map(|it| it.0.clone())) {
            self.edit_protection(&name, |it| {
                _ = it.details.peer_installation.get_or_insert(0)
            });
        }
        let what = format!(
            "paired with cluster {:016x} as peer {name}; {}",
            pairing.cluster_id,
            record.words()
        );
        self.far.peers.insert(name.to_owned(), record);
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn change_peer(
        &mut self,
        name: &str,
        change: &PeerChange,
    ) -> Result<Outcome, Refusal> {
        change.check()?;
        let mut record = self.peer(name)?.clone();
        record.change(change);
        let what = format!("changed peer {name}; {}", record.words());
        self.far.peers.insert(name.to_owned(), record);
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn delete_peer(&mut self, name: &str) -> Result<Outcome, Refusal> {
        let cluster_id = self.peer(name)?.pairing.cluster_id;
        let shared = self.far.shared_with(cluster_id);
        for transfer in Vec::from_iter(shared.filter_map(|(_, it)| it.transfer)) {
            self.fail_intake(transfer.job, "its peer was removed");
        }
        self.far.peers.remove(name);
        Ok(Outcome::Audited(
            Answer::Done,
            format!("removed peer {name}"),
        ))
    }

    pub(super) fn note_contact(
        &mut self,
        name: &str,
        cluster_id: u64,
        said: &Contact,
    ) -> Result<Outcome, Refusal> {
        said.check()?;
        let contact = &mut self.paired_mut(name, cluster_id)?.pairing.contact;
        let is_rotated = contact.authority != said.authority;
        contact.authority.clone_from(&said.authority);
        // The peer leaves out the nodes that it has not heard from since its start.
        if !contact.is_chosen
            && said
                .addresses
                .iter()
                .any(|it| !contact.addresses.contains(it))
        {
            contact.addresses.retain(|it| !said.addresses.contains(it));
            contact.addresses.splice(..0, said.addresses.clone());
            contact.addresses.truncate(Far::LIST_MAX);
        }
        Ok(match is_rotated {
            true => Outcome::Audited(
                Answer::Done,
                format!("peer {name} has changed its certificate authority"),
            ),
            false => Outcome::done(true),
        })
    }

    pub(super) fn note_unreachable(
        &mut self,
        name: &str,
        since_ms: u64,
        why: &str,
    ) -> Result<Outcome, Refusal> {
        let peer = self.paired_mut(name, self.peer(name)?.pairing.cluster_id)?;
        let since_ms = peer.unreachable.as_ref().map_or(since_ms, |it| it.0);
        peer.unreachable = Some((since_ms, cut(why)));
        Ok(Outcome::done(true))
    }

    /// The peer, unless its name has gone to another cluster.
    pub(super) fn paired_mut(
        &mut self,
        name: &str,
        cluster_id: u64,
    ) -> Result<&mut PeerRecord, Refusal> {
        let found = self
            .far
            .peers
            .get_mut(name)
            .filter(|it| it.pairing.cluster_id == cluster_id);
        found.ok_or_else(|| Refusal::UnknownPeer(cut(name)))
    }
}

impl PeerRecord {
    fn change(&mut self, change: &PeerChange) {
        let change = change.clone();
        self.volumes = change.volumes.unwrap_or_else(|| self.volumes.clone());
        self.retention_ms_min = change.retention_ms_min.unwrap_or(self.retention_ms_min);
        self.limits = change.limits.unwrap_or_else(|| self.limits.clone());
        self.time_zone = change.time_zone.unwrap_or_else(|| self.time_zone.clone());
        if let Some(addresses) = change.addresses {
            let contact = &mut self.pairing.contact;
            contact.is_chosen = !addresses.is_empty();
            if contact.is_chosen {
                contact.addresses = addresses;
            }
        }
    }

    fn words(&self) -> String {
        format!(
            "its points stay for at least {} s, and it may create the volumes [{}]",
            self.retention_ms_min / 1000,
            self.volumes.join(", ")
        )
    }
}

impl PeerChange {
    fn check(&self) -> Result<(), Refusal> {
        let (volumes, limits) = (
            self.volumes.as_deref().unwrap_or_default(),
            self.limits.as_deref().unwrap_or_default(),
        );
        if volumes.len().max(limits.len()) > Far::LIST_MAX {
            return Err(Refusal::Invalid(format!(
                "a peer has at most {} volume patterns and limits",
                Far::LIST_MAX
            )));
        }
        for pattern in volumes.iter().filter(|it| *it != "*") {
            check_name("volume", pattern.strip_suffix('*').unwrap_or(pattern))?;
        }
        if (limits.iter().filter_map(|it| it.minutes))
            .any(|[from, to]| from == to || from.max(to) > 24 * 60)
        {
            return Err(Refusal::Invalid(
                "a limit applies between two different times from 00:00 to 24:00".to_owned(),
            ));
        }
        Contact::check_addresses(self.addresses.as_deref().unwrap_or_default())
    }
}

impl Contact {
    /// Refuses too many addresses, and all but `https://HOST:PORT`.
    ///
    /// # Errors
    /// How to write them.
    pub fn check_addresses(addresses: &[String]) -> Result<(), Refusal> {
        let is_host = |it: &str| {
            !it.is_empty()
                && it
                    .bytes()
                    .all(|it| it.is_ascii_alphanumeric() || b".-_:[]".contains(&it))
        };
        let is_valid = |it: &String| {
            it.len() <= Catalog::ADDRESS_BYTES_MAX
                && it.strip_prefix("https://").is_some_and(is_host)
        };
        match addresses.len() <= Far::LIST_MAX && addresses.iter().all(is_valid) {
            true => Ok(()),
            false => Err(Refusal::Invalid(format!(
                "a peer has at most {} addresses, each like https://HOST:PORT",
                Far::LIST_MAX
            ))),
        }
    }

    fn check(&self) -> Result<(), Refusal> {
        if !(1..=Access::AUTHORITY_BYTES_MAX).contains(&self.authority.len()) {
            return Err(Refusal::Invalid(
                "the peer's certificate authority is empty or too long".to_owned(),
            ));
        }
        Contact::check_addresses(&self.addresses)
    }
}
