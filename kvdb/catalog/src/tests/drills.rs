//! Drills and their proofs.

use super::*;
use crate::{DrillCommand, DrillTarget, JobCommand, JobId, JobOutcome, Proof, SnapshotCommand};

const SITE: DrillTarget = DrillTarget::Site(DomainId(2));

fn cluster() -> Cluster {
    let mut cluster = Cluster::with_volume();
    cluster.refused(record(None));
    cluster.catalog.level = Level::FOURTH;
    cluster
}

fn record(problem: Option<&str>) -> Command {
    Command::from(DrillCommand::Record {
        target: SITE,
        results: [(VolumeId(1), problem.map(str::to_owned))].into(),
        had_check: true,
        data_ms: None,
    })
}

fn begin(cluster: &mut Cluster) -> JobId {
    cluster.done(DrillCommand::Begin(SITE, [VolumeId(1)].into()).into());
    cluster.catalog.jobs.running().next().unwrap().0
}

fn proof(cluster: &Cluster) -> Proof {
    (cluster.demo().proofs.get(&SITE).cloned()).unwrap_or_default()
}

#[test]
fn a_failure_keeps_the_time_of_the_last_pass_and_is_stored() {
    let mut cluster = cluster();
    cluster.done(record(None));
    let passed_ms = proof(&cluster).passed_ms;
    cluster.done(record(Some("bad block")));
    assert!(passed_ms.is_some() && proof(&cluster).passed_ms == passed_ms);
    assert_eq!(proof(&cluster).failure.unwrap().why, "bad block");
    let stored = cluster.catalog.encode().unwrap();
    assert_eq!(Catalog::decode(&stored).unwrap(), cluster.catalog);
    let before = proof(&cluster);
    cluster.done(Command::from(DrillCommand::Record {
        target: SITE,
        results: [(VolumeId(1), None)].into(),
        had_check: true,
        data_ms: Some(0),
    }));
    assert_eq!(proof(&cluster), before);
    cluster.done(record(None));
    assert_eq!(proof(&cluster).failure, None);
}

#[test]
fn a_job_that_has_not_read_its_volumes_proves_nothing_and_leaves_no_snapshot() {
    let mut cluster = cluster();
    let job = begin(&mut cluster);
    for (fence, results) in [(1, [].into()), (2, [(VolumeId(1), None)].into())] {
        cluster.refused(Command::from(DrillCommand::Finish {
            job,
            fence,
            results,
        }));
    }
    cluster.done(Command::Job(JobCommand::Cancel { job }));
    assert_eq!(cluster.catalog.snapshots.len(), 0);

    let job = begin(&mut cluster);
    let name = format!("drill-job-{job}");
    cluster.done(Command::Snapshot(SnapshotCommand::Delete { name }));
    let end = cluster.catalog.jobs.get(job).unwrap().end.as_ref().unwrap();
    assert_eq!(
        end.outcome,
        JobOutcome::Failed("its snapshot was deleted".to_owned())
    );
    assert_eq!(proof(&cluster), Proof::default());
}

#[test]
fn a_job_follows_its_snapshot_when_that_is_cut_again() {
    let mut cluster = cluster();
    cluster.lead(VolumeId(1));
    let job = begin(&mut cluster);
    let name = format!("drill-job-{job}");
    let first = cluster.id(&name);
    cluster.say(snapshots::Word::Void, &name, VolumeId(1));
    let second = Some(cluster.id(&name)).filter(|it| *it != first);
    let drill = cluster.catalog.jobs.get(job).unwrap().drill().unwrap();
    assert_eq!(
        (drill.own_snapshot, drill.volumes[&VolumeId(1)]),
        (second, second)
    );
    cluster.done(Command::Job(JobCommand::Cancel { job }));
    assert_eq!(cluster.catalog.snapshots.len(), 0);
}

#[test]
fn the_audit_trail_has_units_from_level_four_only() {
    let mut cluster = Cluster::with_volume();
    let last = |cluster: &Cluster| cluster.catalog.audit.back().unwrap().what.clone();
    assert!(last(&cluster).ends_with(" bytes"), "{}", last(&cluster));
    cluster.catalog.level = Level::FOURTH;
    cluster.done(create("other"));
    assert!(last(&cluster).ends_with("iB"), "{}", last(&cluster));
}
