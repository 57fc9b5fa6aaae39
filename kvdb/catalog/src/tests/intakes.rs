//! Restores whose content comes from outside.

use super::clones::clone;
use super::jobs::{FIRST, cancel};
use super::snapshots::{Word, take, word};
use super::*;
use crate::{
    Destination, IntakePlan, IntakeSource, IntakeStep, JobCommand, JobOutcome, JobStage, Level,
    NewVolume, PlannedVolume, Provenance, SnapshotCommand,
};

const NEW: VolumeId = VolumeId(2);
const SOURCE_BYTES: u64 = 2 << 20;
const STREAM: IntakeSource = IntakeSource::Stream { node: NodeId(2) };

fn backup() -> IntakeSource {
    IntakeSource::Backup {
        repository: "far".to_owned(),
        backup: "0123456789".to_owned(),
        accepts_damage: false,
        bytes_per_second_max: None,
    }
}

fn provenance() -> Provenance {
    Provenance {
        cluster_id: 99,
        lineage: vec![5],
        snapshot_id: 3,
        volume_id: 8,
    }
}

fn new(name: &str) -> Destination {
    Destination::New(NewVolume {
        disk_selector: None,
        name: name.to_owned(),
        block_bytes: 512,
        policy: VolumePolicy::default(),
        labels: [("app".to_owned(), "db".to_owned())].into(),
        replicas_per_domain: 1,
    })
}

fn receive(source: IntakeSource, destinations: &[Destination]) -> Command {
    let planned = |destination: &Destination| PlannedVolume {
        name_in_source: "db".to_owned(),
        bytes: SOURCE_BYTES,
        provenance: Some(provenance()),
        destination: destination.clone(),
    };
    let plan = Box::new(IntakePlan {
        snapshot: (source == STREAM).then(|| "result".to_owned()),
        source,
        volumes: destinations.iter().map(planned).collect(),
        force: false,
        keeps_before: true,
    });
    Command::Job(JobCommand::Receive { plan })
}

impl Cluster {
    /// Job 1 is to write `demo` in place, and a new volume.
    fn receiving(source: IntakeSource) -> Cluster {
        let mut cluster = Cluster::with_volume();
        cluster.raise_to_third();
        cluster.done(receive(source, &[Destination::Existing(DEMO), new("new")]));
        [DEMO, NEW].into_iter().for_each(|it| cluster.lead(it));
        cluster
    }

    fn receiving_data(source: IntakeSource) -> Cluster {
        let mut cluster = Cluster::receiving(source);
        cluster.cut_both();
        let (job, fence, stage, worker) = (
            FIRST,
            cluster.intake_fence(),
            JobStage::Writing,
            Some(NodeId(2)),
        );
        cluster.done(Command::Job(JobCommand::Advance {
            job,
            fence,
            stage,
            worker,
            is_blocked: false,
        }));
        cluster
    }

    fn say_of_cutting(&mut self, what: Word, volume: VolumeId) {
        let (snapshot, _) = self.catalog.snapshots.cutting(volume).unwrap();
        self.done(word(&self.catalog, what, snapshot, volume));
    }

    fn cut_both(&mut self) {
        for what in [Word::Cut, Word::Held] {
            [DEMO, NEW]
                .into_iter()
                .for_each(|it| self.say_of_cutting(what, it));
        }
    }

    fn intake_fence(&self) -> u64 {
        self.catalog.jobs.get(FIRST).unwrap().fence
    }

    fn received(&self, step: IntakeStep) -> Command {
        Command::Job(JobCommand::Received {
            job: FIRST,
            fence: self.intake_fence(),
            step,
        })
    }

    fn finish_intake(&mut self) {
        let finish = || IntakeStep::Finish {
            note: String::new(),
        };
        self.done(self.received(IntakeStep::Done(DEMO)));
        self.refused(self.received(finish()));
        self.done(self.received(IntakeStep::Done(NEW)));
        assert!(self.demo().is_closed_by_restore());
        self.done(self.received(finish()));
    }

    fn admits(&self, fence: u64) -> bool {
        self.catalog
            .check_intake_writer((FIRST, fence), DEMO)
            .is_ok()
    }

    fn intake_outcome(&self) -> Option<JobOutcome> {
        Some(self.catalog.jobs.get(FIRST)?.end.clone()?.outcome)
    }

    fn go_back(&mut self) {
        let restore = self.demo().restore_to_write().unwrap();
        assert_eq!(restore.to, restore.before);
        self.done(word(&self.catalog, Word::Restored, restore.to, DEMO));
    }
}

#[test]
fn the_empty_image_of_a_new_volume_is_not_held_or_cloned() {
    let mut cluster = Cluster::receiving_data(backup());
    let snapshot = cluster.demo().restore.unwrap().before;
    let hold = || {
        let tag = "keep".to_owned();
        Command::Snapshot(SnapshotCommand::Hold { snapshot, tag })
    };
    // Version 0.3 accepts it, and all nodes must decide alike.
    let released = cluster.catalog.clone();
    cluster.done(hold());
    cluster.catalog = released;

    cluster.catalog.level = Level::FOURTH;
    for command in [hold(), clone("copy", snapshot, NEW)] {
        let refusal = cluster.refused(command).to_string();
        assert!(refusal.contains("has no data of volume new"), "{refusal}");
    }
    cluster.done(clone("copy", snapshot, DEMO));
    cluster.finish_intake();
    cluster.done(hold());
    assert!(
        cluster.catalog.snapshots[&snapshot]
            .members
            .keys()
            .eq([&DEMO])
    );
}

#[test]
fn a_group_opens_in_one_commit_after_the_snapshot_of_the_result() {
    let mut cluster = Cluster::receiving(STREAM);
    assert_eq!(cluster.demo().bytes, SOURCE_BYTES);
    assert_eq!(cluster.catalog.volumes[&NEW].labels.len(), 1);
    cluster.say_of_cutting(Word::Void, DEMO);
    assert!(
        !cluster.admits(1),
        "nothing is written before the earlier content is saved"
    );
    cluster.cut_both();
    assert!(cluster.admits(1));
    assert_eq!(cluster.demo().restore_to_write(), None);
    let before = cluster.demo().restore.unwrap().before;
    assert!(
        cluster
            .refused(take("half", &[NEW]))
            .to_string()
            .contains("is being imported")
    );
    cluster.refused(Command::Snapshot(SnapshotCommand::Restore {
        volume: DEMO,
        snapshot: before,
        before: "again".to_owned(),
        force: true,
    }));

    cluster.finish_intake();
    assert!(!cluster.admits(1));
    cluster.say_of_cutting(Word::Void, NEW);
    assert!(cluster.demo().is_closed_by_restore());
    cluster.cut_both();
    assert_eq!(cluster.intake_outcome(), Some(JobOutcome::Succeeded));
    assert!(
        cluster
            .catalog
            .volumes
            .values()
            .all(|it| !it.is_closed_by_restore())
    );
    assert_eq!(
        Vec::from_iter(cluster.catalog.snapshots[&before].members.keys()),
        [&DEMO]
    );
    assert_eq!(
        cluster.catalog.provenance(cluster.id("result"), NEW),
        provenance()
    );
    assert_eq!(
        Catalog::decode(&cluster.catalog.encode().unwrap()).unwrap(),
        cluster.catalog
    );
}

#[test]
fn a_refusal_of_one_volume_creates_none() {
    let mut cluster = Cluster::with_volume();
    cluster.refused(receive(STREAM, &[new("new")]));
    cluster.raise_to_third();
    for second in [new("demo"), new("new"), Destination::Existing(VolumeId(9))] {
        cluster.refused(receive(STREAM, &[new("new"), second]));
    }
    cluster.refused(receive(STREAM, &[]));
    cluster.done(Command::Volume(VolumeCommand::Publish {
        volume: DEMO,
        node: NodeId(1),
        read_only: false,
    }));
    cluster.refused(receive(STREAM, &[new("new"), Destination::Existing(DEMO)]));
}

#[test]
fn a_cancellation_or_a_failure_erases_new_volumes_and_turns_the_others_back() {
    let fail = |fence| {
        Command::Job(JobCommand::End {
            job: FIRST,
            fence,
            failure: Some("no data".to_owned()),
        })
    };
    let delete = Command::Volume(VolumeCommand::Discard {
        volume: NEW,
        idle: None,
        keep_ms: 1000,
    });
    for (command, outcome) in [
        (cancel(FIRST), JobOutcome::Cancelled),
        (fail(2), JobOutcome::Failed("no data".to_owned())),
        (
            delete,
            JobOutcome::Failed("the volume for db was deleted meanwhile".to_owned()),
        ),
    ] {
        let mut cluster = Cluster::receiving_data(backup());
        assert!(cluster.admits(2) && !cluster.admits(1));
        cluster.refused(fail(1));
        cluster.done(command);
        assert!(!cluster.admits(2) && !cluster.admits(cluster.intake_fence()));
        assert!(!cluster.catalog.volumes.contains_key(&NEW));
        assert_eq!(cluster.intake_outcome(), None);
        cluster.go_back();
        assert_eq!(cluster.intake_outcome(), Some(outcome));
        assert!(!cluster.demo().is_closed_by_restore());
        assert!(cluster.catalog.snapshots.is_empty());
    }
}

#[test]
fn a_cancellation_before_the_first_write_ends_the_job_at_once() {
    let mut cluster = Cluster::receiving(backup());
    cluster.done(cancel(FIRST));
    assert_eq!(cluster.intake_outcome(), Some(JobOutcome::Cancelled));
    assert_eq!(Vec::from_iter(cluster.catalog.volumes.keys()), [&DEMO]);
    assert!(!cluster.demo().is_closed_by_restore());
}

#[test]
fn an_accepted_loss_voids_the_offset_and_the_worker() {
    for source in [backup(), STREAM] {
        let mut cluster = Cluster::receiving_data(source.clone());
        cluster.done(cluster.shrink(1, &[2]));
        cluster.done(cluster.received(IntakeStep::Reached {
            volume: DEMO,
            offset: 8192,
        }));
        cluster.done(cluster.received(IntakeStep::Done(DEMO)));
        let fence = cluster.intake_fence();
        cluster.give_up_first_site();
        assert!(!cluster.admits(fence));
        let intake = cluster.catalog.jobs.get(FIRST).unwrap().intake().unwrap();
        if source == STREAM {
            assert!(intake.failure.is_some() && cluster.demo().restore_to_write().is_some());
        } else {
            assert_eq!(
                (intake.volumes[&DEMO].offset, intake.volumes[&DEMO].is_done),
                (0, false)
            );
            assert!(cluster.admits(cluster.intake_fence()));
        }
    }
}

#[test]
fn a_rolled_back_survivor_is_no_base_for_the_worker() {
    for level in [Level::THIRD, Level::FOURTH] {
        for is_rolled_back in [false, true] {
            let mut cluster = Cluster::receiving_data(backup());
            cluster.catalog.level = level;
            cluster.done(cluster.shrink(1, &[2]));
            if is_rolled_back {
                cluster.done(super::evidence::returns(2, false));
            }
            assert!(!cluster.catalog.may_differ_from_before(DEMO));
            cluster.done(Command::Domain(DomainCommand::Deactivate {
                domain: cluster.catalog.domain_of(NodeId(1)).unwrap(),
                answering: nodes(&[2, 3]),
                accepted_loss: Some([(DEMO, NodeId(2))].into()),
                name: None,
            }));
            assert_eq!(cluster.catalog.may_differ_from_before(DEMO), is_rolled_back);
            if level == Level::FOURTH {
                // The node may be replaced before a worker runs.
                cluster.catalog.nodes.get_mut(&NodeId(2)).unwrap().rollback = None;
                assert_eq!(cluster.catalog.may_differ_from_before(DEMO), is_rolled_back);
            }
        }
    }
}

#[test]
fn a_replica_that_left_halfway_never_serves_as_it_is() {
    let mut cluster = Cluster::receiving_data(backup());
    cluster.done(cluster.shrink(1, &[2]));
    cluster.finish_intake();
    assert!(!cluster.demo().is_closed_by_restore());
    cluster.give_up_first_site();
    assert!(cluster.demo().is_closed_by_restore());
}

#[test]
fn a_forced_generation_erases_no_volume_that_clients_may_have_written() {
    let mut cluster = Cluster::receiving_data(backup());
    cluster.force_generation();
    assert!(matches!(
        cluster.intake_outcome(),
        Some(JobOutcome::Failed(_))
    ));
    assert!(cluster.catalog.volumes[&NEW].is_half_restored());
}
