//! A ReplicationDestination with `isthmus.dev/peer`. The storage receives points by itself; a sync makes one of them the image.

use super::object::{self, time_of_ms};
use super::step::{Halt, Run, Step, Synced};
use super::trigger::Trigger;
use super::{images, names, sending, snapshots, tenancy};

/// The snapshot of the latest image's point.
const SNAPSHOT: &str = "snapshot";

/// Takes the sync a step further.
pub async fn sync(step: &mut Step<'_>, run: &Run) -> Result<Synced, Halt> {
    let mut parameters = step.parameters();
    let peer = parameters.required("peer")?;
    let source = parameters.optional("source");
    let source = source.unwrap_or_else(|| step.owner.name.clone());
    let namespace = parameters.optional("sourceNamespace");
    let namespace = namespace.unwrap_or_else(|| step.namespace.clone());
    let choice = parameters.choice()?;
    parameters.finish()?;
    tenancy::check_peer(step, &peer, &namespace).await?;

    let name = names::protection(&namespace, &source);
    step.note("protection", &name);
    let protection = sending::find(step, &name).await?;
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
    images::publish(step, &volume.name, &chosen, Some(&name)).await?;
    step.note(SNAPSHOT, &chosen);
    Ok(Synced {
        point_time,
        summary: format!("received point {chosen} from peer {peer}"),
    })
}
