//! A ReplicationSource with `isthmus.dev/peer`: a protection of the claim's volume, in which each sync cuts one point.

use super::object::{self, time_of_ms};
use super::step::{Halt, Run, Step, Synced};
use super::{names, tenancy};
use isthmus_api::{
    ChangeProtection, CreateProtection, DeleteProtectionQuery, Protection, ProtectionPlan,
    ProtectionRequest, ProtectionRole, endpoints,
};
use isthmus_resources::Error;

/// A protection must have a pace. With the slowest one, the trigger alone decides.
const YEAR_SECONDS: u64 = 365 * 86_400;
const RETAINED_POINTS: u16 = 24;
/// For this long, a protection that transfers nothing may just be starting.
const START_SECONDS: i64 = 30;
/// How far the storage's clock may be ahead.
const SKEW_SECONDS: i64 = 60;
/// The lowest number of a point that was cut during this sync.
const WANTED: &str = "syncPoint";
/// How far the transfer has come, and since when.
const PROGRESS: (&str, &str) = ("syncProgress", "syncProgressTime");
/// A transfer that stands still for this long is an error.
const STILL_SECONDS: i64 = 300;
/// The protection that this source last chose.
const PROTECTION: &str = "protection";
/// The volume that this source last gave to its protection.
const VOLUME: &str = "volume";

/// Takes the sync a step further.
pub async fn sync(step: &mut Step<'_>, run: &Run) -> Result<Synced, Halt> {
    let mut parameters = step.parameters();
    let peer = parameters.required("peer")?;
    let retained = parameters.number("retainLast", 1..=256)?;
    parameters.finish()?;
    tenancy::check_peer(step, &peer, &step.namespace).await?;

    let volume = tenancy::volume(step).await?;
    let (name, found) = choose(step).await?;
    if let Some(other) = found.as_ref().filter(|it| !is_own(step, it, Some(&volume))) {
        return Err(Halt::refused(format!(
            "protection {name} has another volume, or is not the source (its role is {:?}); see domain-ctl describe protection {name}",
            other.role
        )));
    }
    let newest = found
        .as_ref()
        .and_then(|it| it.points.last())
        .map_or(0, |it| it.number);
    let wanted = step.noted(WANTED).and_then(|it| it.parse::<u64>().ok());
    let Some(wanted) = wanted.filter(|it| *it <= newest + 1) else {
        step.note(WANTED, newest + 1);
        step.note(PROTECTION, &name);
        return Err(Halt::Chosen);
    };
    // The storage warns of a point that is older than two scheduled gaps. Those take long to compute, so not at every look.
    let plan = ProtectionPlan {
        every_seconds: Some(YEAR_SECONDS),
        volumes: vec![volume.clone()],
        keep_remote: Some(retained.unwrap_or(RETAINED_POINTS)),
        rpo_target_seconds: match &found {
            Some(it) if newest >= wanted => it.plan.rpo_target_seconds,
            _ => Some((run.trigger.gap_max(run.start)).map_or(YEAR_SECONDS, |it| 2 * it.as_secs())),
        },
        ..ProtectionPlan::default()
    };
    let protection = conform(step, found, (&name, &peer), plan).await?;
    step.note(VOLUME, &volume);

    // The receiver may still have higher numbers from an earlier protection of this name.
    let arrived = protection.far_point.filter(|far| {
        let mut own = protection.points.iter();
        far.number >= wanted && own.any(|it| (it.number, it.at_ms) == (far.number, far.at_ms))
    });
    if let Some(point) = arrived {
        step.note("point", point.number);
        return Ok(Synced {
            point_time: Some(time_of_ms(point.at_ms)),
            summary: format!("peer {peer} has point {}", point.number),
        });
    }
    let is_due = |ms| time_of_ms(ms).as_second() <= step.now.as_second() + SKEW_SECONDS;
    let is_cut = protection
        .points
        .last()
        .is_some_and(|it| it.number >= wanted);
    if !is_cut && !protection.next_ms.is_some_and(is_due) {
        let request = ProtectionRequest {
            reason: step.reason(),
        };
        step.site
            .storage
            .call(endpoints::sync_protection(&name, &request))
            .await?;
    }
    Err(why_not_yet(step, run, &protection, &peer).await?)
}

/// Ends the source's protection. The peer keeps its copy and its points.
pub async fn end(step: &Step<'_>) -> Result<(), Error> {
    let (name, Some(protection)) = choose(step).await? else {
        return Ok(());
    };
    let volume = match tenancy::volume(step).await {
        Err(error) if error.is_passing() => return Err(error),
        volume => volume.ok(),
    };
    match is_own(step, &protection, volume.as_ref()) {
        true => delete(step, &name).await,
        false => Ok(()),
    }
}

/// The names that the protection of this ReplicationSource may have, each with the protection that has it.
pub async fn candidates(
    step: &Step<'_>,
    namespace: &str,
    source: &str,
) -> Result<[(String, Option<Protection>); 2], Error> {
    let request = endpoints::list_protections();
    let all = step.site.storage.confirmed(request).await?.items;
    Ok(names::protections(namespace, source).map(|name| {
        let found = all.iter().find(|it| it.name == name).cloned();
        (name, found)
    }))
}

/// The source's protection: the one that it has, or else the first name under which this cluster receives nothing.
async fn choose(step: &Step<'_>) -> Result<(String, Option<Protection>), Error> {
    let [first, second] = candidates(step, &step.namespace, &step.owner.name).await?;
    let role = |it: &Option<Protection>| it.as_ref().map(|it| it.role);
    Ok(match (role(&first.1), role(&second.1)) {
        (_, Some(ProtectionRole::Source)) => second,
        // The roles of its own protection may have been changed by an administrator.
        (Some(ProtectionRole::Receiver), None)
            if step.noted(PROTECTION).as_ref() != Some(&first.0) =>
        {
            second
        }
        _ => first,
    })
}

/// A source of the same name in the other Kubernetes cluster of a stretched storage cluster has the same protection name. And an
/// administrator may have changed the roles.
fn is_own(step: &Step<'_>, protection: &Protection, volume: Option<&String>) -> bool {
    let earlier = step.noted(VOLUME);
    let is_ours = |it: &String| Some(it) == volume || Some(it) == earlier.as_ref();
    protection.role == ProtectionRole::Source && protection.plan.volumes.iter().all(is_ours)
}

/// Creates the protection, or brings it in line with the plan.
async fn conform(
    step: &mut Step<'_>,
    found: Option<Protection>,
    (name, peer): (&str, &str),
    plan: ProtectionPlan,
) -> Result<Protection, Halt> {
    let (storage, reason) = (&step.site.storage, step.reason());
    let Some(found) = found else {
        let wanted = CreateProtection {
            name: name.to_owned(),
            peer: peer.to_owned(),
            plan,
            reason,
        };
        return Ok(storage.call(endpoints::create_protection(&wanted)).await?);
    };
    let is_moved = match &found.peer {
        Some(found) => found != peer,
        // Its peer was removed. It goes on if that is paired again, and gives way to another one.
        None => storage
            .call(endpoints::list_peers())
            .await?
            .items
            .iter()
            .any(|it| it.name == peer),
    };
    if is_moved {
        step.forget(WANTED);
        delete(step, name).await?;
        return Err(Halt::Chosen);
    }
    let settings = |it: &ProtectionPlan| (it.keep_remote, it.rpo_target_seconds);
    let is_same_volume = found.plan.volumes == plan.volumes;
    if is_same_volume && settings(&found.plan) == settings(&plan) {
        return Ok(found);
    }
    let change = ChangeProtection { plan, reason };
    let changed = storage
        .call(endpoints::change_protection(name, &change))
        .await?;
    if !is_same_volume {
        // A point that this sync has cut already has the old volume.
        step.forget(WANTED);
        return Err(Halt::Chosen);
    }
    Ok(changed)
}

async fn delete(step: &Step<'_>, name: &str) -> Result<(), Error> {
    let query = DeleteProtectionQuery {
        reason: step.reason(),
        ..DeleteProtectionQuery::default()
    };
    let request = endpoints::delete_protection(name, &query);
    step.site.storage.call(request).await.map(drop)
}

async fn why_not_yet(
    step: &mut Step<'_>,
    run: &Run,
    protection: &Protection,
    peer: &str,
) -> Result<Halt, Error> {
    let peers = step.site.storage.call(endpoints::list_peers()).await?.items;
    if peers
        .iter()
        .any(|it| it.name == peer && it.unreachable_since_ms.is_some())
    {
        return Ok(Halt::refused(format!(
            "peer {peer} can't be reached; the sync continues when it answers"
        )));
    }
    let mut told = vec![match &protection.transfer {
        Some(it) => format!("point {} is on its way to peer {peer}", it.point.number),
        None => format!("peer {peer} has not fetched the new point yet"),
    }];
    told.extend(protection.problems.iter().map(|it| it.reason.clone()));
    let progress = format!(
        "{:?}",
        protection
            .transfer
            .as_ref()
            .map(|it| (it.point.number, it.behind_bytes))
    );
    if step.noted(PROGRESS.0).as_ref() != Some(&progress) {
        step.note(PROGRESS.0, progress);
        step.note(PROGRESS.1, step.now);
    }
    if object::time(step.noted(PROGRESS.1).as_deref())
        .is_some_and(|it| step.now.duration_since(it).as_secs() > STILL_SECONDS)
    {
        return Ok(Halt::refused(format!(
            "no progress for {STILL_SECONDS} s: {}; see domain-ctl status at the peer",
            told.join("; ")
        )));
    }
    let is_stuck = protection.transfer.is_none()
        && !protection.problems.is_empty()
        && step.now.duration_since(run.start).as_secs() > START_SECONDS;
    Ok(match is_stuck {
        true => Halt::refused(told.join("; ")),
        false => Halt::Waiting(told.join("; ")),
    })
}
