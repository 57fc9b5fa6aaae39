//! After the faults, the pair must make progress: a protection that waits forever protects nothing, and a relocation that does keeps its
//! clients out.

use crate::regions::checkers::{Rule, images};
use crate::regions::operator::{Operator, insist, until};
use crate::regions::plan::Step;
use crate::regions::world::{ENDS, Handle, PROTECTION, World};
use isthmus_catalog::{Level, ProtectionCommand, ProtectionRecord, Role};
use std::time::Duration;

/// Longer than the pause after transfers that have failed several times in a row.
const POINT_WITHIN: Duration = Duration::from_secs(150);
/// Enough for a transfer that is tried again soon.
const RETRY_WITHIN: Duration = Duration::from_secs(15);

pub async fn settle(east: &Operator, west: &Operator) -> Option<()> {
    let (world, ends) = (&east.world, [east, west]);
    for operator in ends {
        let end = operator.end;
        if world
            .with(move |it| {
                it.protection(end)
                    .is_some_and(|it| it.details.options.is_suspended)
            })
            .await
        {
            insist(|| operator.command(ProtectionCommand::Suspend(false))).await;
        }
        operator.cancel_demotion().await;
    }
    until_roles_rest(world).await?;
    tokio::join!(east.check_claimed_point(), west.check_claimed_point());
    let source = choose_source(ends).await?;
    ends[1 - source].receive_a_point().await?;
    ends[1 - source].check_claimed_point().await;
    ends[east.random().await as usize % 2]
        .take_for_far_copies(Step::Relocate)
        .await?;
    until_roles_rest(world).await
}

/// Waits until each end knows the other's role, and no change of the roles is under way.
async fn until_roles_rest(world: &Handle) -> Option<()> {
    let relocates = |it: &ProtectionRecord| matches!(it.standing.role, Role::Relocating { .. });
    let is_busy = move |it: &ProtectionRecord| {
        relocates(it)
            || it.restore.is_some()
            || matches!(it.standing.role, Role::FailingOver { .. })
    };
    let rests = move |world: &World| {
        world.has_lost_last_point()
            || world.pair().is_none_or(|it| {
                have_heard(it)
                    && !it.into_iter().any(is_busy)
                    && (world.source().is_some() || world.may_need_choice())
            })
    };
    if until(world, POINT_WITHIN, rests).await {
        return Some(());
    }
    let reported = world.with(move |world| {
        let rule = match world.pair()?.into_iter().any(relocates) {
            true => Rule::RelocationEnds,
            false => Rule::RoleProgress,
        };
        world.violate(
            rule,
            format!(
                "a change of the roles does not end: {}",
                world.describe_roles()
            ),
        );
        None
    });
    reported.await
}

/// Returns the source. If the ends do not agree on one, the operator fails over at either end, and reverses the other.
async fn choose_source(ends: [&Operator; 2]) -> Option<usize> {
    let (world, first) = (&ends[0].world, ends[0].random().await as usize % 2);
    let steps = |end: usize| {
        [
            (end, Step::Confirm),
            (end, Step::FailOver { to_older: false }),
            (1 - end, Step::Reverse),
        ]
    };
    for (end, step) in [first, 1 - first].into_iter().flat_map(steps) {
        if world
            .with(|it| it.pair().is_none() || it.source().is_some())
            .await
        {
            break;
        }
        world
            .with(move |it| it.note("operator", || format!("{step:?} at {}", ENDS[end])))
            .await;
        ends[end].take_for_far_copies(step).await;
        until_roles_rest(world).await?;
    }
    let chosen = world.with(|world| {
        if world.pair().is_some() && world.source().is_none() {
            world.violate(
                Rule::RoleProgress,
                format!(
                    "no command makes one end the source: {}",
                    world.describe_roles()
                ),
            );
        }
        world.source()
    });
    chosen.await
}

fn have_heard([east, west]: [&ProtectionRecord; 2]) -> bool {
    [(east, west), (west, east)]
        .into_iter()
        .all(|(ours, theirs)| {
            ours.heard.as_ref().is_some_and(|it| {
                (&it.standing, it.is_doubted, it.request)
                    == (&theirs.standing, theirs.is_doubted, theirs.request)
            })
        })
}

impl World {
    /// A fault may have interrupted a second pairing, taken one end back to before it, or destroyed a key.
    pub fn may_need_pairing(&self) -> bool {
        let mut steps = self.plan.steps.iter();
        steps.any(|it| matches!(it.step, Step::Unpair { .. } | Step::Reinstall { .. }))
            || (0..2).any(|end| self.lacks_peer_key(end))
    }

    /// Both ends of the protection, if they have the same one.
    fn pair(&self) -> Option<[&ProtectionRecord; 2]> {
        Some([self.protection(0)?, self.protection(1)?]).filter(|[east, west]| east.id == west.id)
    }

    /// Whether a receiver below level 4 has lost the point that was handed over, and asks the operator to act. It can't fetch a point again.
    fn has_lost_last_point(&self) -> bool {
        self.pair().is_some_and(|pair| {
            (0..2).any(|end| {
                let (catalog, record) = (self.catalog(end), pair[end]);
                catalog.level < Level::FOURTH
                    && matches!(
                        (record.standing.role, pair[1 - end].standing.role),
                        (Role::Receiver, Role::HandedOver { .. })
                    )
                    && (catalog.volumes.values().any(|it| it.loss.is_some())
                        || catalog.lineage.number() > 0
                        || self.ends[end].cluster.scenario().has_rollbacks())
                    && record
                        .problem
                        .as_ref()
                        .is_some_and(|it| it.contains("fail over at the old source"))
            })
        })
    }

    /// The end that serves, if the other one is its receiver.
    fn source(&self) -> Option<usize> {
        let pair = self.pair()?;
        (0..2).find(|end| pair[*end].serves() && pair[1 - end].standing.role == Role::Receiver)
    }

    /// Without a failover, a lost point or lost commits, the ends must agree on their roles by themselves.
    fn may_need_choice(&self) -> bool {
        let has_lost = |end: usize| {
            self.catalog(end).lineage.number() > 0
                || self.ends[end].cluster.scenario().all_go_back()
        };
        self.checkers.may_both_serve
            || (0..2).any(has_lost)
            || self.plan.steps.iter().any(|it| {
                matches!(
                    it.step,
                    Step::DeletePoint
                        | Step::DeleteProtection
                        | Step::DeleteWithCopies
                        | Step::Reinstall { .. }
                )
            })
    }

    fn describe_roles(&self) -> String {
        let described = (0..2).filter_map(|end| {
            let shown = self.shown_protection(end)?;
            let problems = Vec::from_iter(shown.problems.iter().map(|it| &it.reason));
            Some(format!("{} is {:?} {problems:?}", ENDS[end], shown.role))
        });
        Vec::from_iter(described).join(", ")
    }
}

impl Operator {
    pub(super) async fn renew_pairing(&self) {
        let is_needed = self
            .world
            .with(|it| it.plan.setup.point_every_seconds.is_some() && it.may_need_pairing());
        if is_needed.await {
            insist(|| self.pair()).await;
        }
    }

    /// None if no new point arrives.
    async fn receive_a_point(&self) -> Option<()> {
        let (world, end) = (&self.world, self.end);
        let last = world
            .with(move |it| Some(it.protection(1 - end)?.last_number))
            .await?;
        self.other().command(ProtectionCommand::Sync).await;
        let newest = move |it: &World| {
            it.catalog(end)
                .usable_points(it.protection(end)?)
                .next_back()
        };
        let has_arrived = move |it: &World| newest(it).is_some_and(|it| it.id.number > last);
        // The volumes that do not exist are always named.
        let is_explained = |it: &World| {
            let mut problems = (0..2).filter_map(|end| it.protection(end)).flat_map(|it| {
                it.problem
                    .iter()
                    .chain(&it.refusal)
                    .chain(&it.details.cut_failure)
            });
            problems.any(|it| !it.starts_with("volumes are left out"))
        };

        // A problem may be left over from the faults.
        until(world, RETRY_WITHIN, has_arrived).await;
        if !until(world, POINT_WITHIN, move |it| {
            has_arrived(it) || is_explained(it)
        })
        .await
        {
            let what = format!(
                "{}: no point after {last} arrives, and no end says why",
                ENDS[end]
            );
            world.violate(Rule::PointProgress, what).await;
        }
        world.with(move |it| has_arrived(it).then_some(())).await
    }

    pub(super) async fn check_claimed_point(&self) -> Option<()> {
        let (world, end) = (&self.world, self.end);
        let claimed = world.with(move |world| {
            let (catalog, record) = (world.catalog(end), world.protection(end)?);
            let point = catalog.usable_points(record).next_back().filter(|_| {
                record.standing.role == Role::Receiver && catalog.level >= Level::FOURTH
            })?;
            Some((
                point.id.number,
                world.images_of(end, catalog, point.snapshot),
            ))
        });
        let (number, claimed) = claimed.await?;
        for image in claimed {
            if images::read(world, image).await.is_none() {
                let checked = world.with(move |world| {
                    images::locate(world, image)?;
                    let shown = world.shown_protection(end)?;
                    let is_warned = shown.problems.iter().any(|it| !it.reason.contains("volumes are left out"));
                    let what = format!("{}: no replica can read {} in point {number} of {PROTECTION}, which has no problem", ENDS[end], image.volume);
                    (!is_warned).then(|| world.violate(Rule::PointClaim, what))
                });
                checked.await;
            }
        }
        Some(())
    }
}
