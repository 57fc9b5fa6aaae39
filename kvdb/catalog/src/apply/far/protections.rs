//! A protection's life, and which volumes it keeps clients out of.

use crate::answer::{Answer, Refusal};
use crate::apply::{Outcome, check_name, cut};
use crate::level::Level;
use crate::record::{
    Catalog, Direction, Far, Keep, Membership, ProtectionDetails, ProtectionPlan, ProtectionRecord,
    Role, ScheduleAction, SchedulePlan, Standing, Subjects, VolumeRecord,
};
use isthmus_engine::VolumeId;
use std::collections::BTreeSet;

/// All plans that are shared with a peer travel in one request to its kvdb.
const NAMES_BYTES_MAX: usize = 96 << 10;

impl Catalog {
    /// The protection with this name.
    ///
    /// # Errors
    /// If there is none.
    pub fn protection(&self, name: &str) -> Result<&ProtectionRecord, Refusal> {
        (self.far.protections.get(name)).ok_or_else(|| Refusal::UnknownProtection(cut(name)))
    }

    /// The protection that the volume belongs to, and its name.
    #[must_use]
    pub fn protection_of(&self, id: VolumeId) -> Option<(&str, &ProtectionRecord)> {
        let found = (self.far.protections.iter()).find(|(_, it)| it.members.contains_key(&id));
        found.map(|(name, it)| (name.as_str(), it))
    }

    /// What a client or a command is told of a volume that its protection keeps closed.
    #[must_use]
    pub fn standby_refusal(&self, id: VolumeId) -> Option<String> {
        let volume = &self.volumes.get(&id).filter(|it| it.is_standby)?.name;
        let (name, record) = self.protection_of(id)?;
        let why = match record.standing.role {
            _ if record.members[&id] == Membership::Former => "is the far copy of a volume that has left its protection: to use it, take a snapshot and clone that".to_owned(),
            Role::Source => format!("waits for its peer to confirm that this cluster is still the source; if the peer is lost, run domain-ctl confirm protection {name}"),
            Role::Relocating { .. } | Role::HandedOver { .. } => "is being relocated to the peer: connect there".to_owned(),
            Role::Receiver => format!("is a far copy, and takes no clients: use domain-ctl drill --protection {name} to try it, or relocate or fail over"),
            Role::FailingOver { .. } => "is being failed over: connect again in a moment".to_owned(),
            Role::Superseded => "has been failed over to the peer: connect there".to_owned(),
        };
        Some(format!(
            "volume {volume} {why}; see domain-ctl describe protection {name}"
        ))
    }

    pub(in crate::apply) fn check_not_standby(&self, id: VolumeId) -> Result<(), Refusal> {
        self.standby_refusal(id)
            .map_or(Ok(()), |it| Err(Refusal::Conflict(it)))
    }

    /// A former or an unproven copy may be deleted, and so may a volume that is served here.
    pub(in crate::apply) fn check_not_a_copy(&self, id: VolumeId) -> Result<(), Refusal> {
        match self.protection_of(id).map(|(_, it)| it.members[&id]) {
            Some(Membership::Current) if !self.may_delete_copy(id) => self.check_not_standby(id),
            Some(_) | None => Ok(()),
        }
    }

    /// The volume was deleted.
    pub(in crate::apply) fn leave_protection(&mut self, id: VolumeId) {
        if self.may_delete_copy(id) {
            self.give_up_points(id);
        }
        if let Some(name) = self.protection_of(id).map(|it| it.0.to_owned()) {
            self.edit_protection(&name, |it| {
                it.details.source_settings.remove(&id);
                it.details.unsent.remove(&id);
                _ = (it.members.remove(&id), it.renamed.remove(&id))
            });
            self.volumes.edit(id, |it| it.is_standby = false);
        }
    }

    pub(super) fn create_protection(
        &mut self,
        name: &str,
        (id, peer): (u64, &str),
        plan: &ProtectionPlan,
        volumes: &BTreeSet<VolumeId>,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let standing = Standing {
            role: Role::Source,
            direction: Direction(vec![id]),
        };
        self.add_protection(
            name,
            (id, self.peer(peer)?.pairing.cluster_id),
            plan,
            standing,
            at_ms,
        )?;
        self.set_group(name, volumes)?;
        Ok(Outcome::Audited(
            Answer::Done,
            format!("created protection {name} to peer {peer}"),
        ))
    }

    pub(super) fn add_protection(
        &mut self,
        name: &str,
        (id, peer): (u64, u64),
        plan: &ProtectionPlan,
        standing: Standing,
        at_ms: u64,
    ) -> Result<(), Refusal> {
        check_name("protection", name)?;
        plan.check()?;
        if name.len() > Catalog::SCHEDULE_NAME_BYTES_MAX {
            return Err(Refusal::Invalid(format!(
                "a protection's name has at most {} characters",
                Catalog::SCHEDULE_NAME_BYTES_MAX
            )));
        }
        if self.far.protections.contains_key(name) {
            return Err(Refusal::Conflict(format!(
                "another protection is named {name}: delete one of the two, and choose another name"
            )));
        }
        if self.far.protections.len() >= Far::PROTECTIONS_MAX {
            return Err(Refusal::Conflict(format!(
                "a cluster has at most {} protections",
                Far::PROTECTIONS_MAX
            )));
        }
        self.check_names_fit(name, peer, plan)?;
        let record = ProtectionRecord {
            id,
            peer,
            plan: plan.clone(),
            chosen: standing.role.sends().then(|| plan.subjects.clone()),
            first_new_volume: VolumeId(self.next_volume),
            standing,
            role_since_ms: at_ms,
            is_doubted: false,
            is_demoted: false,
            has_own_writes: false,
            members: [].into(),
            points: Vec::new(),
            received: None,
            renamed: [].into(),
            cutting: None,
            last_number: 0,
            wanted_number: 0,
            read: Vec::new(),
            verified: None,
            transfer: None,
            seed_labels: [].into(),
            last_transfer: None,
            failures: (0, 0),
            restore: None,
            kept_snapshot: None,
            request: None,
            answer: None,
            heard: None,
            problem: None,
            refusal: None,
            details: ProtectionDetails::default(),
        };
        self.far.protections.insert(name.to_owned(), record);
        Ok(())
    }

    pub(super) fn change_protection(
        &mut self,
        name: &str,
        plan: &ProtectionPlan,
        chooses_volumes: bool,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let peer = self.serving_protection(name)?.peer;
        plan.check()?;
        self.check_names_fit(name, peer, plan)?;
        self.edit_protection(name, |it| {
            it.plan = plan.clone();
            if chooses_volumes {
                it.chosen = Some(plan.subjects.clone());
            }
        });
        self.prune_points(name, at_ms);
        Ok(Outcome::Audited(
            Answer::Done,
            format!("changed protection {name}"),
        ))
    }

    pub(super) fn suspend_protection(
        &mut self,
        name: &str,
        is_suspended: bool,
    ) -> Result<Outcome, Refusal> {
        let record = self.protection(name)?;
        if record.details.options.is_suspended == is_suspended {
            return match record.describe_suspension(name).filter(|_| !is_suspended) {
                Some(why) => Err(Refusal::Conflict(format!(
                    "protection {name} can't be resumed here, because {why}"
                ))),
                None => Ok(Outcome::done(false)),
            };
        }
        let mut roles = record
            .heard
            .iter()
            .map(|it| it.standing.role)
            .chain([record.standing.role]);
        if is_suspended
            && roles.any(|it| matches!(it, Role::Relocating { .. } | Role::HandedOver { .. }))
        {
            return Err(Refusal::Conflict(format!(
                "protection {name} can't be suspended during a relocation: wait, or run domain-ctl relocate protection {name} --cancel"
            )));
        }
        self.edit_protection(name, |it| it.details.options.is_suspended = is_suspended);
        let verb = if is_suspended { "suspended" } else { "resumed" };
        Ok(Outcome::Audited(
            Answer::Done,
            format!("{verb} protection {name}"),
        ))
    }

    fn check_names_fit(&self, name: &str, peer: u64, plan: &ProtectionPlan) -> Result<(), Refusal> {
        let bytes = |plan: &ProtectionPlan| match &plan.subjects {
            Subjects::Named(names) => names.iter().map(|it| it.len() + 1).sum(),
            Subjects::Selected(selector) => selector.len(),
        };
        let others = self.far.shared_with(peer).filter(|it| it.0 != name);
        match others.map(|it| bytes(&it.1.plan)).sum::<usize>() + bytes(plan) <= NAMES_BYTES_MAX {
            true => Ok(()),
            false => Err(Refusal::Invalid(format!(
                "the protections with one peer list at most {} KiB of volume names: choose volumes by a selector",
                NAMES_BYTES_MAX >> 10
            ))),
        }
    }

    pub(super) fn delete_protection(
        &mut self,
        name: &str,
        force: bool,
    ) -> Result<Outcome, Refusal> {
        let record = self.protection(name)?.clone();
        let is_shared = record.heard.is_some() && self.far.peer_with_id(record.peer).is_some();
        if !force && !record.serves() && is_shared {
            return Err(Refusal::Conflict(format!(
                "the volumes of protection {name} would take clients here, and maybe at the peer too: delete it at the source first; if that is done already, or the source is lost, use --force"
            )));
        }
        self.stop_cutting(name);
        if let Some(transfer) = record.transfer {
            self.fail_intake(transfer.job, "its protection was deleted");
        }
        for point in &record.points {
            self.set_point_hold(point.snapshot, None);
            if point.received_ms.is_none() {
                self.drop_point(point.snapshot);
            }
        }
        for id in record.members.keys() {
            self.volumes.edit(*id, |it| it.is_standby = false);
        }
        self.far.protections.remove(name);
        self.forget_proofs(&crate::DrillTarget::Protection(name.to_owned()));
        if let Some(peer) = self.far.peer_with_id(record.peer).map(|it| it.0.to_owned()) {
            let is_unaware = (record.heard.as_ref()).is_some_and(|it| it.standing.role.sends());
            let is_taken_over = self.level >= Level::FOURTH && record.serves() && is_unaware;
            let peer = self.paired_mut(&peer, record.peer)?;
            peer.ended.insert(record.id);
            peer.taken_over.extend(is_taken_over.then_some(record.id));
        }
        Ok(Outcome::Audited(
            Answer::Done,
            format!("deleted protection {name}"),
        ))
    }

    /// The protection, if this end is its source.
    pub(super) fn serving_protection(&self, name: &str) -> Result<&ProtectionRecord, Refusal> {
        let record = self.protection(name)?;
        match record.serves() {
            true => Ok(record),
            false => Err(Refusal::Conflict(format!(
                "this cluster is not the serving source of protection {name}: run this at the source, see domain-ctl describe protection {name}"
            ))),
        }
    }

    /// Makes these the source's volumes. Those that leave become ordinary volumes.
    pub(super) fn set_group(
        &mut self,
        name: &str,
        volumes: &BTreeSet<VolumeId>,
    ) -> Result<(), Refusal> {
        if volumes.len() > Catalog::GROUP_VOLUMES_MAX {
            return Err(Refusal::Invalid(format!(
                "a protection covers at most {} volumes, not {}",
                Catalog::GROUP_VOLUMES_MAX,
                volumes.len()
            )));
        }
        let current = BTreeSet::from_iter(self.protection(name)?.volumes(Membership::Current));
        for id in volumes - &current {
            self.check_not_receiving(id)?;
            let volume = &self.live_volume(id)?.name;
            if let Some((other, _)) = self.protection_of(id) {
                return Err(Refusal::Conflict(format!(
                    "volume {volume} belongs to protection {other}, and can't be in a second one"
                )));
            }
            self.edit_protection(name, |it| _ = it.members.insert(id, Membership::Current));
            let identity = self.identity(id).filter(|_| self.level >= Level::FOURTH);
            self.volumes.edit(id, |it| it.identity = identity);
        }
        for id in &current - volumes {
            self.leave_protection(id);
        }
        self.close_or_open(name);
        Ok(())
    }

    /// To be called after each change of the role, the doubt or the members.
    pub(super) fn close_or_open(&mut self, name: &str) {
        let Some(record) = self.far.protections.get(name).cloned() else {
            return;
        };
        for (id, membership) in &record.members {
            let is_standby = !record.serves() || *membership == Membership::Former;
            if self
                .volumes
                .get(id)
                .is_some_and(|it| it.is_standby != is_standby)
            {
                self.volumes.edit(*id, |volume| {
                    volume.is_standby = is_standby;
                    // A device that came back later would have cached what is no longer there.
                    volume.attachments.clear();
                    volume.published = None;
                });
            }
        }
    }

    pub(super) fn note_problem(&mut self, name: &str, why: &str) -> Result<Outcome, Refusal> {
        self.protection(name)?;
        self.edit_protection(name, |it| it.problem = Some(cut(why)));
        Ok(Outcome::done(true))
    }

    pub(super) fn edit_protection(
        &mut self,
        name: &str,
        change: impl FnOnce(&mut ProtectionRecord),
    ) {
        self.far.protections.get_mut(name).map(change);
    }
}

impl ProtectionRecord {
    /// Makes a point's volumes the current members, and all others former ones.
    pub(super) fn replace_members(
        &mut self,
        volumes: impl Iterator<Item = VolumeId>,
        has_details: bool,
    ) {
        for (id, membership) in &mut self.members {
            if has_details && self.has_own_writes && *membership == Membership::Current {
                self.details.unsent.insert(*id);
            }
            *membership = Membership::Former;
        }
        for id in volumes {
            self.members.insert(id, Membership::Current);
            self.details.unsent.remove(&id);
        }
    }

    pub(super) fn describe_suspension(&self, name: &str) -> Option<String> {
        let place = if self.details.options.is_suspended {
            "here"
        } else {
            "at the peer"
        };
        self.is_suspended()
            .then(|| format!("it is suspended: run domain-ctl resume protection {name} {place}"))
    }
}

impl VolumeRecord {
    /// Whether a restore or a protection keeps its clients out.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.is_standby || self.is_closed_by_restore()
    }
}

impl ProtectionPlan {
    pub(super) fn check(&self) -> Result<(), Refusal> {
        if ![self.keep, self.keep_remote]
            .iter()
            .all(|it| (1..=ProtectionRecord::KEPT_MAX).contains(it))
        {
            return Err(Refusal::Invalid(format!(
                "each end of a protection keeps 1 to {} points",
                ProtectionRecord::KEPT_MAX
            )));
        }
        let schedule = SchedulePlan {
            pace: self.pace.clone(),
            time_zone: self.time_zone.clone(),
            subjects: self.subjects.clone(),
            action: ScheduleAction::Snapshot(Keep {
                last: self.keep,
                ..Keep::default()
            }),
        };
        schedule.check()
    }
}
