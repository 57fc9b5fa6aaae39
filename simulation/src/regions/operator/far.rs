//! The operator's commands about the peer and the protection.

use super::volumes::SELECTOR;
use super::{Operator, VOLUMES};
use crate::regions::link::{AUTHORITY, address, fingerprint};
use crate::regions::plan::Step;
use crate::regions::world::{ENDS, PROTECTION};
use isthmus_advice::far::{plan, roles};
use isthmus_catalog::{
    Command, Contact, FarCommand, Pace, Pairing, PeerChange, PeerCommand, PeerLimit,
    ProtectionCommand, ProtectionPlan, RelocationRequest, SnapshotCommand, Subjects,
};
use isthmusd_workers::far::calls::seal;

impl Operator {
    pub async fn command(&self, command: ProtectionCommand) -> Option<()> {
        if matches!(
            command,
            ProtectionCommand::FailOver { .. } | ProtectionCommand::Confirm
        ) {
            self.world
                .with(|it| it.checkers.may_both_serve = true)
                .await;
        }
        let command = FarCommand::Protection(PROTECTION.to_owned(), command);
        self.commit(Command::Far(Box::new(command))).await.map(drop)
    }

    pub async fn limit(&self, bytes_per_second_max: u64) -> Option<()> {
        let limits = Some(vec![PeerLimit {
            minutes: None,
            bytes_per_second_max,
        }]);
        (self.peer_command(PeerCommand::Change(PeerChange {
            limits,
            ..PeerChange::default()
        })))
        .await
    }

    pub async fn take_for_far_copies(&self, step: Step) -> Option<()> {
        let (end, catalog) = (self.end, self.world.catalog(self.end).await);
        let (turn, now_ms) = (self.random().await, self.wall_ms().await);
        let points = Vec::from_iter(
            catalog
                .protection(PROTECTION)
                .into_iter()
                .flat_map(|it| catalog.points(it)),
        );
        let request = RelocationRequest {
            turn,
            force: turn % 4 != 0,
        };
        let command = match step {
            Step::Protect => return self.protect().await,
            Step::Limit { bytes_per_second } => return self.limit(bytes_per_second).await,
            Step::DeletePoint => {
                let name = catalog.snapshot_name(self.world.pick(points).await?.snapshot);
                let deleted = (end, name.clone());
                self.world
                    .with(|it| it.checkers.deleted_by_hand.insert(deleted))
                    .await;
                return (self
                    .commit(Command::Snapshot(SnapshotCommand::DeleteHeld { name }))
                    .await)
                    .map(drop);
            }
            Step::Unpair { for_us } => {
                self.peer_command(PeerCommand::Delete).await?;
                self.sleep_during_faults(for_us).await;
                return self.pair().await;
            }
            Step::ChangeProtection { keep, by_label } => ProtectionCommand::Change {
                plan: self.protection_plan(keep, by_label).await?,
                chooses_volumes: true,
            },
            Step::Sync => ProtectionCommand::Sync,
            Step::ReadPoint { for_us } => {
                let read = (end, points.last()?.snapshot);
                self.world
                    .with(move |it| {
                        it.processes.keys().find(|it| it.0 == end)?;
                        Some(*it.disks.readers.lock().entry(read).or_insert(it.now))
                    })
                    .await?;
                self.sleep_during_faults(for_us).await;
                return self
                    .world
                    .with(move |it| it.disks.readers.lock().remove(&read).map(drop))
                    .await;
            }
            Step::Suspend { for_us } => {
                self.command(ProtectionCommand::Suspend(true)).await;
                self.sleep_during_faults(for_us).await;
                ProtectionCommand::Suspend(false)
            }
            Step::Relocate => {
                self.unless_refused(roles::relocation(&catalog, PROTECTION, None, request))
                    .await??
            }
            Step::Demote => ProtectionCommand::Demote(request),
            Step::CancelRelocation => ProtectionCommand::CancelRelocation,
            Step::Confirm => ProtectionCommand::Confirm,
            Step::DeleteProtection => ProtectionCommand::Delete {
                force: turn % 2 == 0,
            },
            Step::DeleteWithCopies => ProtectionCommand::DeleteWithCopies,
            Step::FailOver { to_older } => {
                let number = self
                    .world
                    .pick(points)
                    .await
                    .filter(|_| to_older)
                    .map(|it| it.id.number);
                let planned = roles::failover(&catalog, PROTECTION, number, now_ms);
                let point = self
                    .unless_refused(planned)
                    .await?
                    .point
                    .map(|it| it.number);
                ProtectionCommand::FailOver { point, turn }
            }
            Step::Reverse => {
                self.unless_refused(roles::reverse(&catalog, PROTECTION, now_ms))
                    .await?;
                ProtectionCommand::Reverse
            }
            _ => unreachable!("{step:?} is not about far copies"),
        };
        self.command(command).await
    }

    /// Gives both ends new tokens for each other.
    pub async fn pair(&self) -> Option<()> {
        let _only_one = self
            .world
            .with(|it| it.pairing.clone())
            .await
            .lock_owned()
            .await;
        let tokens = [self.random().await, self.random().await].map(|it| format!("{it:016x}"));
        self.other().accept(tokens[0].clone(), &tokens[1]).await?;
        self.accept(tokens[1].clone(), &tokens[0]).await
    }

    pub(super) async fn protect(&self) -> Option<()> {
        let keep = self.world.with(|it| it.plan.setup.keep).await;
        let (catalog, plan) = (
            self.world.catalog(self.end).await,
            self.protection_plan(keep, false).await?,
        );
        // The names without a volume yet join later.
        let (volumes, _) = isthmus_control::far::group(&catalog, PROTECTION, &plan.subjects);
        let (id, peer) = (self.random().await, ENDS[1 - self.end].to_owned());
        self.command(ProtectionCommand::Create {
            id,
            peer,
            plan,
            volumes,
        })
        .await
    }

    async fn protection_plan(&self, keep: u16, by_label: bool) -> Option<ProtectionPlan> {
        let seconds = self
            .world
            .with(|it| it.plan.setup.point_every_seconds)
            .await?;
        Some(ProtectionPlan {
            pace: Pace::Every { seconds },
            time_zone: "UTC".to_owned(),
            subjects: match by_label {
                true => Subjects::Selected(SELECTOR.to_owned()),
                false => Subjects::Named(VOLUMES.map(str::to_owned).into()),
            },
            keep,
            keep_remote: keep,
            rpo_ms_max: None,
        })
    }

    async fn accept(&self, presents: String, admits: &str) -> Option<()> {
        let other = 1 - self.end;
        let peer = self.world.with(move |world| {
            let cluster = &world.ends[other].cluster;
            let addresses = cluster
                .scenario()
                .world
                .data_nodes()
                .map(|it| address((other, it)));
            (cluster.catalog().cluster_id, addresses.collect())
        });
        let (cluster_id, addresses) = peer.await;
        let sealed =
            self.at_node(move |node, _| async move { seal(&node, cluster_id, presents).await });
        let token = match sealed.await? {
            Ok(token) => token,
            Err(why) => return self.refused(why).await,
        };
        let known = self.world.catalog(self.end).await;
        if known
            .peer(ENDS[other])
            .is_ok_and(|it| it.pairing.cluster_id != cluster_id)
        {
            self.peer_command(PeerCommand::Delete).await?;
        }
        let contact = Contact {
            addresses,
            is_chosen: false,
            authority: AUTHORITY.to_owned(),
        };
        let pairing = Pairing {
            cluster_id,
            contact,
            token,
            admits: fingerprint(admits),
        };
        let retention = self.world.with(|it| it.plan.setup.retention_seconds).await;
        self.peer_command(PeerCommand::Pair(
            pairing,
            plan::rights(None, Some(retention)),
        ))
        .await
    }

    async fn peer_command(&self, command: PeerCommand) -> Option<()> {
        let command = FarCommand::Peer(ENDS[1 - self.end].to_owned(), command);
        self.commit(Command::Far(Box::new(command))).await.map(drop)
    }
}
