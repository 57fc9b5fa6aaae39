//! What this cluster tells a peer, and what it does with the peer's answer. A peer is not trusted: all that it says is bounded, and it can
//! delete only its own copies, after the minimum retention.

use crate::answer::{Answer, Refusal};
use crate::apply::{Outcome, cut};
use crate::command::Cause;
use crate::level::Level;
use crate::record::{
    Announcement, Catalog, Direction, Far, Lineage, PeerDetails, PeerRecord, ProtectionOptions,
    ProtectionRecord, ProtectionState, Relation, Role, Standing,
};
use isthmus_mutation::Mutation;

/// A higher number of a point would leave too few for later ones.
const NUMBER_MAX: u64 = 1 << 52;

impl Catalog {
    /// What this cluster tells the peer, without its rate limit and the progress of its transfers.
    #[must_use]
    pub fn announcement(&self, peer: &PeerRecord) -> Announcement {
        let shared = self.far.shared_with(peer.pairing.cluster_id);
        let ended =
            (peer.ended.iter()).map(|id| (*id, "the protection was deleted there".to_owned()));
        Announcement {
            generation: self.lineage.clone(),
            heard_generation: peer.generation.clone(),
            bytes_per_second_max: None,
            protections: shared
                .map(|(name, it)| (name.clone(), self.protection_state(it)))
                .collect(),
            refused: peer.refused.clone().into_iter().chain(ended).collect(),
        }
    }

    /// The details that go with the announcement; none below level 4.
    #[must_use]
    pub fn details_for(&self, peer: &PeerRecord) -> Option<PeerDetails> {
        let shared = self.far.shared_with(peer.pairing.cluster_id);
        (self.level >= Level::FOURTH).then(|| PeerDetails {
            installation: self.domains.values().next().map_or(0, |it| it.created_ms),
            options: shared
                .map(|(name, it)| (name.clone(), it.details.options))
                .collect(),
            discarded: peer.discarded.clone(),
            taken_over: peer.taken_over.clone(),
            proofs: (self.far.shared_with(peer.pairing.cluster_id))
                .map(|(name, it)| (name.clone(), self.proofs_for_peer(name, it)))
                .filter(|(_, proofs)| !proofs.is_empty())
                .collect(),
        })
    }

    fn protection_state(&self, record: &ProtectionRecord) -> ProtectionState {
        // A source's point with a bad block can still be sent if that block has not changed.
        let newest = match record.standing.role.has_copies() {
            true => self.usable_points(record).next_back(),
            false => self.present_points(record).next_back(),
        };
        let is_unaware =
            record.details.options.is_suspended && record.details.peer_options.is_none();
        ProtectionState {
            id: record.id,
            plan: record.plan.clone(),
            standing: record.standing.clone(),
            is_doubted: record.is_doubted,
            is_demoted: record.is_demoted,
            newest: newest.map(|it| it.id),
            newest_received: self
                .present_points(record)
                .rfind(|it| it.received_ms.is_some())
                .map(|it| it.id),
            receiving: record.transfer.map(|it| it.point),
            progress: None,
            last_transfer: record.last_transfer,
            request: record.request,
            answer: record.answer.clone(),
            problem: is_unaware
                .then(|| "it is suspended".to_owned())
                .or_else(|| self.transfer_problem(record)),
        }
    }

    pub(super) fn hear(
        &mut self,
        peer_name: &str,
        cluster_id: u64,
        (said, details): (&Announcement, Option<&PeerDetails>),
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        said.check()?;
        let peer = self.paired_mut(peer_name, cluster_id)?;
        if peer
            .generation
            .as_ref()
            .is_some_and(|it| it.descends_from(&said.generation))
        {
            return Err(Refusal::Conflict(
                "it has answered from an earlier generation of its cluster".to_owned(),
            ));
        }
        (peer.generation, peer.announced_limit, peer.unreachable) = (
            Some(said.generation.clone()),
            said.bytes_per_second_max,
            None,
        );
        // An earlier version does not name its installation, but a new one has to pair again.
        let pairing = peer
            .pairing
            .admits
            .0
            .first_chunk()
            .copied()
            .map_or(0, u64::from_le_bytes);
        let installation = details.map_or(pairing, |it| it.installation);
        peer.refused.clear();
        peer.ended
            .retain(|id| said.protections.values().any(|it| it.id == *id));
        peer.discarded = &peer.discarded & &peer.ended;
        peer.taken_over = &peer.taken_over & &peer.ended;
        let ended = peer.ended.clone();
        // First, because a new protection may need the copies' names.
        let mut news = match details {
            Some(details) => self.discard_copies(cluster_id, details, cause.at_ms)?,
            None => Vec::new(),
        };
        for (name, state) in &said.protections {
            let is_known = (self.far.shared_with(cluster_id)).any(|(_, it)| it.id == state.id);
            if is_known || ended.contains(&state.id) || !state.standing.role.sends() {
                continue;
            }
            match self.accept_protection(name, (cluster_id, installation), state, cause.at_ms) {
                Ok(again) => news.push(format!(
                    "receives protection {name} from peer {peer_name}{again}"
                )),
                Err(refusal) => {
                    _ = (self.paired_mut(peer_name, cluster_id)?.refused)
                        .insert(state.id, cut(&refusal.to_string()))
                }
            }
        }
        let knows_generation = said.heard_generation.as_ref() == Some(&self.lineage);
        for (name, id) in Vec::from_iter(
            self.far
                .shared_with(cluster_id)
                .map(|(name, it)| (name.clone(), it.id)),
        ) {
            let state = said.protections.get(&name).filter(|it| it.id == id);
            if state.is_none() && details.is_some_and(|it| it.taken_over.contains(&id)) {
                news.extend(self.hear_of_takeover(&name, cause.at_ms)?);
            }
            let has_details = self.level >= Level::FOURTH;
            self.edit_protection(&name, |it| {
                if has_details {
                    it.hear_details(
                        state.map(|_| installation),
                        state.and(details).and_then(|it| it.options.get(&name)),
                    );
                }
                if state.is_none() || it.heard.is_none() {
                    it.refusal = said.refused.get(&id).cloned();
                }
                it.heard = state.cloned();
            });
            if has_details {
                self.hear_proofs(
                    &name,
                    state.and(details).and_then(|it| it.proofs.get(&name)),
                );
            }
            if let Some(state) = state {
                news.extend(self.hear_protection(&name, state, knows_generation, cause.at_ms)?);
            }
        }
        Ok(match news.is_empty() {
            true => Outcome::done(true),
            false => Outcome::Audited(Answer::Done, news.join("; ")),
        })
    }

    /// The peer has failed over and then deleted the protection, so it announces no standing any more. Its failover is the later one
    /// only if it was this end's receiver before.
    fn hear_of_takeover(&mut self, name: &str, at_ms: u64) -> Result<Option<String>, Refusal> {
        let record = self.protection(name)?;
        let (ours, theirs) = (&record.standing, record.heard.as_ref());
        let has_followed = theirs.is_some_and(|it| {
            !it.standing.role.sends()
                && it.standing.direction.relation(&ours.direction) == Relation::Same
        });
        if !(ours.role.sends() && has_followed) {
            return Ok(None);
        }
        let standing = Standing {
            role: Role::Superseded,
            direction: ours.direction.clone(),
        };
        self.set_standing(name, standing, at_ms);
        Ok(Some(format!(
            "the peer has failed protection {name} over, and deleted it; its volumes take no clients here"
        )))
    }

    /// Makes this end the receiver of a protection that the peer offers. Returns the end of the text for the audit trail.
    fn accept_protection(
        &mut self,
        name: &str,
        (peer, installation): (u64, u64),
        state: &ProtectionState,
        at_ms: u64,
    ) -> Result<&'static str, Refusal> {
        let standing = Standing {
            role: Role::Receiver,
            direction: state.standing.direction.clone(),
        };
        let old = self
            .far
            .protections
            .get(name)
            .filter(|it| it.peer == peer && !it.members.is_empty());
        if old
            .and_then(|it| it.details.peer_installation)
            .is_some_and(|it| it != installation)
        {
            return Err(Refusal::Conflict(format!(
                "protection {name} has data from an earlier installation of the source. To bring that data back, delete the new protection and its volumes at the source, and fail over at the receiver. To give it up, delete the old protection and its volumes at the receiver"
            )));
        }
        if !self.may_continue(name, peer) {
            return self
                .add_protection(name, (state.id, peer), &state.plan, standing, at_ms)
                .map(|()| "");
        }
        self.edit_protection(name, |it| {
            (it.id, it.standing, it.heard, it.request) = (state.id, standing, None, None);
        });
        Ok(" again")
    }

    /// Whether this end only has the copies of a protection that the peer has deleted. A new one of that name then updates them.
    fn may_continue(&self, name: &str, peer: u64) -> bool {
        self.far.protections.get(name).is_some_and(|it| {
            it.peer == peer
                && it.standing.role == Role::Receiver
                && it.heard.is_none()
                && !(it.is_doubted || it.has_own_writes || it.transfer.is_some())
        })
    }

    /// Whether this end was demoted, and the peer has failed over with its last point. It then has no writes to set aside, and follows.
    fn has_sent_all(&self, record: &ProtectionRecord, theirs: &ProtectionState) -> bool {
        let Role::Relocating { last, .. } = record.standing.role else {
            return false;
        };
        record.is_demoted
            && theirs.standing.role.sends()
            && record
                .standing
                .direction
                .relation(&theirs.standing.direction)
                == Relation::Behind
            && (theirs.newest_received)
                .is_some_and(|it| it.number >= last && self.point(record, it).is_some())
    }

    /// Returns the text for the audit trail.
    fn hear_protection(
        &mut self,
        name: &str,
        theirs: &ProtectionState,
        knows_generation: bool,
        at_ms: u64,
    ) -> Result<Option<String>, Refusal> {
        let record = self.protection(name)?.clone();
        let is_idle = record.transfer.is_none() && record.restore.is_none();
        let here = self
            .points(&record)
            .next_back()
            .filter(|it| is_idle && it.received_ms.is_some() && record.flaw(*it).is_none())
            .filter(|it| !self.may_lag_behind(&record, *it));
        let may_hand_over = !theirs.is_doubted && (!record.is_demoted || theirs.request.is_some());
        let there = (theirs.newest)
            .filter(|it| may_hand_over && self.point(&record, *it).is_some())
            // A change of settings during the relocation has made another point due.
            .filter(|it| it.number >= record.wanted_number || Mutation::HandOverEarly.is_on());
        let mut standing = record.standing.after_hearing(
            &theirs.standing,
            [here.map(|it| it.id.number), there.map(|it| it.number)],
        );
        if standing.role == Role::Superseded && self.has_sent_all(&record, theirs) {
            standing = Standing {
                role: Role::Receiver,
                direction: theirs.standing.direction.clone(),
            };
        }
        let is_agreed = standing.direction.relation(&theirs.standing.direction) == Relation::Same;
        let follows = is_agreed && standing.role == Role::Receiver && theirs.standing.role.sends();
        let leads = is_agreed
            && standing.role == Role::Source
            && matches!(
                theirs.standing.role,
                Role::Receiver | Role::HandedOver { .. }
            );
        let mut news = (standing.role != record.standing.role).then(|| match standing.role {
            Role::Source => {
                format!("this cluster is now the source of protection {name}, by a relocation")
            }
            Role::HandedOver { .. } => format!("handed protection {name} over to its peer"),
            Role::Superseded => format!(
                "the peer has failed protection {name} over; its volumes take no clients here"
            ),
            _ => format!("this cluster is now the receiver of protection {name}"),
        });
        if let Some(transfer) = record
            .transfer
            .filter(|_| standing.role == Role::Superseded)
        {
            self.fail_intake(transfer.job, "the peer has gone on without this cluster");
        }
        self.edit_protection(name, |it| {
            it.last_number = it.last_number.max(
                theirs
                    .newest
                    .max(theirs.receiving)
                    .map_or(0, |it| it.number),
            );
            // The peer ignores earlier generations once it knows this one, so no late hand-over of theirs can take effect.
            it.is_doubted &= !(knows_generation && (follows || leads));
            if theirs.receiving.is_none() && it.read.first() == theirs.newest_received.as_ref() {
                // Only the base goes: a late answer of the peer may still name an older point.
                it.read.truncate(1);
            }
            if follows {
                it.plan = theirs.plan.clone();
            }
            if let Some((turn, refusal)) = &theirs.answer
                && it.request.take_if(|it| it.turn == *turn).is_some()
            {
                it.refusal = refusal
                    .as_ref()
                    .map(|why| cut(&format!("the source does not relocate: {why}")));
            }
        });
        self.set_standing(name, standing, at_ms);
        let is_unanswered = |turn| {
            record.answer.as_ref().is_none_or(|it| it.0 != turn)
                && !record.standing.direction.0.contains(&turn)
        };
        if let Some(request) = theirs.request.filter(|it| leads && is_unanswered(it.turn)) {
            let refusal = self
                .relocate_protection(name, request, at_ms)
                .err()
                .map(|it| cut(&it.to_string()));
            news = news.or(refusal
                .is_none()
                .then(|| format!("relocates protection {name}, as its peer has asked")));
            self.edit_protection(name, |it| it.answer = Some((request.turn, refusal)));
        }
        self.prune_points(name, at_ms);
        Ok(news)
    }
}

impl ProtectionRecord {
    /// `installation` is none if the peer lacks the protection. Keep rules that were set here stay until the source changes its own.
    fn hear_details(&mut self, installation: Option<u64>, options: Option<&ProtectionOptions>) {
        let details = &mut self.details;
        details.peer_installation = installation.or(details.peer_installation);
        let earlier =
            std::mem::replace(&mut details.peer_options, options.copied()).unwrap_or_default();
        if self.standing.role != Role::Receiver {
            // The peer's changes take effect once this end receives.
            details
                .peer_options
                .iter_mut()
                .for_each(|it| it.keep = earlier.keep);
        } else if let Some(options) = options
            && options.keep != earlier.keep
            && options.keep.total() <= ProtectionRecord::KEPT_MAX.into()
        {
            details.options.keep = options.keep;
        }
    }
}

impl Announcement {
    fn check(&self) -> Result<(), Refusal> {
        let is_short = |text: &String| text.len() <= Catalog::TEXT_BYTES_MAX;
        let is_valid = |(name, it): (&String, &ProtectionState)| {
            is_short(name)
                && it.plan.check().is_ok()
                && it
                    .newest
                    .max(it.receiving)
                    .is_none_or(|it| it.number <= NUMBER_MAX)
                && (1..=Direction::TURNS_MAX).contains(&it.standing.direction.0.len())
                && it
                    .problem
                    .iter()
                    .chain(it.answer.iter().flat_map(|it| &it.1))
                    .all(is_short)
        };
        let is_bounded = self.generation.0.len() <= Lineage::MAX
            && self.protections.len() <= Far::PROTECTIONS_MAX
            && self.protections.iter().all(is_valid)
            && self.refused.values().all(is_short);
        match is_bounded {
            true => Ok(()),
            false => Err(Refusal::Invalid(
                "its answer is beyond this version's limits: upgrade this cluster".to_owned(),
            )),
        }
    }
}
