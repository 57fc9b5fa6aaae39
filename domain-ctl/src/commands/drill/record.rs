//! The drills that the cluster knows: recording this one, running the built-in one, and `get drills`.

use super::interruption;
use super::point::Point;
use super::report::Finding;
use crate::arguments::Drill;
use crate::client::Client;
use crate::commands::jobs;
use crate::failure::Failure;
use crate::{output, table, timestamp};
use isthmus_api::{
    BeginDrill, CopyKind, DrillResult, DrillTarget, Observed, Proof, RecordDrill, endpoints,
};
use serde::Serialize;

#[derive(Serialize)]
struct Drills {
    items: Vec<Row>,
    observed: Observed,
}

#[derive(Serialize)]
struct Row {
    volume: String,
    #[serde(flatten)]
    proof: Proof,
}

/// Records the findings. A volume that Ctrl-C has cut short has no result.
pub fn findings(client: &Client, wanted: &Drill, site: &str, point: &Point, findings: &[Finding]) {
    let each = point.volumes.iter().zip(findings);
    let judged = each.filter(|(_, it)| it.problem.as_deref() != Some(interruption::TEXT));
    let results = Vec::from_iter(judged.map(|(volume, finding)| DrillResult {
        volume_id: volume.id,
        problem: finding.problem.clone(),
    }));
    if results.is_empty() {
        return;
    }
    let (kind, name) = match &wanted.protection {
        Some(name) => (CopyKind::FarCopy, name.clone()),
        None => (CopyKind::Site, site.to_owned()),
    };
    let drill = RecordDrill {
        copy: DrillTarget { kind, name },
        had_check: wanted.check.is_some(),
        data_ms: (kind == CopyKind::Site && !point.is_own).then_some(point.created_ms),
        results,
    };
    if let Err(failure) = client.call(&endpoints::record_drill(&drill)) {
        let why = failure.into_words();
        output::complain(&format!(
            "warning: the drill's result was not recorded: {why}"
        ));
    }
}

/// `drill --repository NAME`: a node reads the backups.
pub fn of_backups(client: &Client, wanted: &Drill, repository: &str) -> Result<(), Failure> {
    let drill = BeginDrill {
        copy: DrillTarget {
            kind: CopyKind::Backup,
            name: repository.to_owned(),
        },
        volumes: wanted.volume.clone(),
        selector: (!wanted.selector.is_empty()).then(|| wanted.selector.join(",")),
        reason: String::new(),
    };
    let begun = client.call(&endpoints::begin_drill(&drill))?;
    jobs::conclude(client, begun, Some(wanted.timeout), |job| {
        format!("The {} passed", job.title)
    })
}

/// `get drills`.
pub fn get(client: &Client) -> Result<(), Failure> {
    let list = client.call(&endpoints::list_volumes())?;
    let items = list.items.into_iter().flat_map(|it| {
        let volume = it.name;
        (it.proofs.into_iter()).map(move |proof| Row {
            volume: volume.clone(),
            proof,
        })
    });
    let drills = Drills {
        items: items.collect(),
        observed: list.observed,
    };
    output::print(&drills, |Drills { items, observed }| {
        if items.is_empty() {
            return "No present copy has been drilled: see domain-ctl drill --help\n".to_owned();
        }
        let ago = |ms| format!("{} ago", timestamp::age(observed.at_ms, ms));
        let rows = items.iter().map(|Row { volume, proof }| {
            vec![
                volume.clone(),
                proof.copy.to_string(),
                proof.passed_ms.map_or_else(|| "never".to_owned(), ago),
                (proof.failed_ms).map_or_else(
                    || "Passed".to_owned(),
                    |ms| format!("Failed {}: {}", ago(ms), proof.problem),
                ),
            ]
        });
        table::render(
            &["VOLUME", "COPY", "LAST-PROVEN", "LAST-RESULT"],
            &Vec::from_iter(rows),
        )
    })
}
