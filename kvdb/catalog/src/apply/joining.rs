//! Join tokens, and the nodes that they add (decision 92).

use super::Outcome;
use crate::answer::{Answer, Refusal};
use crate::command::{JoinCommand, Joiner};
use crate::record::{
    Catalog, Credential, DomainRole, Fingerprint, JoinRights, Joining, RotationStep,
};
use isthmus_engine::NodeId;

impl Catalog {
    /// The node that this attempt has added, if that has not started yet.
    #[must_use]
    pub fn joined_by(&self, attempt: Fingerprint) -> Option<NodeId> {
        let (id, _) = self.joining.attempts.iter().find(|it| *it.1 == attempt)?;
        self.nodes.get(id)?.incarnation.is_none().then_some(*id)
    }

    pub(super) fn on_joining(
        &mut self,
        command: &JoinCommand,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let now_ms = at_ms.max(self.access.agreed_ms);
        match command {
            JoinCommand::Invite(token, credential, rights) => {
                self.invite_nodes(*token, credential, *rights, now_ms)
            }
            JoinCommand::Join(joiner) => self.join(joiner, now_ms),
        }
    }

    /// A full list of credentials drops its oldest dead one.
    pub(super) fn forget_dropped_tokens(&mut self) {
        let credentials = &self.access.credentials;
        (self.joining.tokens).retain(|id, _| credentials.contains_key(id));
    }

    pub(super) fn revoke_join_tokens(&mut self, now_ms: u64) {
        for id in self.joining.tokens.keys() {
            if let Some(credential) = self.access.credentials.get_mut(id) {
                credential.revoked_ms.get_or_insert(now_ms);
            }
        }
    }

    fn invite_nodes(
        &mut self,
        token: Fingerprint,
        credential: &Credential,
        rights: JoinRights,
        now_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let domain = self.domain(rights.domain)?;
        let (site, role) = match (domain.role, rights.is_diskless) {
            (DomainRole::Data, false) => (domain.name.clone(), "data"),
            (DomainRole::Data, true) => (domain.name.clone(), "diskless"),
            (DomainRole::Witness, false) => (domain.name.clone(), "witness"),
            (DomainRole::Witness, true) => return refuse("a witness site has no diskless nodes"),
        };
        let uses = match rights.uses_left {
            Some(uses) if (1..=Catalog::NODES_MAX).contains(&(uses as usize)) => uses.to_string(),
            None if rights.is_diskless => "any number of".to_owned(),
            _ => return refuse(format!("a join token has 1 to {} uses", Catalog::NODES_MAX)),
        };
        if credential.role.is_some() || !credential.volumes.is_empty() {
            return refuse("a join token has no other rights");
        }
        // A renewed token would otherwise leave two dead ones a day. Others stay while there is room, so that a refusal can name them.
        let is_full = self.joining.tokens.len() >= Joining::TOKENS_MAX;
        let dropped = Vec::from_iter(self.joining.tokens.keys().copied().filter(|id| {
            self.access.credentials.get(id).is_none_or(|it| {
                (is_full || it.holder == credential.holder) && !is_valid(it, now_ms)
            })
        }));
        if self.joining.tokens.len() - dropped.len() >= Joining::TOKENS_MAX {
            return refuse(format!(
                "a cluster has at most {} valid join tokens: revoke some first",
                Joining::TOKENS_MAX
            ));
        }
        self.access.admit(token, credential, now_ms)?;
        for id in &dropped {
            self.access.credentials.remove(id);
        }
        self.forget_dropped_tokens();
        self.joining.tokens.insert(token, rights);
        let holder = &credential.holder;
        let what =
            format!("created join token {token} ({holder}) for {uses} {role} nodes at {site}");
        Ok(Outcome::Audited(Answer::Done, what))
    }

    fn join(&mut self, joiner: &Joiner, now_ms: u64) -> Result<Outcome, Refusal> {
        let (token, name) = (joiner.token, &joiner.name);
        let is_usable =
            (self.access.credentials.get(&token)).is_some_and(|it| is_valid(it, now_ms));
        let Some(&rights) = self.joining.tokens.get(&token).filter(|_| is_usable) else {
            return refuse(format!(
                "join token {token} has expired or was revoked: {NEW_TOKEN}"
            ));
        };
        if (self.access.rotation.as_ref())
            .is_some_and(|it| !matches!(it.step, RotationStep::Done | RotationStep::Cancelled))
        {
            return refuse(format!(
                "the certificate authority is being rotated: wait for that to end, and {NEW_TOKEN}"
            ));
        }
        if self.joined_by(joiner.attempt) == Some(joiner.node) {
            let first = self.node_name(joiner.node);
            if first != *name {
                return refuse(format!(
                    "this machine has begun to join as {first}: repeat with --name {first}"
                ));
            }
            // This refuses another domain or role.
            return self.add_node(joiner.node, &joiner.entry(rights), rights.is_diskless);
        }
        if self.nodes.values().any(|it| it.name == *name) {
            return refuse(format!(
                "the cluster already has a node {name}, and a token never replaces one: if this is its machine, mount its data directory; if it is lost for good, evacuate it and run domain-ctl remove node {name}; otherwise choose another name"
            ));
        }
        if self.nodes.contains_key(&joiner.node) {
            return refuse(format!("node id {} is taken: try again", joiner.node));
        }
        if rights.uses_left == Some(0) {
            return refuse(format!("join token {token} is used up: {NEW_TOKEN}"));
        }
        Catalog::check_labels(&joiner.labels)?;
        self.add_node(joiner.node, &joiner.entry(rights), rights.is_diskless)?;
        self.node_mut(joiner.node)?.labels = joiner.labels.clone();
        let uses_left = rights.uses_left.map(|it| it - 1);
        let rights = JoinRights {
            uses_left,
            ..rights
        };
        self.joining.tokens.insert(token, rights);
        let nodes = &self.nodes;
        let is_waiting = |id: &NodeId| nodes.get(id).is_some_and(|it| it.incarnation.is_none());
        self.joining.attempts.retain(|id, _| is_waiting(id));
        self.joining.attempts.insert(joiner.node, joiner.attempt);
        let what = format!(
            "node {name}{} joined cluster domain {} at {}, with join token {token}",
            if rights.is_diskless {
                " (diskless)"
            } else {
                ""
            },
            self.domain(rights.domain)?.name,
            joiner.peer_address
        );
        Ok(Outcome::Audited(Answer::Done, what))
    }
}

const NEW_TOKEN: &str = "get a new token with domain-ctl create join-token";

fn is_valid(credential: &Credential, now_ms: u64) -> bool {
    credential.revoked_ms.is_none() && now_ms < credential.expires_ms
}

fn refuse(why: impl Into<String>) -> Result<Outcome, Refusal> {
    Err(Refusal::Invalid(why.into()))
}
