//! A ReplicationDestination with `isthmus.dev/peer`. The storage receives points by itself; a sync makes one of them the image.

use super::claim::Claim;
use super::object::{self, time_of_ms};
use super::step::{Halt, Run, Step, Synced};
use super::trigger::Trigger;
use super::{images, sending, snapshots, tenancy};
use isthmus_api::{Protection, ProtectionRole};

/// The snapshot of the latest image's point.
const SNAPSHOT: &str = "snapshot";

/// When the last point arrived, if that was before this destination was created and its source has ended.
const ENDED: &str = "endedAfterMs";

/// Takes the sync a step further.
pub async fn sync(step: &mut Step<'_>, run: &Run) -> Result<Synced, Halt> {
    let mut parameters = step.parameters();
    let peer = parameters.required("peer")?;
    let source = parameters.optional("source");
    let source = source.unwrap_or_else(|| step.owner.name.clone());
    let namespace = parameters.optional("sourceNamespace");
    let namespace = namespace.unwrap_or_else(|| step.namespace.clone());
    let choice = parameters.choice()?;
    let claim = Claim::wanted(&mut parameters);
    parameters.finish()?;
    tenancy::check_peer(step, &peer, &namespace).await?;

    let [first, second] = sending::candidates(step, &namespace, &source).await?;
    // After a failback, this cluster may have received under both names.
    let rank = |it: &Option<Protection>| {
        let found = it.as_ref()?;
        let newest = found.points.iter().filter_map(|it| it.received_ms).max();
        let is_sent = found.role == ProtectionRole::Receiver && found.peer_role.is_some();
        Some((found.peer.as_ref() == Some(&peer), is_sent, newest))
    };
    let (name, protection) = if rank(&second.1) > rank(&first.1) {
        second
    } else {
        first
    };
    step.note("protection", &name);
    if protection.as_ref().is_some_and(|it| it.peer.is_none()) {
        return Err(Halt::refused(format!(
            "the peer of protection {name} was removed; an administrator can pair it again, or clone one of its points"
        )));
    }
    let protection = protection.filter(|it| it.peer.as_ref() == Some(&peer));
    let nothing =
        format!("peer {peer} has sent no point of ReplicationSource {namespace}/{source:.253}");
    let Some(mut protection) = protection else {
        return Err(match choice.is_newest() {
            true => Halt::Waiting(nothing),
            false => Halt::refused(format!("no point is eligible: {nothing}")),
        });
    };

    protection
        .points
        .retain(|it| it.received_ms.is_some() && it.flaw.is_none());
    let chosen = step.noted(images::CHOSEN);
    let point_time = object::time(step.noted(images::CHOSEN_TIME).as_deref());
    let (Some(chosen), Some(point_time)) = (chosen, point_time) else {
        let problems = protection
            .problems
            .iter()
            .map(|it| format!("; {}", it.reason));
        let problems = String::from_iter(problems);
        if protection.points.is_empty() && choice.is_newest() {
            return Err(Halt::Waiting(nothing + &problems));
        }
        if choice.is_newest() {
            wait_for_a_new_source(step, &protection)?;
        }
        let point = choice.among(&protection.points, "point", |it| it.at_ms)?;
        if matches!(run.trigger, Trigger::Continuous)
            && step.noted(SNAPSHOT).as_ref() == Some(&point.snapshot)
        {
            return Err(Halt::Waiting(format!(
                "peer {peer} has sent no newer point{problems}"
            )));
        }
        step.note(images::CHOSEN, &point.snapshot);
        step.note(
            images::CHOSEN_TIME,
            format!("{:.0}", time_of_ms(point.at_ms)),
        );
        return Err(Halt::Chosen);
    };

    // The status proves nothing. But this destination's own hold may have kept a point that the keep rules have dropped since.
    let snapshot = snapshots::find(&step.site.storage, &chosen)
        .await?
        .filter(|snapshot| {
            protection.points.iter().any(|it| it.snapshot == chosen)
                || snapshot
                    .holds
                    .iter()
                    .any(|it| it.is_for(&step.work_owner()))
        });
    let Some(snapshot) = snapshot else {
        step.forget(images::CHOSEN);
        return Err(Halt::Waiting(format!(
            "point {chosen:.63} is gone; choosing another"
        )));
    };
    let [volume] = &snapshot.volumes[..] else {
        step.forget(images::CHOSEN);
        return Err(Halt::refused(format!(
            "point {chosen} has {} volumes, and an image has one; see domain-ctl describe protection {name}",
            snapshot.volumes.len()
        )));
    };
    match claim {
        Some(claim) => {
            let claim = Claim::find(step, claim).await?;
            claim.receive(step, run, (&name, &chosen), volume).await?;
        }
        None => {
            let volume = volume.original_name.as_ref().unwrap_or(&volume.name);
            images::publish(step, volume, &chosen, Some(&name)).await?;
        }
    }
    step.note(SNAPSHOT, &chosen);
    Ok(Synced {
        point_time: Some(point_time),
        summary: format!("received point {chosen} from peer {peer}"),
    })
}

/// The points that an earlier move has left behind must not pass for this one's. A source that is only unreachable has not ended.
fn wait_for_a_new_source(step: &mut Step<'_>, protection: &Protection) -> Result<(), Halt> {
    let points = protection.points.iter();
    let Some((received_ms, at_ms)) = points
        .filter_map(|it| Some((it.received_ms?, it.at_ms)))
        .max()
    else {
        return Ok(());
    };
    if protection.peer_role.is_none() && time_of_ms(received_ms) < step.created {
        step.note(ENDED, received_ms);
    }
    if step.noted(ENDED) != Some(received_ms.to_string()) {
        step.forget(ENDED);
        return Ok(());
    }
    Err(Halt::Waiting(format!(
        "the source was deleted, and its last point from {:.0} is older than this destination; apply a source, or set restoreAsOf to take that point",
        time_of_ms(at_ms)
    )))
}
