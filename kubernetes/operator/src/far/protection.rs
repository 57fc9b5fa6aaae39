//! The protection of a schedule's volumes.

use crate::site::{Site, namespace_of};
use crate::workers::subject;
use isthmus_api::{ChangeProtection, CreateProtection, Protection, ProtectionPlan, endpoints};
use isthmus_resources::{Error, MigrationSchedule};
use kube::ResourceExt;

/// At the source only migrations cut points, because each needs its objects. A protection must have a pace, so it gets the slowest.
const HARDLY_EVER: &str = "0 0 1 1 *";
/// The RPO that draws a warning is twice the interval, and this for the transfer.
const TRANSFER_SECONDS: u64 = 60;

/// What cuts the points.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// The source's migrations.
    Migrations,
    /// The storage, while the applications run at the destination.
    Storage,
}

/// The protection of this name, if the storage has it.
pub async fn find(site: &Site, name: &str) -> Result<Option<Protection>, Error> {
    let all = site
        .storage
        .confirmed(endpoints::list_protections())
        .await?
        .items;
    Ok(all.into_iter().find(|it| it.name == name))
}

/// The same for one that must be there.
pub async fn get(site: &Site, name: &str) -> Result<Protection, Error> {
    site.storage.call(endpoints::get_protection(name)).await
}

/// A protection's state, for a message.
pub fn told(protection: &Protection) -> String {
    let Protection { name, role, .. } = protection;
    let behind = protection.transfer.as_ref().and_then(|it| it.behind_bytes);
    match (behind, protection.problems.first()) {
        (Some(bytes), _) => format!(
            "protection {name} has {} MiB left to send",
            bytes.div_ceil(1 << 20)
        ),
        (None, Some(problem)) => format!("protection {name}: {}; {}", problem.reason, problem.next),
        (None, None) => format!("protection {name} has the role {role:?} here"),
    }
}

/// Refuses a name, from a status that another cluster may have written, unless it is empty or one of the schedule's own.
pub fn check_own(schedule: &MigrationSchedule, name: &str) -> Result<(), Error> {
    match name.is_empty() || name.starts_with(&family(schedule)) {
        true => Ok(()),
        false => Err(Error::Refused(format!(
            "protection {name:.70} does not belong to MigrationSchedule {}",
            schedule.name_any()
        ))),
    }
}

/// How the names of a schedule's protections begin, in every cluster that has the schedule.
fn family(schedule: &MigrationSchedule) -> String {
    let namespace = namespace_of(schedule);
    format!(
        "app-{namespace:.20}-{}-",
        hash(&format!("{namespace}/{}", schedule.name_any()))
    )
}

fn hash(text: &str) -> String {
    blake3::hash(text.as_bytes()).to_hex()[..8].to_owned()
}

/// Makes the schedule's protection cover exactly these sorted volumes. Returns it as it was found or made.
///
/// It is found by its volumes, so the same schedule at the other site of the storage cluster goes on with it.
pub async fn ensure(
    site: &Site,
    schedule: &MigrationSchedule,
    peer: &str,
    volumes: &[String],
    interval_seconds: i64,
) -> Result<Protection, Error> {
    let family = family(schedule);
    let own = format!("{family}{}", hash(&schedule.uid().unwrap_or_default()));
    let all = site
        .storage
        .confirmed(endpoints::list_protections())
        .await?
        .items;
    let owners = Vec::from_iter(
        all.iter()
            .filter(|it| it.volumes.iter().any(|it| volumes.contains(it))),
    );
    if let Some(other) = owners
        .iter()
        .find(|it| !it.name.starts_with(&family) || it.name != owners[0].name)
    {
        return Err(Error::Refused(format!(
            "a volume belongs to protection {0}, and can be in only one; delete the schedule or VolumeReplication that made it, and run `domain-ctl delete protection {0}`",
            other.name
        )));
    }
    let Some(protection) = owners
        .first()
        .copied()
        .or(all.iter().find(|it| it.name == own))
    else {
        let plan = plan(volumes, interval_seconds, Pace::Migrations);
        let wanted = CreateProtection {
            name: own,
            peer: peer.to_owned(),
            plan,
            reason: subject(schedule),
        };
        return site
            .storage
            .call(endpoints::create_protection(&wanted))
            .await;
    };
    if protection.peer.as_deref() != Some(peer) {
        return Err(Error::Refused(format!(
            "protection {0} uses a different peer than the ClusterPair; run `domain-ctl delete protection {0}`",
            protection.name
        )));
    }
    if !protection.serves {
        return Err(Error::Refused(format!(
            "this cluster does not serve the volumes: {}",
            told(protection)
        )));
    }
    adjust(
        site,
        protection,
        volumes,
        interval_seconds,
        Pace::Migrations,
    )
    .await?;
    Ok(protection.clone())
}

/// Changes the plan of a protection that serves here, if it differs.
pub async fn adjust(
    site: &Site,
    protection: &Protection,
    volumes: &[String],
    interval_seconds: i64,
    pace: Pace,
) -> Result<(), Error> {
    let plan = plan(volumes, interval_seconds, pace);
    let ours = |it: &ProtectionPlan| (it.volumes.clone(), it.every_seconds, it.rpo_target_seconds);
    if ours(&plan) != ours(&protection.plan) {
        let change = ChangeProtection {
            plan,
            reason: String::new(),
        };
        site.storage
            .call(endpoints::change_protection(&protection.name, &change))
            .await?;
    }
    Ok(())
}

fn plan(volumes: &[String], interval_seconds: i64, pace: Pace) -> ProtectionPlan {
    let seconds = interval_seconds.unsigned_abs().max(1);
    ProtectionPlan {
        volumes: volumes.to_vec(),
        cron: (pace == Pace::Migrations).then(|| HARDLY_EVER.to_owned()),
        every_seconds: (pace == Pace::Storage).then_some(seconds),
        rpo_target_seconds: Some(seconds.saturating_mul(2).saturating_add(TRANSFER_SECONDS)),
        ..ProtectionPlan::default()
    }
}
