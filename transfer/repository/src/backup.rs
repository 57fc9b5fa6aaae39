//! Makes a backup: plan from the parent and the changes, read and upload what is missing, write the trees and the index, claim
//! the set's head, write the snapshot.

pub(crate) mod copier;
mod draft;
mod files;
mod narrow;
pub(crate) mod notes;
mod plan;
pub(crate) mod request;
mod uploader;

use crate::access::require;
use crate::chunks::CHUNKS_MAX;
use crate::error::Error;
use crate::id::Id;
use crate::index::Index;
use crate::lock::Lock;
use crate::meter::Meter;
use crate::pack::Kind;
use crate::receipts;
use crate::repository::Repository;
use crate::roster;
use crate::segments::{EMPTY_SEGMENT, seal_empty_segment};
use crate::snapshot::{Backup, COMPACT_VERSION, MANIFEST_VERSION, Manifest, Stored, image_name};
use crate::staging::Staged;
use crate::task::blocking;
use crate::tree::writer::Entry;
use crate::tree::{self, Tree};
use copier::Copier;
use draft::Draft;
use files::{Files, LISTS_NAME};
use isthmus_transfer::{Image, VolumeError};
use notes::Notes;
use plan::{Base, Plan};
use request::{BackupRequest, BackupVolume};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;
use uploader::Uploader;

/// A backup with more chunks is compact. Version 0.3 can't read that, so smaller ones are not.
const PLAIN_CHUNKS_MAX: u64 = 1 << 21;

impl Repository {
    /// Backs up volumes. After a failure, the same request resumes on any node.
    pub async fn backup<I: Image>(
        &self,
        request: BackupRequest<I>,
        meter: &Meter,
    ) -> Result<Backup, Error> {
        request.check()?;
        let volumes = Vec::from_iter(
            request
                .volumes
                .iter()
                .map(|it| (it.description.id, it.description.bytes)),
        );
        let job = Id::of(
            json!([request.token, request.snapshot, volumes])
                .to_string()
                .as_bytes(),
        );
        let notes = Notes {
            repository: self.clone(),
            job,
        };
        let staged = request.staged.as_deref().map(Staged::parse).transpose()?;
        let lock = Lock::shared(self).await;
        // A collision does not wait for the other writer's prune.
        if let (Err(Error::Locked { .. }), Some(set)) = (&lock, &request.set) {
            self.check_writer(&set.name, &set.writer).await?;
        }
        let lock = lock?;
        let run = Run {
            repository: self,
            request: &request,
            lock: &lock,
            notes: &notes,
            meter,
        };
        let outcome = Box::pin(async {
            let Stored { tree, manifest } = run.run(staged).await?;
            self.write_receipt(&manifest.backup.id, tree).await?;
            Ok(manifest.backup)
        })
        .await;
        if staged.is_some() && matches!(outcome, Ok(_) | Err(Error::Collision { .. })) {
            // A later sweep deletes the files if this one fails.
            let _ = self.sweep_staged(&lock, staged).await;
        }
        lock.release(outcome).await
    }
}

struct Run<'a, I> {
    repository: &'a Repository,
    request: &'a BackupRequest<I>,
    lock: &'a Lock,
    notes: &'a Notes,
    meter: &'a Meter,
}

impl<I: Image> Run<'_, I> {
    async fn run(&self, staged: Option<Staged>) -> Result<Stored, Error> {
        let Self {
            repository,
            request,
            meter,
            ..
        } = *self;
        let (backups, _) = repository.read_backups("").await?;
        if let Some(done) = self.finished(&backups) {
            return Ok(done);
        }
        if let Some(set) = &request.set {
            repository.check_writer(&set.name, &set.writer).await?;
        }
        repository.check_conditions().await?;
        repository.keep_reserve().await?;
        let mut index = Index::load(repository, meter).await?;
        let mut plans = self.plan(&index, &backups).await?;
        let receipts = repository.store.list_ids(receipts::FOLDER).await?;
        let roster = repository.new_roster(&index, &backups, &receipts).await?;
        index.report_damage(repository, meter).await?;
        if index.needs_repair() {
            index.repair(repository, self.lock, meter).await?;
        }
        if index.needs_repair() || !index.reader.bad_packs().is_empty() {
            index = Index::load(repository, meter).await?;
            plans = self.plan(&index, &backups).await?;
        }
        drop(backups);
        let is_compact = self.is_compact(&plans)?;
        let listed = repository.store.list(notes::FOLDER).await?;
        let earlier = self.notes.apply(&listed, &plans, &index, meter).await?;
        for plan in plans.clone() {
            meter.planned(blocking(move || copier::unknown_bytes(&plan)).await?);
        }
        let job = self.notes.job.to_string();
        let tag = repository.note_start(&job).await?;
        let mut uploader = Uploader::new(self.lock, self.notes, tag, earlier, meter);
        let copier = Copier {
            repository,
            index: &index,
            meter,
        };
        let files = match staged {
            Some(staged) => files::store(&copier, &mut uploader, staged).await?,
            None => Files::default(),
        };
        let left_out = self.copy_volumes(&copier, &mut uploader, &plans).await?;
        if is_compact && !index.can_reuse(EMPTY_SEGMENT, Kind::Data)? {
            let key = repository.key.clone();
            uploader
                .add(blocking(move || seal_empty_segment(&key)).await?)
                .await?;
        }
        // In a pack with volume data, the other files would keep that data from being pruned.
        uploader.flush().await?;
        let mut draft = self.draft(plans, files, left_out, is_compact);
        uploader.counts().copy_to(&mut draft.manifest.backup);
        draft.manifest.roster = Some(Id::of(&roster));
        let mut own_files = request.files.clone();
        own_files.push((roster::FILE_NAME.to_owned(), roster));
        let root = draft.write_trees(&copier, &mut uploader, own_files).await?;
        uploader.counts().copy_to(&mut draft.manifest.backup);
        // Before the commit, so that no interruption leaves a note that explains a finished backup's packs.
        repository.note_end(&job, tag).await?;
        let stored = self.commit(&index, root, draft).await?;
        // The next prune needs an earlier attempt's notes to tell its strays from a missing backup's.
        let has_strays = index.strays().next().is_some();
        let kept = if has_strays { &listed[..] } else { &[] };
        if let Err(error) = self.notes.remove(kept).await {
            tracing::debug!(%error, "can't remove a backup's progress notes");
        }
        Ok(stored)
    }

    fn finished(&self, backups: &[Stored]) -> Option<Stored> {
        backups
            .iter()
            .find(|it| it.manifest.token == self.request.token)
            .cloned()
    }

    /// Fails if the list of chunks would not fit in a tree.
    fn is_compact(&self, plans: &[Plan]) -> Result<bool, Error> {
        let count = |is_compact| {
            plans
                .iter()
                .map(|it| it.chunks.blob_count(is_compact))
                .sum::<u64>()
        };
        let is_compact = !self.request.is_compatible && count(false) > PLAIN_CHUNKS_MAX;
        require(
            count(is_compact) <= CHUNKS_MAX,
            "the volumes are too large for one backup, which holds 60 million chunks. Back them up in several groups",
        )?;
        Ok(is_compact)
    }

    /// Returns the volumes that can't be read, each with the reason. It fails if that is all of them.
    async fn copy_volumes(
        &self,
        copier: &Copier<'_>,
        uploader: &mut Uploader<'_>,
        plans: &[Plan],
    ) -> Result<BTreeMap<String, String>, Error> {
        // A client's files describe all of their volumes.
        let may_be_partial = !self.request.is_compatible && self.request.staged.is_none();
        let mut left_out = BTreeMap::new();
        for (number, (volume, plan)) in self.request.volumes.iter().zip(plans).enumerate() {
            match copier
                .copy_volume(uploader, number, &volume.image, plan)
                .await
            {
                Err(Error::Volume(VolumeError::Failed(why)))
                    if may_be_partial && left_out.len() + 1 < plans.len() =>
                {
                    left_out.insert(volume.description.name.clone(), format!("{why:.200}"));
                }
                Err(error @ Error::Volume(_)) => {
                    // The store still works, so the next attempt can have everything that was read.
                    if uploader.flush().await.is_ok() {
                        let _ = uploader.checkpoint().await;
                    }
                    return Err(error);
                }
                copied => copied?,
            }
        }
        left_out.extend(self.request.left_out.clone());
        Ok(left_out)
    }

    async fn plan(&self, index: &Arc<Index>, backups: &[Stored]) -> Result<Vec<Plan>, Error> {
        let (mut plans, mut root) = (Vec::new(), None);
        for volume in &self.request.volumes {
            let base = match self.base(index, backups, volume, &mut root).await {
                Err(Error::Unreadable { .. }) => None,
                base => base?,
            };
            plans.push(plan::plan(self.repository, index, volume, base, self.meter).await?);
        }
        Ok(plans)
    }

    /// `root` keeps the last parent's tree, which the next volume usually needs too.
    async fn base(
        &self,
        index: &Index,
        backups: &[Stored],
        volume: &BackupVolume<I>,
        root: &mut Option<(Id, Tree)>,
    ) -> Result<Option<Base>, Error> {
        let Some(parent) = &volume.parent else {
            return Ok(None);
        };
        let mut expected = self.request.snapshot.clone();
        expected.snapshot_id = parent.base_snapshot_id;
        // `restic tag` gives a backup another id, so any backup of the base snapshot will do.
        let candidates = backups
            .iter()
            .filter(|it| it.manifest.backup.snapshot == expected);
        let candidates = candidates.filter_map(|stored| {
            let backup = &stored.manifest.backup;
            let number = backup.volumes.iter().position(|it| {
                it.id == volume.description.id && backup.volume_time_ms(&it.name) == parent.time_ms
            })?;
            Some((stored, number))
        });
        let Some((stored, number)) =
            candidates.max_by_key(|(it, _)| it.manifest.backup.id == parent.backup_id)
        else {
            return Ok(None);
        };
        let tree = match root.take() {
            Some((id, tree)) if id == stored.tree => tree,
            _ => tree::reader::read(self.repository, index, stored.tree, self.meter).await?,
        };
        let chunks = stored
            .chunks(&root.insert((stored.tree, tree)).1, number)
            .await?;
        Ok(Some(Base {
            snapshot_id: parent.base_snapshot_id,

            chunks,
        }))
    }

    async fn commit(&self, index: &Index, root: Id, mut draft: Draft) -> Result<Stored, Error> {
        let Self {
            repository,
            request,
            ..
        } = *self;
        // An earlier attempt may still have been running.
        if let Some(done) = self.finished(&repository.read_backups("").await?.0) {
            return Ok(done);
        }
        self.lock.confirm().await?;
        if index.is_outdated(repository).await? {
            return Err(Error::LockLost);
        }
        if let Some(set) = &request.set {
            draft.manifest.backup.sequence = repository.claim(&set.name, &set.writer).await?;
        }
        draft.write_snapshot(repository, self.lock, root).await
    }

    fn draft(
        &self,
        plans: Vec<Plan>,
        files: Files,
        left_out: BTreeMap<String, String>,
        is_compact: bool,
    ) -> Draft {
        let request = self.request;
        let (mut root, mut volumes, mut chunk_bytes) = (files.top, Vec::new(), Vec::new());
        for (BackupVolume { description, .. }, Plan { chunks, .. }) in
            request.volumes.iter().zip(plans)
        {
            if !left_out.contains_key(&description.name) {
                volumes.push(Arc::new(description.clone()));
                chunk_bytes.push(chunks.grid.chunk_bytes);
                root.insert(
                    image_name(&description.name),
                    Entry::Volume { chunks, is_compact },
                );
            }
        }
        let manifest = Manifest {
            version: if is_compact {
                COMPACT_VERSION
            } else {
                MANIFEST_VERSION
            },
            token: request.token.clone(),
            chunk_bytes,
            file_lists: files.lists,
            roster: None,
            backup: Backup {
                labels: files.labels,
                files: request.staged.as_ref().map(|_| files.count as u64),
                time_ms: request.time_ms,
                later_times_ms: request.later_times_ms.clone(),
                begun_ms: request.begun_ms,
                cluster_name: request.cluster_name.clone(),
                snapshot: request.snapshot.clone(),
                snapshot_name: request.snapshot_name.clone(),
                set: request.set.as_ref().map(|it| it.name.clone()),
                volumes,
                left_out,
                cluster_volumes: request.cluster_volumes.clone(),
                schedules: Arc::new(request.schedules.clone()),
                ..Backup::default()
            },
        };
        let own = BTreeMap::from_iter(files.lists_file.map(|it| (LISTS_NAME.to_owned(), it)));
        Draft {
            manifest,
            root,
            own,
        }
    }
}
