//! Which function carries out which command.

use super::Outcome;
use super::domains::Manner;
use super::ownership::Entry;
use crate::answer::{Answer, Refusal};
use crate::command::{
    Cause, ClusterCommand, DomainCommand, NodeCommand, ReplicaCommand, ScheduleCommand,
    SnapshotCommand, VolumeCommand,
};
use crate::level::Level;
use crate::placement::Placement;
use crate::record::{Catalog, Origin, Owner};

impl Catalog {
    pub(super) fn on_cluster(
        &mut self,
        command: &ClusterCommand,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        match command {
            ClusterCommand::Form {
                level,
                cluster_name,
                cluster_id,
                domains,
                nodes,
            } => {
                let outcome = self.form(cluster_name, *cluster_id, domains, nodes, at_ms)?;
                if !matches!(outcome, Outcome::Unchanged(_)) {
                    self.level = Level::FIRST.max(*level);
                    // A cluster that rises to this level keeps rebuilds off.
                    self.upkeep.rebuild_after_seconds = (self.level >= Level::THIRD)
                        .then_some(crate::Upkeep::REBUILD_AFTER_SECONDS_DEFAULT);
                }
                Ok(outcome)
            }
            ClusterCommand::RaiseLevel { to, reports } => self.raise_level(*to, reports),
            ClusterCommand::ForceGeneration { id } => self.force_generation(*id),
            ClusterCommand::Conclude { answer } => Ok(Outcome::Changed(Answer::clone(answer))),
        }
    }

    pub(super) fn on_domain(
        &mut self,
        command: &DomainCommand,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        match command {
            DomainCommand::Deactivate {
                domain,
                answering,
                accepted_loss,
                name,
            } => {
                let name = name.as_deref();
                let manner = Manner::Operator { name };
                self.deactivate(*domain, answering, accepted_loss.as_ref(), manner, at_ms)
            }
            DomainCommand::FailOver { domain, answering } => {
                self.deactivate(*domain, answering, None, Manner::Policy, at_ms)
            }
            DomainCommand::Activate { domain, name } => {
                self.activate(*domain, name.as_deref(), at_ms)
            }
            DomainCommand::EndUpdate { update, end } => self.end_named_update(update, end, at_ms),
            DomainCommand::Deactivated { domain, proof } => self.deactivated(*domain, proof, at_ms),
            DomainCommand::Activated { domain } => self.activated(*domain, at_ms),
            DomainCommand::UpdateFailed { domain, reason } => {
                self.update_failed(*domain, reason, at_ms)
            }
            DomainCommand::NoteFailover { name, positions } => self.note_failover(name, positions),
        }
    }

    pub(super) fn on_node(
        &mut self,
        command: &NodeCommand,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        match command {
            NodeCommand::Add {
                node,
                record,
                is_diskless,
            } => self.add_node(*node, record, *is_diskless),
            NodeCommand::SetMachine { node, machine } => {
                self.set_machine(*node, machine.as_deref())
            }
            NodeCommand::Label { node, changes } => self.label_node(*node, changes),
            NodeCommand::Vacate { node } => Ok(self.vacate(*node)),
            NodeCommand::Started {
                node,
                incarnation,
                starts,
                boot,
            } => {
                self.check_version(*node, Level::FIRST)?;
                self.node_started(*node, *incarnation, *starts, *boot, at_ms)
            }
            NodeCommand::StartedWith {
                node,
                incarnation,
                starts,
                boot,
                terms,
            } => {
                self.check_version(*node, terms.newest)?;
                let outcome =
                    self.node_started(*node, *incarnation, *starts, Some(*boot), at_ms)?;
                if matches!(outcome, Outcome::Changed(_)) {
                    self.note_terms(*node, *terms);
                }
                Ok(outcome)
            }
            NodeCommand::Start(start) => self.start(start, at_ms),
            NodeCommand::WentOnWithout { node, silent } => self.went_on_without(*node, silent),
            NodeCommand::Agrees { node } => Ok(self.agrees(*node)),
            NodeCommand::Fence { node } => self.fence_node(*node, at_ms),
            NodeCommand::Remove { node } => self.remove_node(*node),
        }
    }

    pub(super) fn on_volume(
        &mut self,
        command: &VolumeCommand,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        // The volume may have been deleted since the command was made.
        if let VolumeCommand::Expand { volume, .. }
        | VolumeCommand::ChangePolicy { volume, .. }
        | VolumeCommand::Publish { volume, .. }
        | VolumeCommand::Share { volume, .. }
        | VolumeCommand::PublishFor { volume, .. }
        | VolumeCommand::TakeOver { volume, .. }
        | VolumeCommand::HandOver { volume, .. }
        | VolumeCommand::Attach { volume, .. }
        | VolumeCommand::Relocate { volume, .. }
        | VolumeCommand::Discard { volume, .. }
        | VolumeCommand::Limit { volume, .. }
        | VolumeCommand::Label { volume, .. } = command
            && self.is_deleted(*volume)
        {
            return Err(Refusal::UnknownVolume(*volume));
        }
        if let VolumeCommand::Expand { volume, .. }
        | VolumeCommand::Publish { volume, .. }
        | VolumeCommand::Share { volume, .. }
        | VolumeCommand::PublishFor { volume, .. }
        | VolumeCommand::TakeOver { volume, .. }
        | VolumeCommand::HandOver { volume, .. }
        | VolumeCommand::Attach { volume, .. } = command
        {
            self.check_not_standby(*volume)?;
            self.check_not_restoring(self.volume(*volume)?)?;
        }
        match command {
            VolumeCommand::Create {
                name,
                bytes,
                block_bytes,
                policy,
                replicas_per_domain,
            } => {
                let placement = Placement::new(*replicas_per_domain, None);
                self.create_volume(name, *bytes, *block_bytes, policy, &placement, at_ms)
            }
            VolumeCommand::CreatePlaced {
                name,
                bytes,
                block_bytes,
                policy,
                placement,
            } => self.create_volume(name, *bytes, *block_bytes, policy, placement, at_ms),
            VolumeCommand::Expand { volume, bytes } => self.expand_volume(*volume, *bytes),
            VolumeCommand::ChangePolicy {
                volume,
                on_peer_loss,
                durability,
                preferred_domain,
            } => self.change_settings(*volume, |it| {
                it.change_policy(*volume, *on_peer_loss, *durability, *preferred_domain)
            }),
            VolumeCommand::Publish {
                volume,
                node,
                read_only,
            } => self.publish(*volume, (*node, &Owner::Machine(*node)), *read_only, at_ms),
            VolumeCommand::Unpublish { volume, node, idle } => {
                self.unpublish(*volume, *node, *idle)
            }
            VolumeCommand::Share {
                volume,
                node,
                read_only,
            } => self.share(*volume, (*node, &Owner::Machine(*node)), *read_only, at_ms),
            VolumeCommand::PublishFor {
                owner: Owner::Kubernetes(id),
                ..
            } if id.len() > Owner::ID_BYTES_MAX => {
                Err(Refusal::Invalid("the owner's id is too long".to_owned()))
            }
            VolumeCommand::PublishFor {
                volume,
                node,
                shared,
                read_only,
                owner,
            } => match shared {
                true => self.share(*volume, (*node, owner), *read_only, at_ms),
                false => self.publish(*volume, (*node, owner), *read_only, at_ms),
            },
            VolumeCommand::Attach {
                volume,
                node,
                shared,
                read_only,
                replaces,
            } => {
                let new = self.new_attachment(*shared, *read_only, at_ms);
                self.attach(*volume, (*node, Entry::Attach), new, replaces)
            }
            VolumeCommand::TakeOver {
                volume,
                node,
                shared,
                read_only,
                keeps,
            } => {
                let new = self.new_attachment(*shared, *read_only, at_ms);
                self.take_over(*volume, *node, new, *keeps)
            }
            VolumeCommand::HandOver {
                volume,
                node,
                shared,
                read_only,
            } => {
                let new = self.new_attachment(*shared, *read_only, at_ms);
                self.hand_over(*volume, *node, new)
            }
            VolumeCommand::ConfirmHandOver { volume, attachment } => {
                self.confirm_hand_over(*volume, *attachment)
            }
            VolumeCommand::Detach { volume, attachment } => self.detach(*volume, *attachment),
            VolumeCommand::Relocate { volume, to } => self.choose_primary(*volume, *to, at_ms),
            VolumeCommand::Return { volume, epoch, to } => {
                self.return_primary(*volume, *epoch, *to, at_ms)
            }
            VolumeCommand::EndRelocation { volume, to } => self.end_relocation(*volume, *to),
            VolumeCommand::Mend { volume, from } => self.mend_volume(*volume, *from),
            VolumeCommand::Delete { volume, idle } => self.delete_volume(*volume, *idle, at_ms),
            VolumeCommand::Discard {
                volume,
                idle,
                keep_ms,
            } => self.discard_volume(*volume, *idle, *keep_ms, at_ms),
            VolumeCommand::Undelete { volume, name } => self.undelete_volume(*volume, name),
            VolumeCommand::Purge { volumes } => Ok(self.purge_volumes(volumes)),
            VolumeCommand::Limit {
                volume,
                iops,
                bytes_per_second,
                burst_seconds,
            } => self.change_settings(*volume, |it| {
                it.limit_volume(*volume, *iops, *bytes_per_second, *burst_seconds)
            }),
            VolumeCommand::Label { volume, changes } => {
                self.change_settings(*volume, |it| it.label_volume(*volume, changes))
            }
        }
    }

    pub(super) fn on_snapshot(
        &mut self,
        command: &SnapshotCommand,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        let at_ms = cause.at_ms;
        if let SnapshotCommand::NoteCut {
            volume,
            primary,
            epoch,
            ..
        }
        | SnapshotCommand::NoteHeld {
            volume,
            primary,
            epoch,
            ..
        }
        | SnapshotCommand::Void {
            volume,
            primary,
            epoch,
            ..
        }
        | SnapshotCommand::EndRestore {
            volume,
            primary,
            epoch,
            ..
        } = command
        {
            self.led_by(*volume, *epoch, *primary)?;
        }
        match command {
            SnapshotCommand::Take { name, volumes } => self.take_snapshot(name, volumes, at_ms),
            SnapshotCommand::Delete { name } => self.delete_snapshot(name, false),
            SnapshotCommand::DeleteHeld { name } => self.delete_snapshot(name, true),
            SnapshotCommand::Hold { snapshot, tag } => self.hold(*snapshot, tag, cause, None),
            SnapshotCommand::Release { snapshot, tag } => Ok(self.release_hold(*snapshot, tag)),
            SnapshotCommand::Clone {
                name,
                snapshot,
                volume,
                bytes,
                policy,
            } => {
                let origin = Origin {
                    volume: *volume,
                    snapshot: *snapshot,
                };
                self.clone_volume(name, origin, *bytes, policy.as_ref(), at_ms)
            }
            SnapshotCommand::Restore {
                volume,
                snapshot,
                before,
                force,
            } => {
                self.check_not_standby(*volume)?;
                self.restore_volumes(&[*volume].into(), *snapshot, before, *force, at_ms)
            }
            SnapshotCommand::RestoreGroup {
                volumes,
                snapshot,
                before,
                force,
            } => {
                (volumes.iter()).try_for_each(|it| self.check_not_standby(*it))?;
                self.restore_volumes(volumes, *snapshot, before, *force, at_ms)
            }
            SnapshotCommand::AcceptHalfRestore { volume } => self.accept_half_restore(*volume),
            SnapshotCommand::NoteCut {
                snapshot,
                volume,
                cut,
                ..
            } => self.note_cut(*snapshot, *volume, *cut),
            SnapshotCommand::NoteHeld {
                snapshot, volume, ..
            } => self.note_held(*snapshot, *volume),
            SnapshotCommand::Void {
                snapshot, volume, ..
            } => self.void_snapshot(*snapshot, *volume),
            SnapshotCommand::EndRestore {
                volume,
                to,
                since_ms,
                failure,
                ..
            } => self.end_restore(*volume, (*to, *since_ms), failure.as_deref()),
            SnapshotCommand::Fail { snapshot, why } => Ok(self.fail_snapshot(*snapshot, why)),
        }
    }

    pub(super) fn on_schedule(
        &mut self,
        command: &ScheduleCommand,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        match command {
            ScheduleCommand::Create {
                name,
                plan,
                replaces,
                space_bytes_max,
                bytes_per_second_max,
            } => self.create_schedule(
                name,
                (plan, *space_bytes_max, *bytes_per_second_max),
                *replaces,
                at_ms,
            ),
            ScheduleCommand::Delete { name } => self.delete_schedule(name),
            ScheduleCommand::Suspend { name, is_suspended } => {
                self.suspend_schedule(name, *is_suspended)
            }
            ScheduleCommand::Settle {
                name,
                from_ms,
                to_ms,
                missed,
                run,
            } => Ok(self.settle_schedule(name, (*from_ms, *to_ms), *missed, run.as_deref())),
            ScheduleCommand::Prune {
                name,
                plan,
                snapshots,
            } => Ok(self.prune_schedule(name, plan, snapshots)),
        }
    }

    pub(super) fn on_replica(
        &mut self,
        command: &ReplicaCommand,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        match command {
            ReplicaCommand::Add { volume, node } => self.add_replica(*volume, *node, None, at_ms),
            ReplicaCommand::Replace { volume, old, new } => {
                self.replace_replica(*volume, *old, *new, at_ms)
            }
            ReplicaCommand::Promote {
                volume,
                expected,
                candidate,
            } => self.promote(*volume, *expected, *candidate, at_ms),
            ReplicaCommand::Opened {
                volume,
                epoch,
                primary,
            } => self.opened(*volume, *epoch, *primary),
            ReplicaCommand::Shrink {
                volume,
                epoch,
                primary,
                leaving,
                committed,
            } => match *committed {
                Some(at) => self.shrink_at((*volume, *epoch, *primary), leaving, at, at_ms),
                None => self.shrink(*volume, *epoch, *primary, leaving, at_ms),
            },
            ReplicaCommand::BeginCopy {
                volume,
                epoch,
                primary,
                joining,
            } => self.begin_copy(*volume, *epoch, *primary, *joining),
            ReplicaCommand::Grow {
                volume,
                epoch,
                primary,
                joining,
            } => self.grow(*volume, *epoch, *primary, *joining, at_ms),
            ReplicaCommand::Renew {
                volume,
                epoch,
                primary,
            } => self.renew(*volume, *epoch, *primary),
            ReplicaCommand::CaughtUp {
                volume,
                epoch,
                primary,
                replicas,
            } => self.caught_up(*volume, *epoch, *primary, replicas),
            ReplicaCommand::Release {
                volume,
                epoch,
                primary,
                committed,
            } => match *committed {
                Some(at) => self.release_at((*volume, *epoch, *primary), at),
                None => self.release(*volume, *epoch, *primary),
            },
            ReplicaCommand::NoteMarks { replica, sightings } => {
                self.note_marks(*replica, sightings, at_ms)
            }
            ReplicaCommand::NoteOverwritten {
                volume,
                node,
                writes,
                acknowledged_writes,
                bytes,
            } => self.note_overwritten(*volume, *node, *writes, *acknowledged_writes, *bytes),
            ReplicaCommand::Name { volume, replica } => self.name_replica(*volume, *replica, at_ms),
            ReplicaCommand::AcceptLoss {
                volume,
                replica,
                epoch,
            } => self.accept_loss(*volume, *replica, *epoch, at_ms),
            ReplicaCommand::Adopt {
                volume,
                replica,
                found,
            } => self.adopt(*volume, *replica, found, at_ms),
            ReplicaCommand::Remove {
                volume,
                node,
                answering,
            } => self.remove_replica(*volume, *node, answering, at_ms),
        }
    }
}
