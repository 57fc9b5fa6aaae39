//! The operator's commands about volumes.

use super::{Operator, VOLUMES};
use crate::regions::plan::Step;
use isthmus_catalog::{
    Answer, Catalog, Command, Durability, OnPeerLoss, Role, VolumeCommand, VolumePolicy,
};
use isthmus_engine::{BLOCK_BYTES, VolumeId};

/// Selects the volumes that have the label.
pub const SELECTOR: &str = "app=db";

impl Operator {
    pub(super) async fn create_volume(&self) -> Option<()> {
        // As in one cluster: the new volume's only in-sync replica must not be on a disk that is gone already.
        let end = self.end;
        (self
            .world
            .with(move |it| !it.ends[end].cluster.has_unreported_disk_loss()))
        .await
        .then_some(())?;
        let catalog = self.world.catalog(self.end).await;
        let name = VOLUMES
            .iter()
            .find(|it| catalog.volumes.named(it).is_none())?;
        let durability = match self.random().await % 4 {
            0 => Durability::Flush,
            _ => Durability::Acknowledged,
        };
        let create = VolumeCommand::Create {
            name: (*name).to_owned(),
            bytes: self.world.pick(vec![16, 64, 64, 300]).await? * BLOCK_BYTES,
            block_bytes: 4096,
            policy: VolumePolicy {
                durability,
                ..VolumePolicy::default()
            },
            replicas_per_domain: 1,
        };
        if let Answer::Volume(volume) = self.commit(Command::Volume(create)).await? {
            self.commit(Command::Volume(label(volume, true))).await;
        }
        Some(())
    }

    pub(super) async fn change_volume(&self, step: Step) -> Option<()> {
        let (volume, catalog) = (self.any_volume().await?, self.world.catalog(self.end).await);
        let record = catalog.volumes.get(&volume)?;
        let idle = Some(record.epoch);
        let command = match step {
            // The operator who chooses replicas deletes these, after the API's check.
            Step::DeleteVolume if catalog.is_unproven_copy(volume) => return None,
            Step::DeleteVolume if self.random().await.is_multiple_of(2) => {
                VolumeCommand::Delete { volume, idle }
            }
            Step::DeleteVolume => VolumeCommand::Discard {
                volume,
                idle,
                keep_ms: 3_600_000,
            },
            Step::ExpandVolume => VolumeCommand::Expand {
                volume,
                bytes: record.bytes + 16 * BLOCK_BYTES,
            },
            Step::LabelVolume { is_selected } => label(volume, is_selected),
            // A standby copy's policy is not the source's.
            Step::ChangePolicy if record.is_standby && !relocates(&catalog, volume) => return None,
            Step::ChangePolicy => VolumeCommand::ChangePolicy {
                volume,
                on_peer_loss: Some(OnPeerLoss::Suspend),
                durability: None,
                preferred_domain: None,
            },
            _ => unreachable!("{step:?} changes no volume"),
        };
        self.commit(Command::Volume(command)).await.map(drop)
    }

    pub(super) async fn any_volume(&self) -> Option<VolumeId> {
        let catalog = self.world.catalog(self.end).await;
        let volumes = VOLUMES
            .iter()
            .filter_map(|it| Some(catalog.volumes.named(it)?.0));
        self.world.pick(Vec::from_iter(volumes)).await
    }
}

/// Whether the volume's protection is sending its last points.
fn relocates(catalog: &Catalog, volume: VolumeId) -> bool {
    let role = catalog.protection_of(volume).map(|it| it.1.standing.role);
    matches!(role, Some(Role::Relocating { .. }))
}

fn label(volume: VolumeId, is_selected: bool) -> VolumeCommand {
    let changes = [("app".to_owned(), is_selected.then(|| "db".to_owned()))].into();
    VolumeCommand::Label { volume, changes }
}
