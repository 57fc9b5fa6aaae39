//! A saved catalog takes the place of the present one (decision 61).
//!
//! The saved catalog decides what operators chose: names, policies, labels, schedules, domains and credentials. The newer catalog decides
//! what describes data on disks: which volumes and snapshots exist, their sizes, and where their replicas are.

use crate::answer::Refusal;
use crate::record::{
    Catalog, Lineage, RepositoryRecord, SnapshotRecord, VolumePolicy, VolumeRecord,
};
use isthmus_engine::{SnapshotId, VolumeId};
use isthmus_mutation::Mutation;

/// What a restore does beyond going back to the saved catalog, one line for each volume, snapshot or node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Differences {
    /// Items that are newer than the saved catalog and are kept.
    pub kept: Vec<String>,
    /// What the saved catalog has and can't get back, and what was chosen since and is undone.
    pub lost: Vec<String>,
}

impl Catalog {
    /// This catalog, which was saved earlier, in the place of `held`, from which a generation is then forced. The audit trail is kept.
    ///
    /// # Errors
    /// When this catalog is not one of an earlier time of the same cluster: another id, or a lineage that does not lead to `lineage`.
    pub fn restored_over(
        mut self,
        held: &Catalog,
        cluster_id: u64,
        lineage: &Lineage,
    ) -> Result<(Catalog, Differences), Refusal> {
        if self.cluster_id != cluster_id {
            return Err(Refusal::OtherCluster(cluster_id));
        }
        if self.lineage != *lineage && !lineage.descends_from(&self.lineage) {
            return Err(Refusal::Invalid(format!(
                "the snapshot is of generation {}, from which the present one ({lineage}) was not forced",
                self.lineage
            )));
        }
        let mut differences = Differences::default();
        let is_older = (held.generation, held.revision) > (self.generation, self.revision);
        if is_older && !Mutation::RestoreOnlyWhatWasSaved.is_on() {
            self.keep_data_of(held, &mut differences);
        }
        // They may have been used or revoked since.
        self.revoke_join_tokens(self.access.agreed_ms);
        self.generation = lineage.number();
        self.lineage = lineage.clone();
        if held.revision > self.revision {
            // What was done since is undone, not unsaid.
            self.audit = held.audit.clone();
            self.revision = held.revision;
        }
        Ok((self, differences))
    }

    fn keep_data_of(&mut self, held: &Catalog, differences: &mut Differences) {
        self.level = self.level.max(held.level);
        let intakes = self.jobs.running().filter_map(|(_, job)| job.intake());
        let parts = intakes.flat_map(|it| &it.volumes);
        let unfinished = Vec::from_iter(parts.filter(|it| it.1.is_new).map(|it| *it.0));
        // Jobs describe work on that data. Forcing the generation ends those that are running.
        self.jobs = held.jobs.clone();
        if !Mutation::WaitForSavedRun.is_on() {
            self.end_saved_runs(held);
        }
        self.upkeep = held.upkeep.clone();
        self.stop_permits = held.stop_permits.clone();
        for (name, saved) in self.repositories.clone() {
            // The newer catalog knows the backups and the damage since.
            if let Some(newer) = held
                .repositories
                .values()
                .find(|it| it.settings.id == saved.settings.id)
            {
                let mut record = RepositoryRecord {
                    settings: saved.settings,
                    ..newer.clone()
                };
                record.health.checks = saved.health.checks;
                self.repositories.insert(name, record);
            }
        }
        // Roles and points describe that data too, and the peers know only the newer credentials.
        self.far = held.far.clone();
        self.keep_nodes_of(held, differences);
        let volumes = std::mem::take(&mut self.volumes);
        let snapshots = std::mem::take(&mut self.snapshots);
        // Only a generation that was forced from an older catalog can lack a volume without having erased it.
        self.unheard = held.unheard.clone();
        self.unheard_images = held.unheard_images.clone();
        self.next_volume = self.next_volume.max(held.next_volume);
        self.next_snapshot = self.next_snapshot.max(held.next_snapshot);
        for (id, volume) in &held.volumes {
            self.keep_volume(*id, volume, volumes.get(id), held, differences);
        }
        for (id, saved) in volumes
            .iter()
            .filter(|(id, _)| !held.volumes.contains_key(*id))
        {
            if held.was_deleted(*id) || unfinished.contains(id) || !self.can_hold(saved) {
                // A node that was off may still hold it.
                self.unheard.push((id.0, id.0 + 1));
                let name = &saved.name;
                (differences.lost).push(format!("volume {name} ({id}) was erased since"));
            } else {
                self.note_heard_of(*id);
                self.insert_under_free_name(*id, saved.clone());
                // It left its protection when it was deleted.
                self.volumes.edit(*id, |it| it.is_standby = false);
            }
        }
        for (id, snapshot) in &held.snapshots {
            let mut snapshot = snapshot.clone();
            // A schedule with older keep rules would delete what the newer ones have kept.
            let plans = |name: &str| [&*self, held].map(|it| Some(&it.schedules.get(name)?.plan));
            (snapshot.schedule).take_if(|name| plans(name)[0] != plans(name)[1]);
            let stays = !snapshot.is_deleted && !snapshot.is_only_for_backups();
            if snapshot.is_ready() && stays && !snapshots.contains_key(id) {
                (differences.kept).push(format!("snapshot {}, taken since", snapshot.name));
            }
            self.snapshots.insert(*id, snapshot);
        }
        for (id, saved) in snapshots.iter().filter(|(_, it)| it.is_ready()) {
            self.keep_saved_snapshot(*id, saved, differences);
        }
        self.drop_what_lacks_its_origin(differences);
        self.note_undone_choices(held, differences);
    }

    fn keep_nodes_of(&mut self, held: &Catalog, differences: &mut Differences) {
        for (id, node) in &held.nodes {
            if !self.nodes.contains_key(id) {
                // A namesake was removed before this one came.
                self.nodes.retain(|_, other| other.name != node.name);
                (differences.kept).push(format!("node {}, added since", node.name));
            }
            self.nodes.insert(*id, node.clone());
        }
    }

    fn keep_volume(
        &mut self,
        id: VolumeId,
        held: &VolumeRecord,
        saved: Option<&VolumeRecord>,
        catalog: &Catalog,
        differences: &mut Differences,
    ) {
        let (mut volume, name) = (held.clone(), &held.name);
        match saved {
            None if held.origin.is_some() => {
                differences.kept.push(format!("clone {name}, made since"))
            }
            None => differences
                .kept
                .push(format!("volume {name}, created since")),
            Some(saved) => {
                if held.bytes > saved.bytes {
                    let (before, now) = (saved.bytes, held.bytes);
                    let what = format!("volume {name}, grown from {before} to {now} bytes");
                    differences.kept.push(what);
                }
                volume.bytes = held.bytes.max(saved.bytes);
                // A far copy gets each change of its source's settings only once.
                let mut protections = catalog.far.protections.values();
                let is_copy = protections.any(|it| it.details.source_settings.contains_key(&id));
                let settings = if is_copy { held } else { saved };
                volume.labels = settings.labels.clone();
                volume.policy = VolumePolicy {
                    // It says how the records on the disks were written.
                    durability: held.policy.durability,
                    ..settings.policy.clone()
                };
                // A name that is in use stays with the volume that clients reach by it.
                // A protection names its volumes itself.
                if catalog.volumes.named(&saved.name).is_none()
                    && catalog.protection_of(id).is_none()
                {
                    volume.name = saved.name.clone();
                }
                if (&volume.name, &volume.policy, &volume.labels)
                    != (name, &held.policy, &held.labels)
                {
                    let what = format!("volume {name}: changes to its name, policy or labels");
                    differences.lost.push(what);
                }
            }
        }
        if held.deletion.is_some() {
            let what = format!("volume {name} ({id}), deleted since or before: it is listed again");
            differences.kept.push(what);
        }
        self.insert_under_free_name(id, volume);
        self.note_protection(id, held.unprotected_since_ms.unwrap_or(held.created_ms));
    }

    fn can_hold(&self, volume: &VolumeRecord) -> bool {
        let mut nodes = volume.replicas.iter();
        self.volumes.len() < Catalog::VOLUMES_MAX && nodes.all(|it| self.nodes.contains_key(it))
    }

    /// A ready snapshot of the saved catalog stays as far as replicas still hold its images.
    fn keep_saved_snapshot(
        &mut self,
        id: SnapshotId,
        saved: &SnapshotRecord,
        differences: &mut Differences,
    ) {
        let mut kept = saved.clone();
        (kept.members)
            .retain(|it, _| self.volumes.contains_key(it) && !self.is_image_dropped(id, *it));
        let is_known = self
            .snapshots
            .get(&id)
            .is_some_and(SnapshotRecord::is_ready);
        if !is_known && !kept.members.is_empty() {
            kept.members
                .keys()
                .for_each(|it| self.unheard_images.note_heard_of(id, *it));
            self.snapshots.remove(id);
            if !kept.is_deleted {
                kept.name = self.free_snapshot_name(&kept.name, id);
            }
            self.snapshots.insert(id, kept);
        } else if !saved.is_deleted && self.snapshots.get(&id).is_none_or(|it| it.is_deleted) {
            (differences.lost).push(format!("snapshot {} ({id}) was deleted since", saved.name));
        }
    }

    /// Origins have lower ids than their clones, so one pass finds whole chains.
    fn drop_what_lacks_its_origin(&mut self, differences: &mut Differences) {
        for id in Vec::from_iter(self.volumes.keys().copied()) {
            let volume = &self.volumes[&id];
            if volume
                .origin
                .is_some_and(|it| !self.has_origin(it, &volume.replicas))
            {
                (differences.lost)
                    .push(format!("clone {} ({id}): its origin is gone", volume.name));
                self.unheard.push((id.0, id.0 + 1));
                self.volumes.remove(&id);
                for (snapshot, _) in self.snapshots.clone().of(id) {
                    self.snapshots
                        .edit(snapshot, |it| _ = it.members.remove(&id));
                }
            }
        }
    }

    fn note_undone_choices(&self, held: &Catalog, differences: &mut Differences) {
        for (name, schedule) in &held.schedules {
            if self
                .schedules
                .get(name)
                .is_none_or(|it| it.plan != schedule.plan)
            {
                let what = format!("schedule {name}, created or changed since; its snapshots stay");
                differences.lost.push(what);
            }
        }
        for (name, repository) in &held.repositories {
            if (self.repositories.get(name)).is_none_or(|it| it.settings != repository.settings) {
                let what = format!("repository {name}, created or changed since; its backups stay");
                differences.lost.push(what);
            }
        }
        if self.access.credentials != held.access.credentials {
            let what = "credentials that were created or revoked since: revoked ones work again";
            differences.lost.push(what.to_owned());
        }
        for (id, domain) in &self.domains {
            if held
                .domains
                .get(id)
                .is_some_and(|it| it.state != domain.state)
            {
                let (name, state) = (&domain.name, domain.state);
                (differences.lost).push(format!("cluster domain {name} goes back to {state:?}"));
            }
        }
    }
}
