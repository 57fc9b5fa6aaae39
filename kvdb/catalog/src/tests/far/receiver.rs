//! A receiver at level 4: its usable points, its failovers, and what it keeps.

use super::*;
use crate::{
    DueRun, Flaw, Keep, PeerDetails, ScheduleAction, ScheduleCommand, SchedulePlan, SnapshotCommand,
};

/// The peer's answer with point 3, changed.
fn heard(installation: u64, change: impl FnOnce(&mut ProtectionState)) -> Command {
    let Command::Far(offer) = offer(3, 2) else {
        unreachable!()
    };
    let FarCommand::Peer(_, PeerCommand::Heard(_, mut said)) = *offer else {
        unreachable!()
    };
    change(said.protections.get_mut("p").unwrap());
    peer(PeerCommand::HeardInDetail(
        PEER_ID,
        said,
        PeerDetails {
            installation,
            ..PeerDetails::default()
        },
    ))
}

fn fail_over(point: Option<u64>) -> Command {
    protection(ProtectionCommand::FailOver { point, turn: 2 })
}

impl Cluster {
    /// It has points 1 to 3, and keeps two. The leader has not pruned yet.
    fn receiver() -> Cluster {
        let mut cluster = Cluster::paired(PeerChange::default());
        cluster.catalog.level = Level::FOURTH;
        (1..=3).for_each(|it| cluster.receive_point(it, 2));
        cluster
    }

    fn p(&self) -> &ProtectionRecord {
        self.catalog.protection("p").unwrap()
    }

    fn inspect(&mut self, snapshot: &str, flaw: Option<Flaw>) {
        let (rewinds, flaws) = (self.p().details.rewinds, [(self.id(snapshot), flaw)].into());
        self.done(protection(ProtectionCommand::Inspected { rewinds, flaws }));
    }

    /// The points that are left after the leader has asked to delete all.
    fn pruned(&mut self) -> Vec<u64> {
        self.done(protection(ProtectionCommand::Prune(
            self.catalog.snapshots.keys().copied().collect(),
        )));
        assert_eq!(
            Catalog::decode(&self.catalog.encode().unwrap()).unwrap(),
            self.catalog
        );
        self.point_numbers()
    }

    fn announced(&self) -> Option<PointId> {
        self.catalog
            .announcement(self.catalog.peer("far").unwrap())
            .protections["p"]
            .newest
    }
}

#[test]
fn a_lost_point_is_not_announced_replaces_no_other_and_is_fetched_again() {
    let mut cluster = Cluster::receiver();
    cluster.inspect("p-3", Some(Flaw::Missing(DEMO)));
    assert_eq!(
        (cluster.announced(), cluster.pruned()),
        (Some(point(2)), vec![1, 2, 3])
    );
    assert_eq!(
        cluster
            .catalog
            .failover_point("p", None)
            .unwrap()
            .unwrap()
            .id,
        point(2)
    );
    cluster.refused(fail_over(Some(3)));
    assert!(cluster.catalog.check_relocation("p").is_err());

    cluster.receive_point(3, 2);
    assert_eq!(cluster.announced(), Some(point(2)));
    cluster.inspect("p-3-2", None);
    assert_eq!(
        (cluster.announced(), cluster.pruned()),
        (Some(point(3)), vec![2, 3])
    );
    assert!(cluster.catalog.snapshots.named("p-3").is_none());
}

#[test]
fn after_an_accepted_loss_the_receiver_wants_the_last_point_again_before_the_role() {
    let mut cluster = Cluster::receiver();
    let flaws = [(cluster.id("p-3"), None)].into();
    cluster.done(cluster.shrink(1, &[2]));
    cluster.give_up_first_site();
    cluster.done(protection(ProtectionCommand::Inspected {
        rewinds: 0,
        flaws,
    }));
    let handed_over = heard(1, |it| {
        it.standing = Standing {
            role: Role::HandedOver { last: 3 },
            direction: Direction(vec![1, 2]),
        }
    });
    cluster.done(handed_over.clone());
    assert_eq!((cluster.announced(), cluster.p().serves()), (None, false));

    cluster.inspect("p-3", Some(Flaw::Missing(DEMO)));
    assert_eq!(cluster.catalog.wanted_point(cluster.p()), Some(point(3)));
    cluster.inspect("p-3", None);
    cluster.done(handed_over);
    assert!(!cluster.p().serves());
    assert_eq!(cluster.catalog.wanted_point(cluster.p()), Some(point(3)));
}

#[test]
fn a_failover_to_the_newest_point_writes_nothing_and_no_received_point_gives_way() {
    let mut cluster = Cluster::receiver();
    cluster.done(fail_over(None));
    assert!(!cluster.demo().is_closed());
    for after in 3..6 {
        cluster.done(protection(ProtectionCommand::Cut {
            after,
            snapshot: "own".to_owned(),
            volumes: [DEMO].into(),
            note: None,
        }));
        cluster.cut_demo();
    }
    assert_eq!(cluster.pruned(), [2, 3, 6]);
    cluster.done(protection(ProtectionCommand::Yield("full".to_owned())));
    assert_eq!(cluster.point_numbers(), [2, 3]);
}

#[test]
fn a_receiver_without_points_fails_over_once_its_transfer_is_undone() {
    let mut cluster = Cluster::receiver();
    for number in 1..=3 {
        cluster.done(Command::Snapshot(SnapshotCommand::DeleteHeld {
            name: format!("p-{number}"),
        }));
    }
    cluster.begin_point(3);
    cluster.done(fail_over(None));
    assert!(!cluster.p().serves());
    let to = cluster.demo().restore.unwrap().to;
    cluster.done(word(&cluster.catalog, Word::Restored, to, DEMO));
    assert!(!cluster.demo().is_closed());
}

#[test]
fn half_of_a_first_copy_is_no_content_to_fail_over_to() {
    let mut cluster = Cluster::paired(PeerChange::default());
    cluster.catalog.level = Level::FOURTH;
    cluster.done(offer(1, 2));
    cluster.begin_point(1);
    cluster.refused(fail_over(None));
    let refusal = cluster.refused(fail_over(Some(ProtectionRecord::PRESENT_CONTENT)));
    assert!(refusal.to_string().contains("not whole"), "{refusal}");
}

#[test]
fn only_the_same_installation_continues_a_protection_that_it_has_deleted() {
    for (installation, id) in [(1, 9), (2, 1)] {
        let mut cluster = Cluster::receiver();
        cluster.done(heard(1, |_| ()));
        for _ in 0..2 {
            cluster.done(heard(installation, |it| it.id = 9));
        }
        assert_eq!(cluster.p().id, id);
    }
}

#[test]
fn a_suspended_receiver_neither_fetches_nor_deletes() {
    let mut cluster = Cluster::receiver();
    cluster.done(offer(4, 2));
    for (is_suspended, wanted, left) in [(true, None, 3), (false, Some(point(4)), 2)] {
        cluster.done(protection(ProtectionCommand::Suspend(is_suspended)));
        assert_eq!(
            (
                cluster.catalog.wanted_point(cluster.p()),
                cluster.pruned().len()
            ),
            (wanted, left)
        );
    }
}

#[test]
fn schedules_share_the_newest_point_during_a_transfer_and_it_expires_after_the_last() {
    let mut cluster = Cluster::receiver();
    cluster.done(offer(4, 1));
    cluster.begin_point(4);
    let ProtectionPlan {
        pace,
        time_zone,
        subjects,
        ..
    } = plan(1);
    let action = ScheduleAction::Snapshot(Keep {
        last: 1,
        ..Keep::default()
    });
    let (plan, names) = (
        Box::new(SchedulePlan {
            pace,
            time_zone,
            subjects,
            action,
        }),
        ["hourly", "daily"].map(str::to_owned),
    );
    for name in &names {
        cluster.done(Command::Schedule(ScheduleCommand::Create {
            name: name.clone(),
            plan: plan.clone(),
            replaces: false,
            bytes_per_second_max: None,
            space_bytes_max: None,
        }));
        let run = Some(Box::new(DueRun {
            due_ms: 1,
            name: name.clone(),
            volumes: Ok([DEMO].into()),
            note: String::new(),
        }));
        cluster.done(Command::Schedule(ScheduleCommand::Settle {
            name: name.clone(),
            from_ms: None,
            to_ms: 1,
            missed: None,
            run,
        }));
        assert_eq!(cluster.catalog.schedules[name].succeeded, 1);
    }
    cluster.finish_point();
    for name in names {
        assert_eq!(cluster.pruned(), [3, 4]);
        cluster.done(Command::Schedule(ScheduleCommand::Prune {
            name,
            plan: plan.clone(),
            snapshots: [cluster.id("p-3")].into(),
        }));
    }
    assert_eq!(cluster.pruned(), [4]);
}

#[test]
fn the_restore_of_a_failover_belongs_to_its_protection() {
    let mut cluster = Cluster::receiver();
    cluster.done(fail_over(Some(2)));
    let (_, job) = cluster.catalog.jobs.running().next().unwrap();
    assert_eq!(
        job.owner.as_ref().map(|it| (&*it.kind, &*it.name)),
        Some(("protection", "p"))
    );
}

#[test]
fn a_failed_cut_stays_a_problem_until_another_succeeds() {
    let mut cluster = Cluster::receiver();
    cluster.done(fail_over(None));
    cluster.done(heard(1, |it| {
        it.standing = Standing {
            role: Role::Receiver,
            direction: Direction(vec![1, 2]),
        }
    }));
    let cut = |after: u64| {
        protection(ProtectionCommand::Cut {
            after,
            snapshot: format!("after-{after}"),
            volumes: [DEMO].into(),
            note: None,
        })
    };
    cluster.done(cut(3));
    let (snapshot, why) = (cluster.id("after-3"), "no primary".to_owned());
    cluster.done(Command::Snapshot(SnapshotCommand::Fail { snapshot, why }));
    cluster.done(cut(4));
    assert!(
        cluster
            .catalog
            .transfer_problem(cluster.p())
            .unwrap()
            .ends_with("no primary")
    );
    assert!(cluster.catalog.check_relocation("p").is_err());
    cluster.cut_demo();
    assert_eq!(cluster.catalog.transfer_problem(cluster.p()), None);
}

#[test]
fn a_restore_of_kvdb_brings_back_neither_an_undone_copy_nor_its_renaming() {
    let mut cluster = Cluster::receiver();
    cluster.done(offer(4, 2));
    cluster.done(receive(4, "demo", new("demo")));
    let saved = cluster.catalog.clone();
    cluster.done(fail_over(None));
    // As `isthmus_kvdb::remains` does for recent deletions.
    cluster.catalog.unheard.push((2, 3));
    cluster.restore_kvdb(&saved);
    assert_eq!(Vec::from_iter(cluster.catalog.volumes.keys()), [&DEMO]);
    assert_eq!(cluster.demo().name, "demo");
}

#[test]
fn a_restore_of_kvdb_brings_an_erased_copy_back_as_an_ordinary_volume() {
    let mut cluster = Cluster::receiver();
    let saved = cluster.catalog.clone();
    cluster.done(protection(ProtectionCommand::Delete { force: true }));
    let (volume, idle) = (DEMO, Some(cluster.demo().epoch));
    cluster.done(Command::Volume(VolumeCommand::Delete { volume, idle }));
    cluster.catalog.unheard.push((1, 2));
    cluster.restore_kvdb(&saved);
    assert!(!cluster.demo().is_standby);
    assert!(
        cluster
            .catalog
            .snapshots
            .values()
            .all(|it| it.holds.is_empty())
    );
}

#[test]
fn a_snapshot_of_a_superseded_source_has_the_time_at_which_its_writes_ended() {
    let mut cluster = Cluster::receiver();
    cluster.done(fail_over(None));
    cluster.done(heard(1, |it| {
        it.standing.direction = Direction(vec![1, 2, 3])
    }));
    assert_eq!(cluster.p().standing.role, Role::Superseded);
    let ended_ms = cluster.requests;
    cluster.requests += 1000;
    let snapshot = cluster.snapshot("late", &[DEMO]);
    assert_eq!(cluster.catalog.snapshots[&snapshot].created_ms, ended_ms);
}

#[test]
fn the_snapshot_before_a_transfer_has_the_time_of_the_last_point() {
    let mut cluster = Cluster::receiver();
    cluster.done(offer(4, 2));
    cluster.begin_point(4);
    let before = cluster.demo().restore.unwrap().before;
    assert_eq!(
        cluster.catalog.snapshots[&before].created_ms,
        point(3).at_ms
    );
    cluster.finish_point();
    assert_eq!(
        cluster.catalog.snapshots[&cluster.id("p-4")].created_ms,
        point(4).at_ms
    );
}

#[test]
fn a_snapshot_of_a_copy_without_a_usable_point_is_not_dated_as_new() {
    for flaw in [Flaw::Damaged(DEMO, 0), Flaw::Missing(DEMO)] {
        let mut cluster = Cluster::receiver();
        (1..=3).for_each(|it| cluster.inspect(&format!("p-{it}"), Some(flaw)));
        cluster.done(Command::Snapshot(SnapshotCommand::Take {
            name: "own".to_owned(),
            volumes: [DEMO].into(),
        }));
        let expected = match flaw {
            Flaw::Damaged(..) => point(3).at_ms,
            _ => point(1).at_ms,
        };
        assert_eq!(
            cluster.catalog.snapshots[&cluster.id("own")].created_ms,
            expected
        );
    }
}

#[test]
fn a_copy_without_points_is_not_dated_by_its_later_creation() {
    let mut cluster = Cluster::receiver();
    let late_ms = point(3).at_ms + 60_000;
    let catalog = &mut cluster.catalog;
    catalog.volumes.edit(DEMO, |it| it.created_ms = late_ms);
    let record = &mut catalog.far.protections["p"];
    record.points.clear();
    // The source's clock is ahead.
    record.received.as_mut().unwrap().at_ms = late_ms;
    assert_eq!(catalog.old_data_time_ms(DEMO), Some(point(1).at_ms));
}

#[test]
fn points_of_the_third_level_date_a_copy_that_loses_them_after_the_rise() {
    let mut cluster = Cluster::paired(PeerChange::default());
    (1..=3).for_each(|it| cluster.receive_point(it, 3));
    let (to, mut reports) = (Level::FOURTH, levels::reports());
    reports.values_mut().for_each(|it| it.terms.newest = to);
    cluster.done(Command::Cluster(ClusterCommand::RaiseLevel { to, reports }));
    assert_eq!(cluster.p().details.earliest_cut_ms, Some(point(1).at_ms));
}

#[test]
fn only_an_unproven_copy_can_be_deleted_and_it_is_fetched_again() {
    let mut cluster = Cluster::receiver();
    let delete = || {
        Command::Volume(crate::VolumeCommand::Delete {
            volume: DEMO,
            idle: None,
        })
    };
    assert!(
        cluster
            .refused(delete())
            .to_string()
            .contains("is a far copy")
    );
    cluster
        .catalog
        .volumes
        .edit(DEMO, |it| (it.primary, it.is_set_void) = (None, true));
    cluster.catalog.level = Level::THIRD;
    assert!(!cluster.catalog.may_delete_copy(DEMO));
    cluster.catalog.level = Level::FOURTH;
    cluster.done(delete());
    assert_eq!(cluster.announced(), None);
    cluster.refused(fail_over(None));
    assert_eq!(cluster.catalog.wanted_point(cluster.p()), Some(point(3)));
}

#[test]
fn two_sources_that_version_0_3_has_left_with_the_same_turns_can_be_reversed() {
    let mut cluster = Cluster::paired(PeerChange::default());
    (1..=3).for_each(|it| cluster.receive_point(it, 2));
    let later = heard(1, |it| it.standing.direction = Direction(vec![1, 2, 3]));
    let Command::Far(later) = later else {
        unreachable!()
    };
    let FarCommand::Peer(_, PeerCommand::HeardInDetail(_, said, _)) = *later else {
        unreachable!()
    };
    cluster.done(fail_over(None));
    cluster.done(peer(PeerCommand::Heard(PEER_ID, said)));
    cluster.cut_demo();
    let to = cluster.demo().restore.unwrap().to;
    cluster.done(word(&cluster.catalog, Word::Restored, to, DEMO));
    assert_eq!(cluster.p().standing.direction.0, [1, 2, 3, 2]);

    let refusal = cluster.refused(protection(ProtectionCommand::Reverse));
    assert!(refusal.to_string().contains("upgrade"), "{refusal}");
    cluster.catalog.level = Level::FOURTH;
    cluster.done(protection(ProtectionCommand::Reverse));
    assert_eq!(cluster.p().standing.role, Role::Receiver);
}

/// The peer's answer after it has deleted `p` with its copies.
fn discarded(installation: u64) -> Command {
    let details = PeerDetails {
        installation,
        discarded: [1].into(),
        ..PeerDetails::default()
    };
    peer(PeerCommand::HeardInDetail(
        PEER_ID,
        Announcement::default(),
        details,
    ))
}

#[test]
fn discarded_copies_can_be_undeleted_with_their_points() {
    let mut cluster = Cluster::receiver();
    cluster.done(heard(7, |_| {}));
    cluster.done(discarded(7));
    assert!(cluster.catalog.protection("p").is_err());
    assert!(cluster.catalog.is_deleted(DEMO));
    assert_eq!(cluster.catalog.snapshots.of(DEMO).count(), 3);
}

#[test]
fn copies_are_not_discarded_while_they_may_be_irreplaceable() {
    let retention = PeerChange {
        retention_ms_min: Some(1_000_000),
        ..PeerChange::default()
    };
    for (obstacle, installation) in [
        (None, 8),
        (Some(fail_over(None)), 7),
        (Some(protection(ProtectionCommand::Suspend(true))), 7),
        (Some(peer(PeerCommand::Change(retention))), 7),
    ] {
        let mut cluster = Cluster::receiver();
        cluster.done(heard(7, |_| {}));
        obstacle
            .clone()
            .into_iter()
            .for_each(|it| _ = cluster.done(it));
        cluster.done(discarded(installation));
        assert!(cluster.catalog.protection("p").is_ok(), "{obstacle:?}");
        assert!(!cluster.catalog.is_deleted(DEMO), "{obstacle:?}");
    }
}

#[test]
fn only_the_source_has_the_copies_deleted() {
    let mut cluster = Cluster::receiver();
    cluster.refused(protection(ProtectionCommand::DeleteWithCopies));
    cluster.done(fail_over(None));
    cluster.done(protection(ProtectionCommand::DeleteWithCopies));
    assert!(!cluster.catalog.is_deleted(DEMO));
    let asked = |catalog: &Catalog| {
        let details = catalog.details_for(catalog.peer("far").unwrap());
        details.unwrap().discarded.len()
    };
    let stored = Catalog::decode(&cluster.catalog.encode().unwrap()).unwrap();
    assert_eq!(asked(&stored), 1);
    cluster.done(heard(7, |_| {}));
    assert_eq!(asked(&cluster.catalog), 1, "the peer still has it");
    cluster.done(peer(PeerCommand::Heard(PEER_ID, Announcement::default())));
    assert_eq!(asked(&cluster.catalog), 0);
}

#[test]
fn a_failover_is_still_announced_when_its_protection_is_deleted() {
    let announced = |catalog: &Catalog| {
        let details = catalog.details_for(catalog.peer("far").unwrap());
        details.unwrap().taken_over.len()
    };
    let mut cluster = Cluster::receiver();
    cluster.done(fail_over(None));
    cluster.done(protection(ProtectionCommand::DeleteWithCopies));
    let stored = Catalog::decode(&cluster.catalog.encode().unwrap()).unwrap();
    assert_eq!(announced(&stored), 1);
    cluster.done(peer(PeerCommand::Heard(PEER_ID, Announcement::default())));
    assert_eq!(announced(&cluster.catalog), 0);
}

#[test]
fn an_earlier_takeover_does_not_supersede_a_later_failover() {
    let mut cluster = Cluster::receiver();
    cluster.done(fail_over(None));
    let details = PeerDetails {
        taken_over: [1].into(),
        ..PeerDetails::default()
    };
    let said = Announcement::default();
    cluster.done(peer(PeerCommand::HeardInDetail(PEER_ID, said, details)));
    assert!(cluster.p().serves());
}

#[test]
fn a_source_deletes_its_former_copies_only_while_its_peer_follows() {
    for (role, is_lost) in [
        (Role::Receiver, false),
        (Role::Receiver, true),
        (Role::Source, false),
    ] {
        let mut cluster = Cluster::receiver();
        let record = cluster.catalog.far.protections.get_mut("p").unwrap();
        record.members.insert(DEMO, crate::Membership::Former);
        record.standing.role = Role::Source;
        record.heard.as_mut().unwrap().standing.role = role;
        let peer = cluster.catalog.far.peers.get_mut("far").unwrap();
        peer.unreachable = is_lost.then(|| (1, "it is down".to_owned()));
        cluster.done(protection(ProtectionCommand::DeleteWithCopies));
        assert_eq!(
            cluster.catalog.is_deleted(DEMO),
            role == Role::Receiver && !is_lost,
            "{role:?} {is_lost}"
        );
    }
}
