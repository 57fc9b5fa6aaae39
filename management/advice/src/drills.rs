//! Plans drills, and shows what they have proven (decision 54).

use crate::facts::{Facts, volume_named};
use crate::rejection::Rejection;
use isthmus_api::{self as api, ApiError, CopyKind, Finding, VerdictLevel, Volume};
use isthmus_catalog::{Catalog, Command, DrillCommand, DrillTarget, Level, Subjects};
use isthmus_control::schedules::subjects;
use isthmus_engine::VolumeId;
use std::collections::BTreeMap;

/// The catalog's form of a copy.
///
/// # Errors
/// Below level 4, or if this cluster has no such copy.
pub fn target(catalog: &Catalog, copy: &api::DrillTarget) -> Result<DrillTarget, Rejection> {
    if catalog.level < Level::FOURTH {
        let error = ApiError::new("this cluster can't run or record drills yet")
            .because(format!(
                "that needs level 4, and it is at level {}",
                catalog.level
            ))
            .next("upgrade all nodes, then run domain-ctl upgrade finish");
        return Err(Rejection::conflict(error));
    }
    let name = &copy.name;
    let target = match copy.kind {
        CopyKind::Site => {
            let found = catalog.domains.iter().find(|(_, it)| it.name == *name);
            let unknown = || Rejection::not_found(format!("cluster domain {name:.100} not found"));
            DrillTarget::Site(*found.ok_or_else(unknown)?.0)
        }
        CopyKind::FarCopy => DrillTarget::Protection(name.clone()),
        CopyKind::Backup => DrillTarget::Repository(name.clone()),
    };
    catalog.check_drill_target(&target)?;
    Ok(target)
}

/// The API's form of a copy.
pub fn shown(catalog: &Catalog, target: &DrillTarget) -> api::DrillTarget {
    let (kind, name) = match target {
        DrillTarget::Site(id) => (
            CopyKind::Site,
            catalog.domains.get(id).map_or("?", |it| &it.name),
        ),
        DrillTarget::Protection(name) => (CopyKind::FarCopy, name.as_str()),
        DrillTarget::Repository(name) => (CopyKind::Backup, name.as_str()),
    };
    let name = name.to_owned();
    api::DrillTarget { kind, name }
}

/// The command that begins the built-in drill.
///
/// # Errors
/// If the copy or a volume does not exist, or no volume matches.
pub fn begin(catalog: &Catalog, wanted: &api::BeginDrill) -> Result<Command, Rejection> {
    let target = target(catalog, &wanted.copy)?;
    let subjects = match (&wanted.volumes[..], &wanted.selector) {
        ([], selector) => Subjects::Selected(selector.clone().unwrap_or_default()),
        (names, None) => {
            (names.iter()).try_for_each(|it| volume_named(catalog, it).map(drop))?;
            Subjects::Named(names.iter().cloned().collect())
        }
        _ => {
            return Err(Rejection::field(
                "selector",
                "give either volumes or a selector",
            ));
        }
    };
    let volumes = subjects::to_drill(catalog, &subjects, &target)
        .map_err(|why| Rejection::conflict(ApiError::new("the drill can't begin").because(why)))?;
    Ok(DrillCommand::Begin(target, volumes).into())
}

/// The command that records a client's drill.
///
/// # Errors
/// See [`target`].
pub fn record(catalog: &Catalog, drill: &api::RecordDrill) -> Result<Command, Rejection> {
    let results = drill.results.iter().map(|it| {
        let problem = it.problem.as_ref().map(|why| format!("{why:.400}"));
        (VolumeId(it.volume_id), problem)
    });
    Ok(Command::from(DrillCommand::Record {
        target: target(catalog, &drill.copy)?,
        results: results.collect(),
        had_check: drill.had_check,
        data_ms: drill.data_ms,
    }))
}

/// The proofs of a volume's copies. Those of a far copy come from the end that receives now.
pub fn proofs(catalog: &Catalog, id: VolumeId) -> Vec<api::Proof> {
    let Some(volume) = catalog.volumes.get(&id) else {
        return Vec::new();
    };
    let own = volume.proofs.iter();
    let own = own.filter(|(target, _)| {
        catalog.check_drill_target(target).is_ok() && subjects::has_copy(catalog, id, target)
    });
    let mut proofs = Vec::from_iter(own.map(|(target, proof)| {
        let (copy, failure) = (shown(catalog, target), proof.failure.as_ref());
        api::Proof {
            passed_ms: proof.passed_ms,
            failed_ms: failure.map(|it| it.at_ms),
            problem: failure.map(|it| it.why.clone()).unwrap_or_default(),
            next: (failure.map(|it| repeat(&copy, it.had_check))).unwrap_or_default(),
            copy,
        }
    }));
    if let Some((name, record)) = catalog.protection_of(id)
        && let Some(proof) = record.details.peer_proofs.get(&id)
        && record.standing.role.sends()
    {
        let copy = shown(catalog, &DrillTarget::Protection(name.to_owned()));
        let if_failed = |text: &str| proof.failed_ms.map(|_| text.to_owned()).unwrap_or_default();
        proofs.push(api::Proof {
            passed_ms: proof.passed_ms,
            failed_ms: proof.failed_ms,
            problem: if_failed("the receiver's status has the cause"),
            next: if_failed("at the receiver: domain-ctl get drills"),
            copy,
        });
    }
    proofs
}

/// A warning for each copy that has failed a drill, until it passes one.
pub fn findings(volumes: &[Volume]) -> impl Iterator<Item = Finding> {
    let mut failed = BTreeMap::<String, Vec<(&Volume, &api::Proof)>>::new();
    for volume in volumes {
        for proof in volume.proofs.iter().filter(|it| it.failed_ms.is_some()) {
            let group = failed.entry(proof.copy.to_string()).or_default();
            group.push((volume, proof));
        }
    }
    failed.into_iter().map(|(copy, group)| {
        let (volume, proof) = group[0];
        let which = match group.len() {
            1 => format!("volume {}", volume.name),
            count => format!("{count} volumes, such as {}", volume.name),
        };
        let text = format!(
            "the last drill ({copy}) failed for {which}: {}",
            proof.problem
        );
        Finding::new(VerdictLevel::Warning, text, &proof.next)
    })
}

/// Whether [`findings`] reports the failure of this schedule's last run, a later drill has made up for it, or it has nothing to do here.
pub fn has_judged_last_run(facts: &Facts, schedule: &str) -> bool {
    let catalog = &facts.catalog;
    let record = catalog.schedules.get(schedule);
    let Some((record, target)) = record.and_then(|it| Some((it, it.plan.drill()?))) else {
        return false;
    };
    if subjects::is_drilled_by_peer(catalog, target) {
        return true;
    }
    let mut ended = record.runs.iter().rev();
    let failed = ended.find(|it| matches!(it.state, isthmus_catalog::RunState::Failed { .. }));
    let volumes = subjects::to_drill(catalog, &record.plan.subjects, target);
    let (Some(run), Ok(volumes)) = (failed, volumes) else {
        return false;
    };
    volumes.iter().all(|id| {
        let proof = catalog.volumes.get(id).and_then(|it| it.proofs.get(target));
        proof.is_some_and(|it| {
            let failed_ms = it.failure.as_ref().map(|it| it.at_ms);
            it.passed_ms.max(failed_ms) >= Some(run.due_ms)
        })
    })
}

fn repeat(copy: &api::DrillTarget, had_check: bool) -> String {
    let flag = match copy.kind {
        CopyKind::Site => "",
        CopyKind::FarCopy => "--protection ",
        CopyKind::Backup => "--repository ",
    };
    let check = if had_check { " --check COMMAND" } else { "" };
    format!(
        "fix the cause, then repeat it: domain-ctl drill {flag}{}{check}",
        copy.name
    )
}
