//! Plans which replica of a volume counts, when the cluster can't prove it.

use crate::facts::Facts;
use crate::rejection::Rejection;
use crate::{last_copy, older_copies};
use isthmus_api::{
    ApiError, RecoverVolume, ReplicaEvidence, VolumeRecovery, VolumeRole, VolumeRuntime,
};
use isthmus_catalog::{Command, Level, Refusal, ReplicaCommand, VolumeRecord};
use isthmus_engine::{Epoch, NodeId, ReplicaId, VolumeId};
use isthmus_mutation::Mutation;

/// The evidence, and the command that names the replica if the request chooses one. The answer assumes that the command is applied.
///
/// # Errors
/// The replica can't be chosen, or another may hold more and the loss was not accepted.
pub fn plan(
    facts: &Facts,
    name: String,
    wanted: RecoverVolume,
) -> Result<(VolumeRecovery, Option<Command>), Rejection> {
    let (volume, record) = facts.volume_named(&name)?;
    let replicas: Vec<(NodeId, ReplicaEvidence)> = (record.replicas.iter())
        .map(|node| (*node, evidence(facts, volume, record, *node)))
        .collect();
    let said = |node: NodeId| facts.runtime(node, volume);
    let mut answer = VolumeRecovery {
        volume: name.clone(),
        unproven: facts.catalog.is_unproven(volume),
        replicas: replicas
            .iter()
            .map(|(_, replica)| replica.clone())
            .collect(),
        named: None,
        observed: facts.observed(),
    };
    let Some(from) = wanted.from else {
        return Ok((answer, None));
    };
    let chosen = replicas.iter().find(|(_, replica)| replica.node == from);
    let is_last_copy = chosen.is_some_and(|(it, _)| last_copy::may_accept_loss(facts, *it, volume));
    if !answer.unproven && !is_last_copy {
        return Err(Refusal::Proven(name).into());
    }
    let Some((node, chosen)) = chosen else {
        let holders: Vec<&str> = (replicas.iter())
            .map(|(_, replica)| replica.node.as_str())
            .collect();
        let error = ApiError::new(format!("node {from} holds no replica of volume {name}"))
            .next(format!("choose one of {}", holders.join(", ")));
        return Err(Rejection::conflict(error));
    };
    if !can_be_chosen(facts, *node, volume) {
        let error = ApiError::new(format!("the replica on {from} can't be chosen"))
            .because(chosen.reason.clone())
            .next("start its node, or choose another replica");
        return Err(Rejection::conflict(error));
    }
    let others = replicas.iter().filter(|(other, _)| other != node);
    let mut better: Vec<String> = others
        .filter_map(|(other, shown)| holds_more(said(*node)?, &chosen.node, said(*other), shown))
        .collect();
    let unreported = (facts.catalog.unlisted_holders(volume))
        .filter(|it| !facts.is_registered(*it) || said(*it).is_some());
    better.extend(unreported.map(|it| {
        let node = facts.node_name(it);
        format!("{node} may hold a newer replica that it has not reported yet")
    }));
    let older = older_copies::lack(facts, *node, volume);
    better.extend(older.map(|lack| format!("{from} would continue from {lack}")));
    let has_lost_records = last_copy::has_lost_records(facts, *node, volume);
    if has_lost_records {
        better.push(format!(
            "{from} has lost the writes since its last checkpoint"
        ));
    }
    if facts.catalog.stranded(volume).is_some() {
        better.push("the disks of all in-sync replicas were rolled back".to_owned());
    } else if !chosen.was_in_sync {
        better.push(format!("{from} was not in the last known in-sync set"));
    }
    if !better.is_empty() && !wanted.accept_data_loss && !Mutation::NameWithoutComparing.is_on() {
        let error = ApiError::new(format!(
            "choosing the replica on {from} may lose acknowledged writes of volume {name}"
        ))
        .because(better.join("; "))
        .next(
            "bring these back first, choose one of them, or accept the loss with \
             --accept-data-loss",
        );
        return Err(Rejection::conflict(error));
    }
    let incarnation = facts
        .catalog
        .nodes
        .get(node)
        .and_then(|node| node.incarnation);
    let incarnation = incarnation.ok_or(Refusal::UnknownNode(*node))?;
    let replica = ReplicaId {
        node: *node,
        incarnation,
    };
    let command = match has_lost_records && facts.catalog.level >= Level::THIRD {
        true => ReplicaCommand::AcceptLoss {
            volume,
            replica,
            epoch: record.epoch,
        },
        false => ReplicaCommand::Name { volume, replica },
    };
    answer.unproven = false;
    answer.named = Some(from);
    Ok((answer, Some(Command::Replica(command))))
}

/// Whether the node reports a consistent replica.
pub(crate) fn can_be_chosen(facts: &Facts, node: NodeId, volume: VolumeId) -> bool {
    facts.runtime(node, volume).is_some_and(|it| it.whole)
        || older_copies::last_record(facts, node, volume).is_some()
}

/// What is known of a replica.
fn evidence(
    facts: &Facts,
    volume: VolumeId,
    record: &VolumeRecord,
    node: NodeId,
) -> ReplicaEvidence {
    let known = facts.catalog.nodes.get(&node);
    let said = facts.runtime(node, volume);
    let answers = facts.answers(node);
    let whole = said.map(|said| said.whole);
    let reason = match (answers, whole) {
        (false, _) => "its node does not answer".to_owned(),
        (true, None) => {
            "its node does not report it: the node may have no replica yet, or may still be \
             starting"
                .to_owned()
        }
        (true, Some(false)) if said.is_some_and(crate::telemetry::replica::is_closed) => {
            format!(
                "it can't be opened: see domain-ctl explain volume {}",
                record.name
            )
        }
        (true, Some(false)) if said.is_some_and(|said| said.last_seq == 0) => {
            "it holds nothing because it was never synced; if all other replicas are empty too, \
             delete the volume and create it again"
                .to_owned()
        }
        (true, Some(false)) => match older_copies::lack(facts, node, volume) {
            Some(lack) => format!("it was only partly resynced, and can continue from {lack}"),
            None => "it was only partly resynced, so its blocks are inconsistent".to_owned(),
        },
        (true, Some(true)) => String::new(),
    };
    ReplicaEvidence {
        node: facts.node_name(node),
        domain: known.map_or_else(String::new, |node| facts.domain_name(node.domain)),
        was_in_sync: (record.in_sync.iter())
            .any(|replica| replica.node == node && facts.catalog.is_of_known_store(*replica)),
        answers,
        heard_at_ms: facts.heard_at_ms(node),
        whole,
        epoch: said.map_or_else(String::new, |said| {
            let (generation, number) = said.last_epoch;
            Epoch { generation, number }.to_string()
        }),
        last_seq: said.map(|said| said.last_seq),
        committed_seq: said.map(|said| said.committed_seq),
        reason,
    }
}

/// Why another replica may hold what the chosen one does not, if it may.
fn holds_more(
    chosen: &VolumeRuntime,
    node: &str,
    other: Option<&VolumeRuntime>,
    shown: &ReplicaEvidence,
) -> Option<String> {
    let name = &shown.node;
    let can_tell =
        |said: &&VolumeRuntime| !matches!(said.role, VolumeRole::Stopped | VolumeRole::Unable);
    let Some(other) = other.filter(|_| shown.answers).filter(can_tell) else {
        let why = match shown.reason.as_str() {
            "" => "its replica is unusable",
            reason => reason,
        };
        return Some(format!("{name} may hold more: {why}"));
    };
    // Only within one epoch is a higher seq more: a later epoch's first record may stand where an earlier one's last one did.
    let last = |said: &VolumeRuntime| (said.last_epoch, said.last_seq);
    if last(other) > last(chosen) {
        return Some(format!("{name} holds newer writes than {node}"));
    }
    (other.committed_seq > chosen.last_seq).then(|| {
        format!(
            "{name} knows of committed writes up to number {}, but {node} has them only up to {}",
            other.committed_seq, chosen.last_seq
        )
    })
}
