//! A destination's `destinationPVC`: each sync overwrites that claim's volume, which must not be in use.
//!
//! The content from before the last full overwrite stays as a snapshot (I22). The status names snapshots, but a user may write it, so only
//! snapshots of the claim's volume alone are ever deleted.

use super::object::Image;
use super::parameters::Parameters;
use super::step::{Halt, Run, Step};
use super::{jobs, names, snapshots, tenancy};
use isthmus_api::{
    BackupChoice, BackupVolume, ChangedBlocksQuery, ExportSnapshot, JobState, RestoreBackup,
    RestoredVolume, Snapshot, SnapshotVolume, Volume, WorkOwner, endpoints,
};
use isthmus_resources::Error;
use std::collections::BTreeMap;

const PARAMETER: &str = "destinationPVC";
/// The snapshot that keeps the claim's content from before the last full overwrite.
const PREVIOUS: &str = "previousContent";
/// The same for the running sync.
const NEXT_PREVIOUS: &str = "syncPreviousContent";
/// The point that the claim got last, which is the base of the next copy.
const BASE: &str = "claimPoint";

/// The CSI driver's label on a volume that begins with a LUKS header.
const ENCRYPTED: &str = "csi.isthmus.dev/encrypted";

/// The claim that a destination fills.
pub struct Claim {
    name: String,
    volume: Volume,
}

impl Claim {
    /// The value of `destinationPVC`.
    pub fn wanted(parameters: &mut Parameters) -> Option<String> {
        parameters.optional(PARAMETER)
    }

    /// Finds the volume of the claim with this name.
    pub async fn find(step: &Step<'_>, name: String) -> Result<Claim, Error> {
        let volume = tenancy::volume_of(step, PARAMETER, &name).await?;
        let request = endpoints::get_volume(&volume);
        let volume = step.site.storage.confirmed(request).await?.volume;
        Ok(Claim { name, volume })
    }

    /// Restores a backup's only volume, and halts until that has succeeded.
    pub async fn restore(
        &self,
        step: &mut Step<'_>,
        run: &Run,
        (repository, backup): (&str, &str),
        saved: &BackupVolume,
    ) -> Result<(), Halt> {
        let owner = self.owner(step, run, backup);
        let job = jobs::ended(step, &owner).await?;
        if job
            .as_ref()
            .is_some_and(|it| it.state == JobState::Succeeded)
        {
            return Ok(self.finish(step).await?);
        }
        jobs::report_failure(step, job.as_ref())?;
        self.check(saved.bytes, &saved.labels)?;
        let wanted = RestoreBackup {
            backup: BackupChoice {
                id: Some(backup.to_owned()),
                ..BackupChoice::default()
            },
            volumes: vec![RestoredVolume {
                name: self.volume.name.clone(),
                from: Some(saved.name.clone()),
                labels: None,
            }],
            in_place: true,
            reason: owner.reason(),
            ..RestoreBackup::default()
        };
        let request = endpoints::restore_backup(repository, &wanted).owned_by(&owner);
        let begun = step.site.storage.call(request).await?;
        Err(self.begun(step, &begun.job, begun.before))
    }

    /// Copies a point of this protection, and halts until that has succeeded. Only the changes are copied while the claim holds the
    /// previous point.
    pub async fn receive(
        &self,
        step: &mut Step<'_>,
        run: &Run,
        (protection, point): (&str, &str),
        source: &SnapshotVolume,
    ) -> Result<(), Halt> {
        let (storage, owner) = (&step.site.storage, self.owner(step, run, point));
        let job = jobs::ended(step, &owner).await?;
        if job
            .as_ref()
            .is_some_and(|it| it.state == JobState::Succeeded)
        {
            step.note(BASE, point);
            self.delete_old_copies(step, protection).await?;
            return Ok(self.finish(step).await?);
        }
        let (failure, base) = (jobs::report_failure(step, job.as_ref()), step.noted(BASE));
        let base = base.filter(|_| job.is_none());
        // The changes do not apply to a claim that was written since. That is no error.
        if failure.is_err() && step.noted(BASE).is_some() {
            step.forget(BASE);
            return Err(Halt::Chosen);
        }
        failure?;
        let copy = storage.call(endpoints::get_volume(&source.name)).await?;
        self.check(source.bytes, &copy.volume.labels)?;
        if base.as_deref() == Some(point) {
            if self.is_unchanged(step, run, protection).await? {
                return Ok(self.finish(step).await?);
            }
            step.forget(BASE);
            return Err(Halt::Chosen);
        }
        let export = ExportSnapshot {
            volume: Some(source.name.clone()),
            from: base.clone(),
            uncompressed: true,
            reason: owner.reason(),
            ..ExportSnapshot::default()
        };
        match storage.copy(point, export, &self.volume.name, &owner).await {
            Ok(begun) => Err(self.begun(step, &begun.job, begun.before)),
            Err(Error::Refused(_)) if base.is_some() => {
                step.forget(BASE);
                Err(Halt::Chosen)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Makes the claim the latest image, as VolSync's method `Direct` does.
    pub fn show(&self, step: &mut Step<'_>) {
        step.status.latest_image = Some(Image {
            api_group: String::new(),
            kind: "PersistentVolumeClaim".to_owned(),
            name: self.name.clone(),
        });
    }

    fn owner(&self, step: &Step<'_>, run: &Run, source: &str) -> WorkOwner {
        let task = format!("{source:.63} to volume {} at {}", self.volume.id, run.start);
        step.work_owner().with_task(&task)
    }

    /// The storage refuses a volume in use too, but would expand a small one beyond its claim.
    fn check(&self, bytes: u64, labels: &BTreeMap<String, String>) -> Result<(), Halt> {
        let (name, volume) = (&self.name, &self.volume);
        if !volume.published.is_empty() || !volume.attachments.is_empty() {
            return Err(Halt::refused(format!(
                "claim {name} is in use, and is not overwritten; stop its pods, or delete this ReplicationDestination"
            )));
        }
        let is_encrypted = volume.labels.contains_key(ENCRYPTED);
        if is_encrypted != labels.contains_key(ENCRYPTED) {
            let (only, class) = match is_encrypted {
                true => (format!("claim {name}"), "without"),
                false => ("the source".to_owned(), "with"),
            };
            return Err(Halt::refused(format!(
                "only {only} is encrypted (volume label {ENCRYPTED}); use a claim of a StorageClass {class} encryption"
            )));
        }
        match bytes > volume.bytes {
            true => Err(Halt::refused(format!(
                "claim {name} has {} bytes, and the source has {bytes}; expand the claim",
                volume.bytes
            ))),
            false => Ok(()),
        }
    }

    fn begun(&self, step: &mut Step<'_>, job: &str, before: Option<String>) -> Halt {
        if let Some(before) = before {
            step.note(NEXT_PREVIOUS, before);
        }
        Halt::Waiting(format!(
            "job {job} has begun to overwrite claim {}",
            self.name
        ))
    }

    async fn finish(&self, step: &mut Step<'_>) -> Result<(), Error> {
        if let Some(kept) = step.noted(NEXT_PREVIOUS) {
            let earlier = step.noted(PREVIOUS).filter(|it| *it != kept);
            self.delete_snapshots(step, |it| Some(&it.name) == earlier.as_ref())
                .await?;
            step.note(PREVIOUS, kept);
        }
        self.show(step);
        Ok(())
    }

    /// Whether nothing was written to the claim since its last copy.
    async fn is_unchanged(
        &self,
        step: &Step<'_>,
        run: &Run,
        protection: &str,
    ) -> Result<bool, Halt> {
        let (storage, volume) = (&step.site.storage, &self.volume.name);
        let Some(copy) = self.newest_copy(step, protection).await? else {
            return Ok(false);
        };
        let now = format!(
            "{}{}",
            names::volumes_of(&step.owner.uid),
            run.start.as_second()
        );
        snapshots::take(step, &now, volume).await?;
        let mut query = ChangedBlocksQuery {
            to: now.clone(),
            from: Some(copy.name),
            offset: None,
        };
        let is_unchanged = loop {
            match storage
                .call(endpoints::get_changed_blocks(volume, &query))
                .await
            {
                Ok(page) if !page.ranges.is_empty() => break Ok(false),
                Ok(page) if page.next_offset > query.offset => query.offset = page.next_offset,
                other => break other.map(|_| true),
            }
        };
        snapshots::delete_unheld(storage, &now, &step.reason()).await?;
        Ok(is_unchanged?)
    }

    /// Only the newest copy is needed, as the next base.
    async fn delete_old_copies(&self, step: &Step<'_>, protection: &str) -> Result<(), Error> {
        let newest = self.newest_copy(step, protection).await?.map(|it| it.id);
        self.delete_snapshots(step, |it| {
            self.is_copy(it, protection) && Some(it.id) != newest
        })
        .await
    }

    async fn newest_copy(
        &self,
        step: &Step<'_>,
        protection: &str,
    ) -> Result<Option<Snapshot>, Error> {
        let all = snapshots::all(&step.site.storage).await?.into_iter();
        Ok(all
            .filter(|it| self.is_copy(it, protection))
            .max_by_key(|it| it.id))
    }

    /// Each copy ends with a snapshot that is named after its point.
    fn is_copy(&self, snapshot: &Snapshot, protection: &str) -> bool {
        let time = snapshot
            .name
            .strip_prefix(protection)
            .and_then(|it| it.strip_prefix('-'));
        self.is_only_member(snapshot) && time.is_some_and(|it| it.starts_with(char::is_numeric))
    }

    async fn delete_snapshots(
        &self,
        step: &Step<'_>,
        is_surplus: impl Fn(&Snapshot) -> bool,
    ) -> Result<(), Error> {
        let storage = &step.site.storage;
        for snapshot in snapshots::all(storage).await? {
            if self.is_only_member(&snapshot) && is_surplus(&snapshot) {
                snapshots::delete_unheld(storage, &snapshot.name, &step.reason()).await?;
            }
        }
        Ok(())
    }

    fn is_only_member(&self, snapshot: &Snapshot) -> bool {
        matches!(&snapshot.volumes[..], [only] if only.id == self.volume.id)
    }
}
