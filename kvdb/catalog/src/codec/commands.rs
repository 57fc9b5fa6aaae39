//! The forms in which commands are stored and sent: a number, then the fields.
//!
//! A form's number is its place in the table, so new ones go last and none changes. A command is written in the first form that holds
//! it. So whatever the released version knows is written as it reads it, and the form tells the level that a command needs.

use crate::command::Command::{
    self, Access, Cluster, Domain, Far, Job, Node, Replica, Repository, Schedule, Snapshot, Volume,
};
use crate::command::{
    AccessCommand as A, ClusterCommand as C, DomainCommand as D, DueRun, JobCommand as J, MoveStep,
    Newest, NodeCommand as N, ReplicaCommand as R, ScheduleCommand as Sc, Sighting,
    SnapshotCommand as S, Start, UpdateEnd, UpkeepCommand as U, VolumeCommand as V,
};
use crate::level::{Level, NodeReport, NodeTerms};
use crate::record::{
    AttachmentId, BootId, Committed, Credential, Cut, DomainRecord, Durability, Fingerprint, JobId,
    JobStage, NodeEntry, OnPeerLoss, RotationStep, SchedulePlan, VolumePolicy,
};
use isthmus_engine::{DomainId, Epoch, Incarnation, NodeId, ReplicaId, SnapshotId, VolumeId};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};

impl Command {
    /// The first level at which the command is known.
    #[must_use]
    pub fn level(&self) -> Level {
        match self {
            // A released form, with a value that released versions can't decode.
            Schedule(Sc::Create { plan, .. } | Sc::Prune { plan, .. })
                if plan.drill().is_some() =>
            {
                Level::FOURTH
            }
            Schedule(
                Sc::Create {
                    plan,
                    bytes_per_second_max: None,
                    ..
                }
                | Sc::Prune { plan, .. },
            ) if plan.repository().is_some() => Level::THIRD,
            Job(
                J::Move {
                    step: MoveStep::Evict,
                    ..
                }
                | J::Received {
                    step: crate::IntakeStep::FinishFrom { .. },
                    ..
                }
                | J::Advance {
                    stage: JobStage::Reading,
                    ..
                },
            ) => Level::FOURTH,
            Command::Upkeep(command)
                if matches!(
                    **command,
                    U::Evict { .. }
                        | U::Repair { .. }
                        | U::AcknowledgeLosses(_)
                        | U::PermitStop { .. }
                        | U::ExtendStopPermit(..)
                        | U::ConfigureWithFailover { .. }
                ) =>
            {
                Level::FOURTH
            }
            Far(command) => command.level(),
            Repository(command) => command.level(),
            _ => Form::of(self.clone()).level(),
        }
    }
}

impl Serialize for Command {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        Form::of(self.clone()).serialize(to)
    }
}

impl<'de> Deserialize<'de> for Command {
    fn deserialize<From: Deserializer<'de>>(from: From) -> Result<Command, From::Error> {
        Form::deserialize(from).map(Form::command)
    }
}

/// Makes `Form` from a table. `= [command]` is read and written, so the two can't disagree; `=> command` is read only, and written by
/// the arms at the top. The compiler finds a command that has no form.
macro_rules! forms {
    (
        { $($arms:tt)* }
        $(level $level:literal {
            $($form:ident($($field:ident: $type:ty),*) $(= [$($both:tt)*])? $(=> $read:expr)?;)*
        })*
    ) => {
        #[derive(Serialize, Deserialize)]
        enum Form {
            $($($form($($type),*),)*)*
        }

        impl Form {
            fn of(command: Command) -> Form {
                forms!(@write command { $($arms)* } $($([$($($both)*)?] Form::$form($($field),*);)*)*)
            }

            fn command(self) -> Command {
                match self {
                    $($(Form::$form($($field),*) => $($($both)*)? $($read)?,)*)*
                }
            }

            fn level(&self) -> Level {
                match self {
                    $($(Form::$form(..))|* => Level($level),)*
                }
            }
        }
    };
    (@write $command:ident { $($arms:tt)* } $([$($pattern:pat)?] $form:expr;)*) => {
        match $command {
            $($arms)*
            $($($pattern => $form,)?)*
        }
    };
}

forms! {
    {
        Domain(D::Deactivate { domain, answering, name, accepted_loss: None })
            => deactivation(name, domain, answering, false),
        Domain(D::Deactivate { domain, answering, name, accepted_loss: Some(newest) }) if newest.is_empty()
            => deactivation(name, domain, answering, true),
    }
    level 1 {
        Found(cluster_name: String, cluster_id: u64, domains: Vec<(DomainId, DomainRecord)>, nodes: Vec<(NodeId, NodeEntry)>)
            = [Cluster(C::Form { cluster_name, cluster_id, domains, nodes, level: Level::FIRST })];
        NodeStarted(node: NodeId, incarnation: Incarnation, starts: u64)
            = [Node(N::Started { node, incarnation, starts, boot: None })];
        CreateVolume(name: String, bytes: u64, block_bytes: u32, policy: VolumePolicy)
            = [Volume(V::Create { name, bytes, block_bytes, policy, replicas_per_domain: 1 })];
        DeleteVolume(volume: VolumeId)
            = [Volume(V::Delete { volume, idle: None })];
        Promote(volume: VolumeId, expected: Epoch, candidate: ReplicaId)
            = [Replica(R::Promote { volume, expected, candidate })];
        Opened(volume: VolumeId, epoch: Epoch, primary: ReplicaId)
            = [Replica(R::Opened { volume, epoch, primary })];
        Shrink(volume: VolumeId, epoch: Epoch, primary: ReplicaId, leaving: BTreeSet<ReplicaId>)
            = [Replica(R::Shrink { volume, epoch, primary, leaving, committed: None })];
        BeginCopy(volume: VolumeId, epoch: Epoch, primary: ReplicaId, joining: ReplicaId)
            = [Replica(R::BeginCopy { volume, epoch, primary, joining })];
        Grow(volume: VolumeId, epoch: Epoch, primary: ReplicaId, joining: ReplicaId)
            = [Replica(R::Grow { volume, epoch, primary, joining })];
        Renew(volume: VolumeId, epoch: Epoch, primary: ReplicaId)
            = [Replica(R::Renew { volume, epoch, primary })];
        Release(volume: VolumeId, epoch: Epoch, primary: ReplicaId)
            = [Replica(R::Release { volume, epoch, primary, committed: None })];
        Deactivate(domain: DomainId, answering: BTreeSet<NodeId>, accept_data_loss: bool)
            => Domain(D::Deactivate { domain, answering, name: None, accepted_loss: accept_data_loss.then(Newest::new) });
        Deactivated(domain: DomainId, proof: String)
            = [Domain(D::Deactivated { domain, proof })];
        Activate(domain: DomainId)
            = [Domain(D::Activate { domain, name: None })];
        Activated(domain: DomainId)
            = [Domain(D::Activated { domain })];
        UpdateFailed(domain: DomainId, reason: String)
            = [Domain(D::UpdateFailed { domain, reason })];
        Nothing() = [Command::Nothing];
        NodeStartedIn(node: NodeId, incarnation: Incarnation, starts: u64, boot: BootId)
            = [Node(N::Started { node, incarnation, starts, boot: Some(boot) })];
        CaughtUp(volume: VolumeId, epoch: Epoch, primary: ReplicaId, replicas: BTreeSet<ReplicaId>)
            = [Replica(R::CaughtUp { volume, epoch, primary, replicas })];
        ExpandVolume(volume: VolumeId, bytes: u64)
            = [Volume(V::Expand { volume, bytes })];
        ChangePolicy(volume: VolumeId, on_peer_loss: Option<OnPeerLoss>, durability: Option<Durability>, preferred_domain: Option<Option<DomainId>>)
            = [Volume(V::ChangePolicy { volume, on_peer_loss, durability, preferred_domain })];
        Publish(volume: VolumeId, node: NodeId, read_only: bool)
            = [Volume(V::Publish { volume, node, read_only })];
        Unpublish(volume: VolumeId, node: NodeId, idle: bool)
            = [Volume(V::Unpublish { volume, node, idle })];
        Relocate(volume: VolumeId, to: NodeId)
            = [Volume(V::Relocate { volume, to })];
        EndRelocation(volume: VolumeId, to: NodeId)
            = [Volume(V::EndRelocation { volume, to })];
        FailOver(domain: DomainId, answering: BTreeSet<NodeId>)
            = [Domain(D::FailOver { domain, answering })];
        NoteFailover(name: String, positions: Vec<(VolumeId, u64)>)
            = [Domain(D::NoteFailover { name, positions })];
        ForceGeneration(id: u64)
            = [Cluster(C::ForceGeneration { id })];
        NameReplica(volume: VolumeId, replica: ReplicaId)
            = [Replica(R::Name { volume, replica })];
        AddDiskless(node: NodeId, record: Box<NodeEntry>)
            = [Node(N::Add { node, record, is_diskless: true })];
        CreateVolumeWith(name: String, bytes: u64, block_bytes: u32, policy: VolumePolicy, replicas_per_domain: u8)
            = [Volume(V::Create { name, bytes, block_bytes, policy, replicas_per_domain })];
        AddReplica(volume: VolumeId, node: NodeId)
            = [Replica(R::Add { volume, node })];
        RemoveReplica(volume: VolumeId, node: NodeId, answering: BTreeSet<NodeId>)
            = [Replica(R::Remove { volume, node, answering })];
        AddNode(node: NodeId, record: Box<NodeEntry>)
            = [Node(N::Add { node, record, is_diskless: false })];
        RemoveNode(node: NodeId)
            = [Node(N::Remove { node })];
        FenceNode(node: NodeId)
            = [Node(N::Fence { node })];
        ActivateAs(name: String, domain: DomainId)
            = [Domain(D::Activate { name: Some(name), domain })];
        DeactivateAs(name: String, domain: DomainId, answering: BTreeSet<NodeId>, accept_data_loss: bool)
            => Domain(D::Deactivate { domain, answering, name: Some(name), accepted_loss: accept_data_loss.then(Newest::new) });
        NoteOverwritten(volume: VolumeId, node: NodeId, writes: u64, acknowledged_writes: u64, bytes: Option<u64>)
            = [Replica(R::NoteOverwritten { volume, node, writes, acknowledged_writes, bytes })];
        DeactivateKeeping(name: Option<String>, domain: DomainId, answering: BTreeSet<NodeId>, newest: BTreeMap<VolumeId, NodeId>)
            = [Domain(D::Deactivate { domain, answering, name, accepted_loss: Some(newest) })];
        EndUpdate(update: String, end: UpdateEnd)
            = [Domain(D::EndUpdate { update, end })];
        DeleteIdleVolume(volume: VolumeId, epoch: Epoch)
            = [Volume(V::Delete { volume, idle: Some(epoch) })];
    }
    level 2 {
        RaiseLevel(to: Level, reports: BTreeMap<NodeId, NodeReport>)
            = [Cluster(C::RaiseLevel { to, reports })];
        NodeStartedWith(node: NodeId, incarnation: Incarnation, starts: u64, boot: BootId, terms: NodeTerms)
            = [Node(N::StartedWith { node, incarnation, starts, boot, terms })];
        FoundAt(level: Level, cluster_name: String, cluster_id: u64, domains: Vec<(DomainId, DomainRecord)>, nodes: Vec<(NodeId, NodeEntry)>)
            = [Cluster(C::Form { level, cluster_name, cluster_id, domains, nodes })];
        Start(start: Box<Start>) = [Node(N::Start(start))];
        ShrinkAt(volume: VolumeId, epoch: Epoch, primary: ReplicaId, leaving: BTreeSet<ReplicaId>, committed: Committed)
            = [Replica(R::Shrink { volume, epoch, primary, leaving, committed: Some(committed) })];
        ReleaseAt(volume: VolumeId, epoch: Epoch, primary: ReplicaId, committed: Committed)
            = [Replica(R::Release { volume, epoch, primary, committed: Some(committed) })];
        NoteMarks(replica: ReplicaId, sightings: Vec<(VolumeId, Epoch, Sighting)>)
            = [Replica(R::NoteMarks { replica, sightings })];
        WentOnWithout(node: NodeId, silent: BTreeSet<NodeId>)
            = [Node(N::WentOnWithout { node, silent })];
        Agrees(node: NodeId)
            = [Node(N::Agrees { node })];
        MendVolume(volume: VolumeId, from: NodeId)
            = [Volume(V::Mend { volume, from })];
        Admit(fingerprint: Fingerprint, credential: Box<Credential>)
            = [Access(A::Admit { fingerprint, credential })];
        Revoke(holder: String, only: Option<Fingerprint>)
            = [Access(A::Revoke { holder, only })];
        NoteDenial(what: String)
            = [Access(A::NoteDenial { what })];
        BeginRotation(authority: String)
            = [Access(A::BeginRotation { authority })];
        AdvanceRotation(number: u32, to: RotationStep)
            = [Access(A::AdvanceRotation { number, to })];
        AgreeOnTime(at_ms: u64)
            = [Access(A::AgreeOnTime { at_ms })];
        Attach(volume: VolumeId, node: NodeId, shared: bool, read_only: bool, replaces: BTreeSet<AttachmentId>)
            = [Volume(V::Attach { volume, node, shared, read_only, replaces })];
        Detach(volume: VolumeId, attachment: AttachmentId)
            = [Volume(V::Detach { volume, attachment })];
        ReplaceReplica(volume: VolumeId, old: NodeId, new: NodeId)
            = [Replica(R::Replace { volume, old, new })];
        DiscardVolume(volume: VolumeId, idle: Option<Epoch>, keep_ms: u64)
            = [Volume(V::Discard { volume, idle, keep_ms })];
        UndeleteVolume(volume: VolumeId, name: String)
            = [Volume(V::Undelete { volume, name })];
        PurgeVolumes(volumes: BTreeSet<VolumeId>)
            = [Volume(V::Purge { volumes })];
        LabelVolume(volume: VolumeId, changes: BTreeMap<String, Option<String>>)
            = [Volume(V::Label { volume, changes })];
        TakeSnapshot(name: String, volumes: BTreeSet<VolumeId>)
            = [Snapshot(S::Take { name, volumes })];
        DeleteSnapshot(name: String)
            = [Snapshot(S::Delete { name })];
        CloneVolume(name: String, snapshot: SnapshotId, volume: VolumeId, bytes: Option<u64>, policy: Option<VolumePolicy>)
            = [Snapshot(S::Clone { name, snapshot, volume, bytes, policy })];
        RestoreVolume(volume: VolumeId, snapshot: SnapshotId, before: String, force: bool)
            = [Snapshot(S::Restore { volume, snapshot, before, force })];
        NoteCut(snapshot: SnapshotId, volume: VolumeId, primary: ReplicaId, epoch: Epoch, cut: Cut)
            = [Snapshot(S::NoteCut { snapshot, volume, primary, epoch, cut })];
        NoteHeld(snapshot: SnapshotId, volume: VolumeId, primary: ReplicaId, epoch: Epoch)
            = [Snapshot(S::NoteHeld { snapshot, volume, primary, epoch })];
        VoidSnapshot(snapshot: SnapshotId, volume: VolumeId, primary: ReplicaId, epoch: Epoch)
            = [Snapshot(S::Void { snapshot, volume, primary, epoch })];
        EndRestore(volume: VolumeId, primary: ReplicaId, epoch: Epoch, to: SnapshotId, since_ms: u64, failure: Option<String>)
            = [Snapshot(S::EndRestore { volume, primary, epoch, to, since_ms, failure })];
        FailSnapshot(snapshot: SnapshotId, why: String)
            = [Snapshot(S::Fail { snapshot, why })];
        CreateSchedule(name: String, plan: Box<SchedulePlan>, replaces: bool)
            = [Schedule(Sc::Create { name, plan, replaces, space_bytes_max: None, bytes_per_second_max: None })];
        DeleteSchedule(name: String)
            = [Schedule(Sc::Delete { name })];
        SuspendSchedule(name: String, is_suspended: bool)
            = [Schedule(Sc::Suspend { name, is_suspended })];
        SettleSchedule(name: String, from_ms: Option<u64>, to_ms: u64, missed: Option<(u64, u64)>, run: Option<Box<DueRun>>)
            = [Schedule(Sc::Settle { name, from_ms, to_ms, missed, run })];
        PruneSchedule(name: String, plan: Box<SchedulePlan>, snapshots: BTreeSet<SnapshotId>)
            = [Schedule(Sc::Prune { name, plan, snapshots })];
    }
    level 3 {
        AcceptLoss(volume: VolumeId, replica: ReplicaId, epoch: Epoch)
            = [Replica(R::AcceptLoss { volume, replica, epoch })];
        Adopt(volume: VolumeId, replica: ReplicaId, found: Box<crate::Inventory>)
            = [Replica(R::Adopt { volume, replica, found })];
        Evacuate(node: NodeId)
            = [Job(J::Evacuate { node })];
        AdvanceJob(job: JobId, fence: u64, stage: JobStage, worker: Option<NodeId>, is_blocked: bool)
            = [Job(J::Advance { job, fence, stage, worker, is_blocked })];
        MoveReplica(job: JobId, fence: u64, volume: VolumeId, bytes: u64, step: MoveStep)
            = [Job(J::Move { job, fence, volume, bytes, step })];
        EndJob(job: JobId, fence: u64, failure: Option<String>)
            = [Job(J::End { job, fence, failure })];
        CancelJob(job: JobId)
            = [Job(J::Cancel { job })];
        ReturnPrimary(volume: VolumeId, epoch: Epoch, to: NodeId)
            = [Volume(V::Return { volume, epoch, to })];
        Flatten(volume: VolumeId)
            = [Job(J::Flatten { volume })];
        RestoreGroup(volumes: BTreeSet<VolumeId>, snapshot: SnapshotId, before: String, force: bool)
            = [Snapshot(S::RestoreGroup { volumes, snapshot, before, force })];
        AcceptHalfRestore(volume: VolumeId)
            = [Snapshot(S::AcceptHalfRestore { volume })];
        HoldSnapshot(snapshot: SnapshotId, tag: String)
            = [Snapshot(S::Hold { snapshot, tag })];
        ReleaseSnapshot(snapshot: SnapshotId, tag: String)
            = [Snapshot(S::Release { snapshot, tag })];
        DeleteHeldSnapshot(name: String)
            = [Snapshot(S::DeleteHeld { name })];
        CreateScheduleWithin(name: String, plan: Box<SchedulePlan>, replaces: bool, bytes: u64)
            = [Schedule(Sc::Create { name, plan, replaces, space_bytes_max: Some(bytes), bytes_per_second_max: None })];
        Receive(plan: Box<crate::IntakePlan>)
            = [Job(J::Receive { plan })];
        Received(job: JobId, fence: u64, step: crate::IntakeStep)
            = [Job(J::Received { job, fence, step })];
        InRepository(command: Box<crate::RepositoryCommand>) = [Repository(command)];
        Export(what: crate::ExportJob, node: NodeId)
            = [Job(J::Export { what, node })];
        AboutFarCopies(command: Box<crate::FarCommand>) = [Far(command)];
        Share(volume: VolumeId, node: NodeId, read_only: bool)
            = [Volume(V::Share { volume, node, read_only })];
        SetMachine(node: NodeId, machine: Option<String>)
            = [Node(N::SetMachine { node, machine })];
        LabelNode(node: NodeId, changes: BTreeMap<String, Option<String>>)
            = [Node(N::Label { node, changes })];
        VacateMachine(node: NodeId)
            = [Node(N::Vacate { node })];
        CreatePlacedVolume(name: String, bytes: u64, block_bytes: u32, policy: VolumePolicy, placement: Box<crate::Placement>)
            = [Volume(V::CreatePlaced { name, bytes, block_bytes, policy, placement })];
        LimitVolume(volume: VolumeId, iops: Option<u64>, bytes_per_second: Option<u64>, burst_seconds: Option<u64>)
            = [Volume(V::Limit { volume, iops, bytes_per_second, burst_seconds })];
        AboutUpkeep(command: Box<crate::UpkeepCommand>) = [Command::Upkeep(command)];
    }
    level 4 {
        Conclude(answer: Box<crate::Answer>) = [Cluster(C::Conclude { answer })];
        TakeOver(volume: VolumeId, node: NodeId, shared: bool, read_only: bool, keeps: Option<AttachmentId>)
            = [Volume(V::TakeOver { volume, node, shared, read_only, keeps })];
        HandOver(volume: VolumeId, node: NodeId, shared: bool, read_only: bool)
            = [Volume(V::HandOver { volume, node, shared, read_only })];
        ConfirmHandOver(volume: VolumeId, attachment: AttachmentId)
            = [Volume(V::ConfirmHandOver { volume, attachment })];
        PublishFor(volume: VolumeId, node: NodeId, shared: bool, read_only: bool, owner: crate::Owner)
            = [Volume(V::PublishFor { volume, node, shared, read_only, owner })];
        Owned(owner: Box<crate::WorkOwner>, command: crate::OwnedCommand) = [Command::Owned(owner, command)];
        CreateLimitedSchedule(name: String, plan: Box<SchedulePlan>, replaces: bool, space_bytes_max: Option<u64>, rate: u64)
            = [Schedule(Sc::Create { name, plan, replaces, space_bytes_max, bytes_per_second_max: Some(rate) })];
        AboutJoining(command: Box<crate::JoinCommand>) = [Command::Joining(command)];
        AboutDrill(command: Box<crate::DrillCommand>) = [Command::Drill(command)];
    }
}

fn deactivation(
    name: Option<String>,
    domain: DomainId,
    answering: BTreeSet<NodeId>,
    accept_data_loss: bool,
) -> Form {
    match name {
        None => Form::Deactivate(domain, answering, accept_data_loss),
        Some(name) => Form::DeactivateAs(name, domain, answering, accept_data_loss),
    }
}
