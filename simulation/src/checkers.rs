//! What must hold, whatever happens. Each checker is a file that says why its rule must hold; this one hands them the facts.
//!
//! Besides these: no replica stops (`Standing::Damaged`), no process panics, every replica opens after a restart, the catalog keeps its
//! rules, no block is unreadable, and after all faults everything is well in bounded time (`cluster/settling.rs`).

mod acknowledging;
pub mod backups;
mod bounds;
mod changes;
mod copies;
pub mod currency;
mod cuts;
pub mod evacuations;
mod failing_over;
mod flushing;
mod half_restores;
mod handover;
pub mod history;
mod images;
mod keeping;
pub mod kvdb_restores;
pub mod marking;
mod merging;
mod moments;
mod older_copies;
pub mod outages;
pub mod owners;
mod progress;
pub mod rebuilds;
mod replicas;
mod rewinding;
pub mod schedules;
mod sectors;
mod serving;
pub mod site_loss;
mod starvation;
pub mod versions;
pub mod votes;
mod waiting;
pub mod writers;

pub use crate::operation::{Kind, NEVER, Operation, Stamp};
pub use bounds::{Held, check_bounds};
pub use changes::check_changes;
pub use copies::Copying;
pub use failing_over::FailingOver;
pub use images::{Image, Images};
pub use keeping::{Keeping, has_whole, ready_images};
pub use merging::left_to_merge;
pub use moments::Moments;
pub use progress::Progress;
pub use replicas::Replicas;
pub use waiting::Waiting;

use crate::content::{SECTOR_BYTES, ZEROES};
use acknowledging::Acknowledging;
use copies::Copies;
use cuts::{Member, check_cut};
use flushing::Flushing;
pub use flushing::Loss;
use isthmus_catalog::{Catalog, DomainState};
use isthmus_engine::{DomainId, Epoch, NodeId, Seq, VolumeId};
use sectors::Sectors;
use serving::Serving;
use std::collections::{BTreeMap, BTreeSet};

/// A broken rule: its name, and what was found.
pub type Broken = (&'static str, String);

/// All checkers.
#[derive(Debug)]
pub struct Checkers {
    stamp: Stamp,
    operations: BTreeMap<u64, Operation>,
    /// Changes that were not answered well, by volume, while they may still happen.
    doubtful: BTreeMap<VolumeId, Vec<u64>>,
    acknowledging: Acknowledging,
    flushing: Flushing,
    /// Losses that count from the next opening of the volume on.
    losing: BTreeMap<VolumeId, Loss>,
    /// The domains whose deactivation the operator has asked for with `--accept-data-loss`.
    accepted: BTreeSet<DomainId>,
    /// The last epoch of each volume's in-sync set that the operator has given up as a whole.
    abandoned: BTreeMap<VolumeId, Epoch>,
    serving: Serving,
    /// Whether all clocks keep their bound: only then is a read promised to be fresh.
    clocks_are_good: bool,
    /// Volumes of which a disk has not kept what it was given: an operation may fail there while the good copy is out of reach.
    rotten: BTreeSet<VolumeId>,
    /// Whether faults are over: from then on every read counts, whatever the clocks.
    all_is_well: bool,
    volumes: Vec<VolumeId>,
    /// For each clone, the first of its ancestors.
    roots: BTreeMap<VolumeId, VolumeId>,
    copies: Copies,
    /// When replicas went back to their older copies.
    fallen_back: Vec<(VolumeId, Stamp)>,
    /// When generations were forced.
    forced: Vec<Stamp>,
    /// What snapshots hold.
    pub images: Images,
    /// When they were cut.
    pub moments: Moments,
    /// Which of them may be missing.
    pub keeping: Keeping,
    /// What never goes back.
    pub progress: Progress,
    /// What was acknowledged and must not be taken back.
    pub rewinding: rewinding::Rewinding,
    /// Whether volumes go on while a disk hangs.
    pub handover: handover::Handover,
    /// One failure needs no human.
    pub outages: outages::Outages,
    /// I16: who holds each volume.
    pub owners: owners::Owners,
    /// What each site showed at the end.
    pub replicas: Replicas,
    /// Which signs of life the failover policy knew.
    pub failing_over: FailingOver,
    /// Which requests wait though their volumes are healthy.
    pub starvation: starvation::Starvation,
    /// How long clients were held up where all is well.
    pub waiting: Waiting,
    /// Who may write, and what a new connection waits for.
    pub writers: writers::Writers,
    /// What the schedule has taken and deleted.
    pub schedules: schedules::Schedules,
    /// Where restores lie in the logs.
    pub half_restores: half_restores::HalfRestores,
    /// Answered well.
    pub answered: u64,
}

impl Checkers {
    /// Checkers of volumes that read as zeroes. `clocks_are_good`: see promise 3.
    #[must_use]
    pub fn new(volumes: Vec<VolumeId>, clocks_are_good: bool) -> Checkers {
        Checkers {
            stamp: 0,
            operations: BTreeMap::new(),
            doubtful: BTreeMap::new(),
            acknowledging: Acknowledging::default(),
            flushing: Flushing::default(),
            rewinding: rewinding::Rewinding::default(),
            handover: handover::Handover::default(),
            outages: outages::Outages::default(),
            owners: owners::Owners::default(),
            losing: BTreeMap::new(),
            abandoned: BTreeMap::new(),
            accepted: BTreeSet::new(),
            schedules: schedules::Schedules::default(),
            half_restores: half_restores::HalfRestores::default(),
            serving: Serving::default(),
            clocks_are_good,
            rotten: BTreeSet::new(),
            all_is_well: false,
            volumes,
            roots: BTreeMap::new(),
            copies: Copies::default(),
            fallen_back: Vec::new(),
            forced: Vec::new(),
            images: Images::default(),
            moments: Moments::default(),
            keeping: Keeping::default(),
            progress: Progress::default(),
            replicas: Replicas::default(),
            failing_over: FailingOver::default(),
            starvation: starvation::Starvation::default(),
            waiting: Waiting::default(),
            writers: writers::Writers::default(),
            answered: 0,
        }
    }

    /// A volume was made while all ran: it reads as zeroes.
    pub fn created(&mut self, volume: VolumeId) {
        self.volumes.push(volume);
    }

    /// The volume whose name is in the sectors of this one: clones share sectors with their origins, so they write as these do.
    #[must_use]
    pub fn root_of(&self, volume: VolumeId) -> VolumeId {
        self.roots.get(&volume).copied().unwrap_or(volume)
    }

    /// kvdb has committed that a volume of this size has an image's content now.
    pub fn copied(&mut self, volume: VolumeId, bytes: u64, image: Image, how: Copying) {
        self.roots.insert(volume, self.root_of(image.volume));
        if how == Copying::Restored {
            self.end_doubts(volume);
        }
        let content = self.images.content(image);
        let mut content = content.expect("only what has been read is copied").to_vec();
        content.resize((bytes / SECTOR_BYTES) as usize, ZEROES);
        let now = self.stamp();
        self.copies.copied(now, volume, how, content);
    }

    /// A replica that has lost nothing with its power goes on from its older copy.
    pub fn falls_back(&mut self, volume: VolumeId) {
        let now = self.stamp();
        self.fallen_back.push((volume, now));
    }

    /// A generation is forced. A snapshot that is being cut may be adopted later, with unacknowledged writes that the volume has dropped.
    pub fn forces_generation(&mut self) {
        let now = self.stamp();
        self.forced.push(now);
    }

    /// A disk has not kept what it was given of a volume.
    pub fn rotten(&mut self, volume: VolumeId) {
        self.rotten.insert(volume);
    }

    /// Whether an operation may fail because no good copy of a block is in reach.
    #[must_use]
    pub fn may_be_unreadable(&self, volume: VolumeId) -> bool {
        self.rotten.contains(&volume)
    }

    /// Faults are over.
    pub fn all_is_well(&mut self) {
        self.all_is_well = true;
    }

    /// All nodes went back together: epochs are given out again.
    pub fn all_went_back(&mut self) {
        self.acknowledging = Acknowledging::default();
        self.serving = Serving::default();
    }

    /// This moment.
    pub fn stamp(&mut self) -> Stamp {
        self.stamp += 1;
        self.stamp
    }

    /// A client asks for something.
    pub fn begins(&mut self, mut operation: Operation) {
        operation.begun = self.stamp();
        if operation.kind != Kind::Read {
            self.doubtful
                .entry(operation.volume)
                .or_default()
                .push(operation.number);
        }
        self.operations.insert(operation.number, operation);
    }

    /// A node answers an operation well. `data` is what a read saw.
    ///
    /// # Errors
    /// The broken rule.
    pub fn done(
        &mut self,
        node: NodeId,
        epoch: Epoch,
        number: u64,
        seen: impl FnOnce(&Operation) -> Result<Vec<u64>, String>,
    ) -> Result<(), Broken> {
        let now = self.stamp();
        let Some(operation) = self.operations.get_mut(&number) else {
            return Err((
                "answers",
                format!("{node} answers operation {number}, which nobody asked for"),
            ));
        };
        if operation.done != NEVER {
            return Err((
                "answers",
                format!("{node} answers operation {number} twice"),
            ));
        }
        // No member of an abandoned set has heard of the new epoch, so only a lease stops its primary (promise 3). Its changes stay in
        // doubt: they are among the accepted loss.
        let is_abandoned = self
            .abandoned
            .get(&operation.volume)
            .is_some_and(|it| epoch <= *it);
        if is_abandoned && !self.clocks_are_good && !self.all_is_well {
            self.failed(number);
            return Ok(());
        }
        operation.done = now;
        self.answered += 1;
        if operation.kind == Kind::Read {
            operation.saw = seen(operation).map_err(|what| ("bytes", format!("{node}: {what}")))?;
            if !self.clocks_are_good && !self.all_is_well {
                self.operations.remove(&number);
                return Ok(());
            }
        }
        // A trim of no whole block asks nobody.
        if operation.count > 0 || operation.kind == Kind::Flush {
            let late_is_fine = !self.clocks_are_good;
            self.acknowledging
                .answered(operation, node, epoch, late_is_fine)
                .map_err(|what| ("epochs", what))?;
            self.serving
                .answered(operation, node, late_is_fine)
                .map_err(|what| ("serving", what))?;
        }
        Ok(())
    }

    /// An inspection of a site has read something.
    pub fn inspected(&mut self, node: usize, number: u64) {
        if let Some(read) = self.operations.get(&number) {
            self.replicas.saw(read.volume, node, read.first, &read.saw);
        }
    }

    /// Whether an operation is a trim.
    #[must_use]
    pub fn is_trim(&self, number: u64) -> bool {
        (self.operations.get(&number)).is_some_and(|it| it.kind == Kind::Trim)
    }

    /// An operation failed: it may have happened, or still happen.
    pub fn failed(&mut self, number: u64) {
        if let Some(operation) = self.operations.get_mut(&number)
            && operation.kind == Kind::Read
        {
            self.operations.remove(&number);
        }
    }

    /// kvdb has committed that a new primary serves: what was asked for before and is in doubt has happened by now, or never will.
    pub fn opened(&mut self, volume: VolumeId, epoch: Epoch, primary: NodeId) {
        let now = self.stamp();
        self.serving.opened(now, volume, epoch, primary);
        if let Some(loss) = self.losing.remove(&volume) {
            self.flushing.loses(now, volume, loss);
            self.progress.begins_anew(volume);
        }
        self.flushing.opened(now, volume);
        self.end_doubts(volume);
    }

    fn end_doubts(&mut self, volume: VolumeId) {
        let now = self.stamp();
        for number in self.doubtful.remove(&volume).unwrap_or_default() {
            if let Some(operation) = self.operations.get_mut(&number)
                && operation.done == NEVER
            {
                operation.void = now;
            }
        }
    }

    /// All members of a set whose writes are answered when they are held have lost power.
    pub fn all_kernels_lost(&mut self, volume: VolumeId) {
        let now = self.stamp();
        self.flushing.loses(now, volume, Loss::Unflushed);
    }

    /// The operator lets a volume go on with a replica that may lack something.
    pub fn goes_on_without(&mut self, volume: VolumeId, loss: Loss) {
        let before = self.losing.entry(volume).or_insert(loss);
        *before = loss.max(*before);
        if loss != Loss::Unflushed {
            self.keeping.excuse(|image| image.volume == volume);
        }
    }

    /// The operator asks for a deactivation with `--accept-data-loss`.
    pub fn accepts_loss(&mut self, domain: DomainId) {
        self.accepted.insert(domain);
    }

    /// The writes that a volume must still have; none while a loss is accepted.
    #[must_use]
    pub fn acknowledged(&self, volume: VolumeId) -> Option<site_loss::Acknowledged> {
        let committed = self.progress.committed(volume)?;
        let held = self.rewinding.last_answered(volume);
        (!self.losing.contains_key(&volume)).then_some(site_loss::Acknowledged { committed, held })
    }

    /// kvdb has committed a deactivation: where it puts a replica into a set that was not in it, writes may be lost if the operator has accepted
    /// that. The failover policy never does, so there every write must be there.
    pub fn deactivating(&mut self, before: &Catalog, after: &Catalog) {
        let by_policy = |name: &String| {
            let mut reports = after.failovers.iter();
            reports.any(|report| report.automatic && report.name == *name)
        };
        let update = after.updates.back();
        if update.is_none_or(|it| by_policy(&it.name) || !self.accepted.contains(&it.domain)) {
            return;
        }
        for (volume, record) in &after.volumes {
            let old = before.volumes.get(volume);
            if let Some(old) = old.filter(|it| it.in_sync.is_disjoint(&record.in_sync)) {
                self.abandoned.insert(*volume, old.epoch);
            }
            // One that may lack what it held counts as it is, by the operator's word.
            let taken = old.is_some_and(|old| !old.rebooted.is_disjoint(&record.in_sync))
                && record.rebooted.is_empty();
            if taken || old.is_some_and(|old| !record.in_sync.is_subset(&old.in_sync)) {
                self.goes_on_without(*volume, Loss::Accepted);
            }
        }
    }

    /// A primary has answered a client well, with everything up to here committed.
    ///
    /// # Errors
    /// When an earlier one had committed more.
    pub fn answers(
        &mut self,
        node: NodeId,
        volume: VolumeId,
        committed: Seq,
    ) -> Result<(), Broken> {
        if !self.clocks_are_good {
            return Ok(());
        }
        self.progress
            .answers(node, volume, committed)
            .map_err(|what| ("progress", what))
    }

    /// kvdb has committed a new state of a node's domain.
    pub fn domain_state(&mut self, node: NodeId, state: Option<DomainState>) {
        let now = self.stamp();
        self.serving.domain_state(now, node, state);
    }

    /// What can be said only when all is over.
    ///
    /// # Errors
    /// The broken rule.
    pub fn at_the_end(&self) -> Result<(), Broken> {
        self.replicas.check().map_err(|what| ("replicas", what))?;
        let mut histories = BTreeMap::new();
        for volume in &self.volumes {
            let operations = self.operations.values().filter(|it| it.volume == *volume);
            let mut operations: Vec<Operation> = operations.cloned().collect();
            let losses = self.flushing.losses(*volume);
            let mut images = self.moments.reads(*volume, &self.images);
            // One that was under way then may be of either era.
            images.retain(|it| {
                let mut breaks = losses.iter().map(|(at, _)| at).chain(&self.forced);
                breaks.all(|at| !(it.begun..it.done).contains(at))
            });
            operations.extend(images);
            self.copies.explain(*volume, &mut operations);
            if let Err(what) = self.check_sectors(*volume, &operations) {
                let without = operations.iter().filter(|it| !moments::is_image(it));
                let without = self.check_sectors(*volume, &without.cloned().collect::<Vec<_>>());
                return Err(without.map_or_else(|what| ("sectors", what), |()| ("moments", what)));
            }
            let losses: Vec<Stamp> = losses.iter().map(|(at, _)| *at).collect();
            for (_, at) in self.fallen_back.iter().filter(|(it, _)| it == volume) {
                older_copies::check_older_copy(*volume, *at, &losses, &operations).map_err(
                    |what| {
                        (
                            "older-copies",
                            format!("the older copy of {volume}: {what}"),
                        )
                    },
                )?;
            }
            histories.insert(*volume, operations);
        }
        self.check_cuts(&histories)
    }

    fn check_sectors(&self, volume: VolumeId, operations: &[Operation]) -> Result<(), String> {
        if self.flushing.loses_nothing(volume) {
            let checked = Sectors::new(operations.iter()).check();
            return checked.map_err(|what| format!("{volume}: {what}"));
        }
        for era in self.flushing.eras(volume, operations) {
            let checked = Sectors::new(era.operations.iter()).check();
            checked.map_err(|what| format!("{volume}, {}: {what}", era.name))?;
        }
        Ok(())
    }

    fn check_cuts(&self, histories: &BTreeMap<VolumeId, Vec<Operation>>) -> Result<(), Broken> {
        let mut snapshots: BTreeMap<u64, Vec<Member<'_>>> = BTreeMap::new();
        for (volume, operations) in histories {
            let losses = self.flushing.losses(*volume);
            for image in operations.iter().filter(|it| moments::is_image(it)) {
                let lost = losses.iter().map(|(at, _)| *at);
                snapshots.entry(image.number).or_default().push(Member {
                    image,
                    operations,
                    sure_from: lost.filter(|at| *at < image.begun).max().unwrap_or(0),
                });
            }
        }
        for (number, members) in snapshots {
            let snapshot = number - moments::IMAGE_READS_FROM;
            check_cut(&members).map_err(|what| ("cuts", format!("snapshot {snapshot}: {what}")))?;
        }
        Ok(())
    }
}
