//! Stands in for the node that begins a transfer, and for the transfer's worker (`transfer/workers/src/far`).

use super::cluster::{BLOCKS_MAX, Content};
use super::operator::Trouble;
use super::{PROTECTION, Pair, Situation};
use isthmus_advice::far::transfer;
use isthmus_advice::far::wire::{ImageName, ImageRequest};
use isthmus_catalog::{
    Command, Destination, IntakeStep, IntakeVolume, JobCommand, JobId, JobStage, PointId,
    ProtectionCommand,
};
use isthmus_engine::VolumeId;

impl Pair {
    /// Takes the next step in receiving a point.
    pub fn receive(&mut self, at: usize) {
        if let Some((point, manifest)) = self.clusters[at].manifest.take() {
            let catalog = &self.clusters[at].catalog;
            let command = transfer::plan(catalog, PROTECTION, point, &manifest);
            let replaces = matches!(&command, ProtectionCommand::Receive { plan, .. } if plan.volumes.iter().any(|it| {
                matches!(it.destination, Destination::New(_)) && catalog.volumes.named(&it.name_in_source).is_some()
            }));
            match self.command(at, command) {
                true => self
                    .outcome
                    .reached
                    .extend(replaces.then_some(Situation::ReplacedCopy)),
                false => {
                    _ = self.command(
                        at,
                        ProtectionCommand::Problem("the transfer was refused".to_owned()),
                    )
                }
            }
        } else if self.is_connected() {
            match self.clusters[at].record().and_then(|it| it.transfer) {
                Some(transfer) => self.work(at, transfer.job, transfer.point),
                None => self.fetch_manifest(at),
            };
        }
    }

    fn fetch_manifest(&mut self, at: usize) -> Option<()> {
        let (catalog, record) = (&self.clusters[at].catalog, self.clusters[at].record()?);
        let point = transfer::due_point(catalog, record, self.now_ms)?;
        let base = catalog.points(record).next_back().map(|it| it.id);
        self.command(1 - at, ProtectionCommand::Read { point, base })
            .then_some(())?;
        let manifest =
            transfer::manifest(&self.clusters[1 - at].catalog, PROTECTION, point).ok()?;
        self.clusters[at].manifest = Some((point, manifest));
        Some(())
    }

    fn work(&mut self, at: usize, job: JobId, point: PointId) -> Option<()> {
        let record = self.clusters[at]
            .catalog
            .jobs
            .get(job)
            .filter(|it| it.stage == JobStage::Writing)?;
        let (fence, intake) = (record.fence, record.intake().filter(|it| !it.is_finished)?);
        let step = match intake
            .volumes
            .iter()
            .find(|it| !it.1.is_done)
            .map(|(id, it)| (*id, it.clone()))
        {
            None => Ok(IntakeStep::Finish {
                note: String::new(),
            }),
            Some((volume, part)) => match self.copy(at, (job, fence), point, (volume, &part)) {
                Ok(false) => return None,
                result => result.map(|_| IntakeStep::Done(volume)),
            },
        };
        let command = match step {
            Ok(step) => JobCommand::Received { job, fence, step },
            Err(why) => JobCommand::End {
                job,
                fence,
                failure: Some(why.to_owned()),
            },
        };
        self.apply(at, Command::Job(command));
        Some(())
    }

    /// Returns whether the volume is done. If not, the worker has stopped halfway, and the next one begins again.
    fn copy(
        &mut self,
        at: usize,
        (job, fence): (JobId, u64),
        point: PointId,
        (volume, part): (VolumeId, &IntakeVolume),
    ) -> Result<bool, &'static str> {
        let cluster = &self.clusters[at];
        let (catalog, record) = (&cluster.catalog, cluster.record().unwrap());
        let before = cluster.images[&(catalog.volumes[&volume].restore.unwrap().before, volume)];
        let base = (catalog.points(record)).rfind(|it| {
            catalog.snapshots[&it.snapshot]
                .members
                .contains_key(&volume)
        });
        let base = base.filter(|it| cluster.images[&(it.snapshot, volume)] == before);
        let base = base.map(|it| transfer::image_name(catalog, it, volume));
        if !record.members.contains_key(&volume) {
            let seed = (catalog.snapshots.of(volume)).rfind(|(_, it)| {
                it.is_ready() && !it.is_deleted && it.provenances.contains_key(&volume)
            });
            (seed.filter(|it| cluster.images[&(it.0, volume)] == before))
                .ok_or("the seed was written")?;
        } else if base.is_none() && !part.is_new {
            self.command(at, ProtectionCommand::KeepBefore { job, fence });
            self.outcome.reached.insert(Situation::OwnWritesKept);
        }
        let image = ImageName {
            point,
            volume: part.provenance.as_ref().unwrap().volume_id,
        };
        let request = ImageRequest {
            protection: PROTECTION.to_owned(),
            image,
            offset: 0,
            base,
            ranges: None,
        };
        let source = &self.clusters[1 - at];
        let (export, _) = transfer::source(&source.catalog, &request)
            .map_err(|_| "the source lacks the point")?;
        let image = |snapshot| source.images[&(snapshot, export.volume)];
        let (wanted, base): (Content, _) = (image(export.snapshot), export.base.map(image));
        if !part.is_new {
            self.outcome.reached.insert(if base.is_some() {
                Situation::Increment
            } else {
                Situation::Comparison
            });
        }
        let stops = self.strikes(Trouble::FailedTransfer);
        let content = self.clusters[at].volumes.entry(volume).or_default();
        for block in 0..if stops { 1 } else { BLOCKS_MAX } {
            if base.is_none_or(|it| it[block] != wanted[block]) {
                content[block] = wanted[block];
            }
        }
        match stops && self.random.chance(1, 2) {
            true => Err("the disk is full"),
            false => Ok(!stops),
        }
    }
}
