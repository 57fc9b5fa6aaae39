//! Makes a backup: plan from the parent and the changes, read and upload what is missing, write the trees and the index, claim
//! the set's head, write the snapshot.

pub(crate) mod copier;
mod files;
pub(crate) mod notes;
mod plan;
pub(crate) mod request;
mod uploader;

use crate::error::Error;
use crate::id::Id;
use crate::index::Index;
use crate::lock::Lock;
use crate::meter::Meter;
use crate::repository::Repository;
use crate::snapshot::{
    self, Backup, MANIFEST_BYTES_MAX, MANIFEST_NAME, MANIFEST_VERSION, Manifest, OWN_FOLDER,
    Stored, image_name,
};
use crate::staging::Staged;
use crate::task::blocking;
use crate::tree::writer::{Entry, TreePack};
use crate::tree::{self, Tree};
use copier::Copier;
use files::{Files, LISTS_NAME};
use isthmus_transfer::Image;
use notes::{Counts, Notes};
use plan::{Base, Plan};
use request::{BackupRequest, BackupVolume};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;
use uploader::Uploader;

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
        let outcome = Box::pin(run.run(staged)).await;
        if outcome.is_ok() {
            notes.remove().await;
        }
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
    async fn run(&self, staged: Option<Staged>) -> Result<Backup, Error> {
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
        repository.keep_reserve().await?;
        let index = Index::load(repository, meter).await?;
        let plans = self.plan(&index, backups).await?;
        let earlier = self.notes.apply(&plans, &index, meter).await?;
        for plan in plans.clone() {
            meter.planned(blocking(move || copier::unknown_bytes(&plan)).await?);
        }
        let mut uploader = Uploader::new(self.lock, self.notes, earlier, meter);
        let copier = Copier {
            repository,
            index: &index,
            meter,
        };
        let files = match staged {
            Some(staged) => files::store(&copier, &mut uploader, staged).await?,
            None => Files::default(),
        };
        for (number, plan) in plans.iter().enumerate() {
            let copied = copier
                .copy_volume(&mut uploader, number, &request.volumes[number].image, plan)
                .await;
            // The store still works, so the next attempt can have everything that was read.
            if matches!(copied, Err(Error::Volume(_))) && uploader.flush().await.is_ok() {
                let _ = uploader.checkpoint().await;
            }
            copied?;
        }
        let root = self
            .write_trees(&copier, &mut uploader, &plans, &files)
            .await?;
        uploader.write_index().await?;
        self.commit(
            &index,
            root,
            &files,
            self.manifest(&plans, &files, uploader.counts()),
        )
        .await
    }

    fn finished(&self, backups: &[Stored]) -> Option<Backup> {
        let done = backups
            .iter()
            .find(|it| it.manifest.token == self.request.token);
        done.map(|it| it.manifest.backup.clone())
    }

    async fn plan(&self, index: &Arc<Index>, backups: Vec<Stored>) -> Result<Vec<Plan>, Error> {
        let (mut plans, mut root) = (Vec::new(), None);
        for volume in &self.request.volumes {
            let base = match self.base(index, &backups, volume, &mut root).await {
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
        let candidates = backups.iter().filter(|it| {
            it.manifest.backup.snapshot == expected && it.manifest.backup.time_ms == parent.time_ms
        });
        let candidates = candidates.filter_map(|stored| {
            let number = stored
                .manifest
                .backup
                .volumes
                .iter()
                .position(|it| it.id == volume.description.id)?;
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
        let chunks = stored.chunks(&root.insert((stored.tree, tree)).1, number)?;
        Ok(Some(Base {
            snapshot_id: parent.base_snapshot_id,
            grid: stored.grid(number),
            chunks,
        }))
    }

    /// Stores the other files and both trees, and returns the root.
    async fn write_trees(
        &self,
        copier: &Copier<'_>,
        uploader: &mut Uploader<'_>,
        plans: &[Plan],
        staged: &Files,
    ) -> Result<Id, Error> {
        // In a pack with volume data, these files would keep that data from being pruned.
        uploader.flush().await?;
        let manifest = json!(self.manifest(plans, staged, uploader.counts())).to_string();
        let (mut files, mut own) = (self.request.files.clone(), BTreeMap::new());
        files.push((MANIFEST_NAME.into(), manifest.into()));
        for (name, data) in files {
            let bytes = data.len() as u64;
            let content = copier
                .copy_bytes(uploader, data, MANIFEST_BYTES_MAX as u64)
                .await?;
            own.insert(name, Entry::File { bytes, content });
        }
        uploader.flush().await?;
        own.extend(
            staged
                .lists_file
                .clone()
                .map(|it| (LISTS_NAME.to_owned(), it)),
        );
        let mut entries = staged.top.clone();
        for (volume, plan) in self.request.volumes.iter().zip(plans) {
            let entry = Entry::File {
                bytes: plan.grid.bytes,
                content: plan.chunks.clone(),
            };
            entries.insert(image_name(&volume.description.name), entry);
        }
        let (repository, time) = (self.repository.clone(), self.request.time()?);
        let written = blocking(move || {
            let mut pack = TreePack::new(repository)?;
            entries.insert(OWN_FOLDER.into(), Entry::Folder(pack.add(&own, &time)?));
            Ok((pack.add(&entries, &time)?, pack.finish()?))
        });
        let (root, (pack, file)) = written.await?;
        uploader.add_trees(pack, file).await?;
        Ok(root)
    }

    async fn commit(
        &self,
        index: &Index,
        root: Id,
        files: &Files,
        mut manifest: Manifest,
    ) -> Result<Backup, Error> {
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
        let mut paths = vec![format!("/{OWN_FOLDER}")];
        paths.extend(
            request
                .volumes
                .iter()
                .map(|it| format!("/{}", image_name(&it.description.name))),
        );
        paths.extend(files.top.keys().map(|it| format!("/{it}")));
        paths.sort();
        let time = request.time()?;
        let mut encode = |sequence: u64| {
            manifest.backup.sequence = sequence;
            let mut tags = vec!["isthmus".to_owned()];
            if let Some(set) = &request.set {
                tags.extend([format!("set={}", set.name), format!("sequence={sequence}")]);
            }
            repository.encode(&json!({
                "time": time, "tree": root, "paths": paths, "hostname": request.cluster_name,
                "username": "isthmus", "tags": tags, "isthmus": manifest,
            }))
        };
        let mut file = encode(0);
        if let Some(set) = &request.set {
            let numbered = |sequence| {
                file = encode(sequence);
                Some(Id::of(&file))
            };
            repository.claim(&set.name, &set.writer, numbered).await?;
        }
        let id = Id::of(&file);
        self.lock
            .put(format!("{}/{id}", snapshot::FOLDER), file)
            .await?;
        if let Some(set) = &request.set {
            // A takeover after this check finds the snapshot, and does not void it.
            let is_writer = repository.check_writer(&set.name, &set.writer).await;
            let void = repository.delete_void().await;
            is_writer?;
            if void?.contains(&id) {
                // The set was taken over, and back. Another attempt claims a new head.
                return Err(Error::LockLost);
            }
        }
        manifest.backup.id = id.to_string();
        Ok(manifest.backup)
    }

    fn manifest(&self, plans: &[Plan], files: &Files, counts: Counts) -> Manifest {
        let request = self.request;
        Manifest {
            version: MANIFEST_VERSION,
            token: request.token.clone(),
            chunk_bytes: plans.iter().map(|it| it.grid.chunk_bytes).collect(),
            file_lists: files.lists.clone(),
            backup: Backup {
                id: String::new(),
                sequence: 0,
                labels: files.labels.clone(),
                files: request.staged.as_ref().map(|_| files.count as u64),
                time_ms: request.time_ms,
                begun_ms: request.begun_ms,
                cluster_name: request.cluster_name.clone(),
                snapshot: request.snapshot.clone(),
                snapshot_name: request.snapshot_name.clone(),
                set: request.set.as_ref().map(|it| it.name.clone()),
                volumes: request
                    .volumes
                    .iter()
                    .map(|it| it.description.clone())
                    .collect(),
                schedules: Arc::new(request.schedules.clone()),
                read_bytes: counts.read_bytes,
                stored_bytes: counts.stored_bytes,
                metadata_bytes: counts.metadata_bytes,
            },
        }
    }
}
