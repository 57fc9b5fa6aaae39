//! The operator sets both clusters up, takes the plan's steps at their times, and then lets the run settle.
//!
//! Commands go through the real planners. One that is refused, or finds no majority, is not repeated.

pub mod backups;
mod drills;
pub mod far;
pub mod streams;
mod volumes;

use super::link::Cut;
use super::plan::{PlannedStep, Side, Step};
use super::process::now;
use super::seams::Adapter;
use super::settling;
use super::world::{ENDS, Handle, World};
use crate::scenario::Micros;
use crate::schedule::MICROSECOND;
use isthmus_advice::rejection::Rejection;
use isthmus_catalog::{Answer, Command, JobCommand};
use isthmus_runtime::{Instant, detach, sleep};
use isthmusd_workers::Node;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The names of the volumes that are protected and backed up. The scenarios' commands use them too.
pub const VOLUMES: [&str; 3] = ["v1", "v2", "v3"];
const COMMIT_WITHIN: Duration = Duration::from_secs(5);
const LOOK: Duration = Duration::from_millis(250);
const SET_UP_TRIES: usize = 40;

/// The operator at one cluster.
#[derive(Clone)]
pub struct Operator {
    pub world: Handle,
    pub end: usize,
}

pub async fn run(world: Handle) {
    let first = Operator {
        world: world.clone(),
        end: 0,
    };
    detach(async move {
        tokio::join!(first.set_up(true), first.other().set_up_alone());
    });
    let mut deletions = Vec::new();
    for PlannedStep { at_us, side, step } in world.with(|it| it.plan.steps.clone()).await {
        sleep_until(at_us).await;
        let end = world.with(move |world| {
            let end = world.end_of(side);
            world.note("operator", || format!("{step:?} at {}", ENDS[end]));
            end
        });
        let operator = Operator {
            world: world.clone(),
            end: end.await,
        };
        let (is_running, ended) = tokio::sync::oneshot::channel::<()>();
        deletions.extend(matches!(step, Step::Forget | Step::ForgetVolume).then_some(ended));
        detach(async move {
            operator.take(step).await;
            drop(is_running);
        });
    }
    sleep_until(world.with(|it| it.plan.setup.faults_end_us).await).await;
    // A slow store delays them. No check can know of a backup that the other cluster deletes afterwards.
    for ended in deletions {
        _ = ended.await;
    }
    settling::run(&world).await;
    world.with(|it| it.is_over = true).await;
}

impl World {
    /// While both ends send, or neither does, the first one counts as the source.
    fn end_of(&self, side: Side) -> usize {
        let sends = |end| {
            self.protection(end)
                .is_some_and(|it| it.standing.role.sends())
        };
        let source = usize::from(sends(1) && !sends(0));
        if side == Side::Source {
            source
        } else {
            1 - source
        }
    }

    /// Takes a step that is a fault of the link or the store.
    fn strike(&mut self, end: usize, step: Step) {
        let (now, end_us) = (self.now, self.plan.setup.faults_end_us);
        let until = |for_us: Micros| (now + for_us * MICROSECOND).min(end_us * MICROSECOND);
        match step {
            Step::CutLink { for_us } => self.routes.0.push((Cut::All, until(for_us))),
            Step::CutSite { site, for_us } => {
                self.routes.0.push((Cut::Site(end, site), until(for_us)))
            }
            Step::CutOutgoing { for_us } => self.routes.0.push((Cut::Outgoing(end), until(for_us))),
            Step::StoreDown { for_us } => self.bucket.state().down_until = until(for_us),
            Step::StoreFlaky { for_us } => self.bucket.state().flaky_until = until(for_us),
            Step::OutdateMarks { for_us } => self.outdates_marks_until[end] = until(for_us),
            Step::RepeatWrites { for_us } => self.repeats_writes_until[end] = until(for_us),
            Step::Damage { damage } => {
                let path = self.bucket.state().harm(damage);
                self.note("store", || format!("harms {path:?}"));
            }
            _ => unreachable!("{step:?} is the operator's"),
        }
    }
}

impl Operator {
    pub fn other(&self) -> Operator {
        Operator {
            world: self.world.clone(),
            end: 1 - self.end,
        }
    }

    /// Commits at any able node. None if it is refused or not answered.
    pub async fn commit(&self, command: Command) -> Option<Answer> {
        let end = self.end;
        let asked = self.world.with(move |world| {
            let node = world.pick(world.able_nodes(end))?;
            let cluster = &mut world.ends[end].cluster;
            let request = cluster.dated(command);
            Some(cluster.commit_at(node, request, COMMIT_WITHIN))
        });
        match asked.await?.await.ok()?.ok()? {
            Answer::Refused(refusal) => self.refused(refusal.to_string()).await,
            answer => Some(answer),
        }
    }

    /// Runs work at any able node, as a handler of the admin API would.
    async fn at_node<T: Send + 'static, F: Future<Output = T> + Send>(
        &self,
        work: impl FnOnce(Arc<Node>, Adapter) -> F + Send + 'static,
    ) -> Option<T> {
        let end = self.end;
        let asked = self.world.with(move |world| {
            let node = world.pick(world.able_nodes(end))?;
            Some(world.run_at((end, node), work))
        });
        asked.await?.await.ok()
    }

    async fn refused<T>(&self, why: String) -> Option<T> {
        (self
            .world
            .with(|it| it.note("operator", || format!("is refused: {}", { why }))))
        .await;
        None
    }

    /// A planner's result, unless it is a refusal.
    async fn unless_refused<T>(&self, planned: Result<T, Rejection>) -> Option<T> {
        match planned {
            Ok(plan) => Some(plan),
            Err(rejection) => self.refused(rejection.error.to_string()).await,
        }
    }

    async fn wall_ms(&self) -> u64 {
        let end = self.end;
        self.world
            .with(move |it| it.ends[end].cluster.wall_ms())
            .await
    }

    async fn sleep_during_faults(&self, for_us: Micros) {
        let end_us = self.world.with(|it| it.plan.setup.faults_end_us).await;
        sleep_until((now() / MICROSECOND + for_us).min(end_us)).await;
    }

    pub async fn random(&self) -> u64 {
        self.world.with(|it| it.random.next_u64()).await
    }

    async fn take(self, step: Step) -> Option<()> {
        let (world, end) = (&self.world, self.end);
        match step {
            Step::CutLink { .. }
            | Step::CutSite { .. }
            | Step::CutOutgoing { .. }
            | Step::StoreDown { .. }
            | Step::StoreFlaky { .. }
            | Step::RepeatWrites { .. }
            | Step::OutdateMarks { .. }
            | Step::Damage { .. } => {
                world.with(move |it| it.strike(end, step)).await;
            }
            Step::FillDisks { for_us } => {
                let is_full = world
                    .with(move |it| Arc::clone(&it.disks.are_nearly_full[end]))
                    .await;
                is_full.store(true, Relaxed);
                self.sleep_during_faults(for_us).await;
                is_full.store(false, Relaxed);
            }
            Step::HideBackups { for_us } => {
                world.with(|it| it.bucket.state().hide_backups()).await;
                self.sleep_during_faults(for_us).await;
                world.with(|it| it.bucket.state().show_backups()).await;
            }
            Step::Reinstall { keeps_id } => {
                let was_source = world.with(move |world| {
                    let was_source = world.end_of(Side::Source) == end;
                    world.reinstall(end, keeps_id);
                    was_source
                });
                self.set_up(was_source.await).await;
            }
            Step::CreateVolume => self.create_volume().await?,
            Step::DeleteVolume
            | Step::ExpandVolume
            | Step::LabelVolume { .. }
            | Step::ChangePolicy => self.change_volume(step).await?,
            Step::Export {
                only_changes,
                is_truncated,
            } => self.export(only_changes, is_truncated).await?,
            Step::CancelJob => {
                let running =
                    Vec::from_iter(world.catalog(end).await.jobs.running().map(|it| it.0));
                let job = world.pick(running).await?;
                self.commit(Command::Job(JobCommand::Cancel { job }))
                    .await?;
            }
            Step::Drill => self.drill_any_copy().await?,
            Step::RotateKeys
            | Step::BackUp
            | Step::BackUpSnapshot
            | Step::RestoreAndCancel
            | Step::RestoreAll
            | Step::Restore { .. }
            | Step::Check
            | Step::Prune
            | Step::Forget
            | Step::ForgetVolume
            | Step::TakeOver => {
                self.take_for_backups(step).await?;
            }
            _ => self.take_for_far_copies(step).await?,
        }
        Some(())
    }

    /// The script that sets a cluster up, also after a reinstallation.
    async fn set_up(&self, is_source: bool) {
        if is_source {
            for _ in 0..1 + self.random().await % 2 {
                insist(|| self.create_volume()).await;
            }
        }
        let plan = self.world.with(|it| {
            (
                it.plan.setup.point_every_seconds,
                it.plan.setup.backup_every_seconds,
            )
        });
        let (point_every, backup_every) = plan.await;
        if point_every.is_some() {
            insist(|| self.pair()).await;
        }
        if point_every.is_some() && is_source {
            insist(|| self.protect()).await;
        }
        self.clone().set_up_alone().await;
        if let Some(seconds) = backup_every.filter(|_| is_source) {
            insist(|| self.create_schedule(seconds)).await;
        }
    }

    /// The part of it that needs no volume and no peer.
    async fn set_up_alone(self) {
        if self.world.with(|it| it.plan.setup.has_repository).await {
            insist(|| self.enter_keys()).await;
        }
    }
}

/// Repeats a command for a while, until it succeeds.
pub async fn insist<T, F: Future<Output = Option<T>>>(command: impl Fn() -> F) -> Option<T> {
    for _ in 0..SET_UP_TRIES {
        if let Some(result) = command().await {
            return Some(result);
        }
        sleep(Duration::from_millis(500)).await;
    }
    None
}

/// Returns whether the condition has come true in time.
pub async fn until(
    world: &Handle,
    within: Duration,
    is_true: impl Fn(&World) -> bool + Clone + Send + 'static,
) -> bool {
    let begun = Instant::now();
    loop {
        let is_true = is_true.clone();
        if world.with(move |it| is_true(it)).await {
            return true;
        }
        if begun.elapsed() > within {
            return false;
        }
        sleep(LOOK).await;
    }
}

async fn sleep_until(at_us: Micros) {
    sleep(Duration::from_nanos(
        (at_us * MICROSECOND).saturating_sub(now()),
    ))
    .await;
}
