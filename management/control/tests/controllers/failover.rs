use crate::cluster::{NODES, apply, formed, report};
use isthmus_catalog::{
    Answer, Catalog, Command, DomainCommand, Level, NodeCommand, NodeEntry, ReplicaCommand,
    UpdateEnd, VolumeCommand, VolumePolicy,
};
use isthmus_control::moves::{GOAL_SILENCE_MAX, Moves, RELOCATION_TIME_MAX};
use isthmus_control::policy::Sites;
use isthmus_control::positions::Positions;
use isthmus_control::{Controller, Findings, Policy, ReplicaReport, Reports, View};
use isthmus_engine::{DomainId, Epoch, Incarnation, NodeId, ReplicaId, Time, VolumeId};
use std::collections::BTreeSet;
use std::time::Duration;

const START: Time = Time(1_000_000_000_000);
const SITE_A: DomainId = DomainId(1);
const AFTER: Duration = Duration::from_secs(10);
const AUTOMATIC: Policy = Policy {
    automatic: true,
    after: AFTER,
    auto_activate: true,
};
const MANUAL: Policy = Policy {
    automatic: false,
    ..AUTOMATIC
};

/// A cluster whose volume `demo` is served by a1.
struct World {
    catalog: Catalog,
    sites: Option<Sites>,
    moves: Moves,
    seen: Reports,
    voters: BTreeSet<NodeId>,
    requests: u64,
}

fn a1() -> ReplicaId {
    ReplicaId {
        node: NodeId(1),
        incarnation: Incarnation(1),
    }
}

impl World {
    fn new() -> World {
        let mut world = World {
            catalog: formed(),
            sites: None,
            moves: Moves::new(RELOCATION_TIME_MAX),
            seen: Reports::new(),
            voters: NODES.map(|(id, ..)| NodeId(id)).into(),
            requests: 100,
        };
        world.answer(&[1, 2, 3]);
        world.done(Command::Volume(VolumeCommand::Create {
            name: "demo".to_owned(),
            bytes: 1 << 30,
            block_bytes: 4096,
            policy: VolumePolicy::default(),
            replicas_per_domain: 1,
        }));
        let expected = world.epoch();
        world.done(Command::Replica(ReplicaCommand::Promote {
            volume: VolumeId(1),
            expected,
            candidate: a1(),
        }));
        let epoch = world.epoch();
        world.done(Command::Replica(ReplicaCommand::Opened {
            volume: VolumeId(1),
            epoch,
            primary: a1(),
        }));
        world
    }

    fn epoch(&self) -> Epoch {
        self.catalog.volumes[&VolumeId(1)].epoch
    }

    fn done(&mut self, command: Command) {
        self.requests += 1;
        let answer = apply(&mut self.catalog, self.requests, command);
        assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
    }

    /// These nodes answer, and have sessions with each other.
    fn answer(&mut self, nodes: &[u32]) {
        self.seen.clear();
        for id in nodes {
            let mut report = report(*id);
            let others = nodes.iter().copied().filter(|other| other != id);
            report.sessions = Some(others.map(NodeId).collect());
            self.seen.insert(NodeId(*id), report);
        }
    }

    fn volume(&mut self, node: u32, change: impl FnOnce(&mut ReplicaReport)) {
        let replicas = &mut self.seen.get_mut(&NodeId(node)).unwrap().replicas;
        change(replicas.entry(VolumeId(1)).or_default());
    }

    /// The commands and notes of all three controllers. The policy is that of the first look.
    fn look(&mut self, after: Duration, policy: Policy) -> Findings {
        let view = View {
            catalog: &self.catalog,
            voters: &self.voters,
            roster: None,
            reports: &self.seen,
            now: START + after,
            now_ms: 0,
        };
        let sites = self.sites.get_or_insert_with(|| Sites::new(policy));
        let controllers: [&mut dyn Controller; 3] = [sites, &mut self.moves, &mut Positions];
        let mut all = Findings::default();
        for controller in controllers {
            if controller.needs(view.catalog).is_none() {
                continue;
            }
            let mut findings = controller.look(&view);
            if findings == Findings::again_after(Duration::ZERO) {
                findings = controller.look(&view);
            }
            all.commands.extend(findings.commands);
            all.notes.extend(findings.notes);
        }
        all
    }

    fn is_idle(&mut self, after: Duration) -> bool {
        self.look(after, AUTOMATIC) == Findings::default()
    }
}

fn fails_over(findings: &Findings) -> bool {
    matches!(&findings.commands[..], [(Command::Domain(DomainCommand::FailOver { domain, .. }), _)] if *domain == SITE_A)
}

#[test]
fn a_site_that_nobody_hears_is_failed_over_after_its_time() {
    let mut world = World::new();
    assert!(world.is_idle(Duration::ZERO));
    world.answer(&[2, 3]);
    assert!(world.is_idle(Duration::from_secs(1)));
    assert!(world.is_idle(Duration::from_secs(1) + AFTER - Duration::from_millis(1)));
    let findings = world.look(Duration::from_secs(1) + AFTER, AUTOMATIC);
    assert!(fails_over(&findings), "{findings:?}");
    let (command, _) = findings.commands[0].clone();
    world.done(command);
    // Done: the domain is being deactivated, nothing is asked twice.
    assert!(world.is_idle(Duration::from_secs(2) + AFTER));
}

#[test]
fn without_the_policy_nothing_is_failed_over() {
    let mut world = World::new();
    world.answer(&[2, 3]);
    for seconds in 0..100 {
        let findings = world.look(Duration::from_secs(seconds), MANUAL);
        assert_eq!(findings, Findings::default());
    }
}

#[test]
fn a_site_that_the_witness_hears_is_left_alone() {
    let mut world = World::new();
    world.answer(&[2, 3]);
    // It says so, or its version does not say what it hears.
    for sessions in [Some([1, 2].map(NodeId).into()), None] {
        let witness = world.seen.get_mut(&NodeId(3)).unwrap();
        witness.sessions = sessions;
        assert!(world.is_idle(Duration::ZERO));
        assert!(world.is_idle(AFTER * 10));
    }
}

#[test]
fn a_site_of_which_only_a_diskless_node_is_left_is_lost_unless_that_one_hears_the_others() {
    let mut world = World::new();
    let worker = NodeEntry {
        name: "worker-1".to_owned(),
        domain: SITE_A,
        ..world.catalog.nodes[&NodeId(2)].clone().into()
    };
    world.done(Command::Node(NodeCommand::Add {
        node: NodeId(4),
        record: Box::new(worker),
        is_diskless: true,
    }));
    world.answer(&[2, 3]);
    let mut worker = report(4);
    worker.sessions = Some([1, 2, 3].map(NodeId).into());
    world.seen.insert(NodeId(4), worker);
    assert!(world.is_idle(Duration::ZERO));
    assert!(world.is_idle(AFTER * 10));
    let worker = world.seen.get_mut(&NodeId(4)).unwrap();
    worker.sessions = Some([2, 3].map(NodeId).into());
    assert!(world.is_idle(AFTER * 20));
    assert!(fails_over(&world.look(AFTER * 21, AUTOMATIC)));
}

#[test]
fn a_voter_that_does_not_answer_may_hear_the_site() {
    let mut world = World::new();
    world.answer(&[2]);
    assert!(world.is_idle(Duration::ZERO));
    assert!(world.is_idle(AFTER * 10));
}

#[test]
fn a_sign_of_life_and_a_new_leader_start_the_time_anew() {
    let mut world = World::new();
    world.answer(&[2, 3]);
    assert!(world.is_idle(Duration::ZERO));
    world.answer(&[1, 2, 3]);
    assert!(world.is_idle(AFTER / 2));
    world.answer(&[2, 3]);
    assert!(world.is_idle(AFTER / 2 + Duration::from_secs(1)));
    assert!(world.is_idle(AFTER));
    world.sites = None;
    assert!(world.is_idle(AFTER * 2));
    assert!(fails_over(&world.look(AFTER * 3, AUTOMATIC)));
}

#[test]
fn a_site_that_alone_has_the_writes_is_left_alone_and_that_is_said_once() {
    let mut world = World::new();
    let epoch = world.epoch();
    let b1 = ReplicaId {
        node: NodeId(2),
        incarnation: Incarnation(2),
    };
    world.done(Command::Replica(ReplicaCommand::Shrink {
        volume: VolumeId(1),
        epoch,
        primary: a1(),
        leaving: [b1].into(),
        committed: None,
    }));
    world.answer(&[2, 3]);
    assert!(world.is_idle(Duration::ZERO));
    let findings = world.look(AFTER, AUTOMATIC);
    assert!(findings.commands.is_empty() && findings.notes.len() == 1);
    assert!(world.is_idle(AFTER * 2));
}

#[test]
fn a_site_is_left_alone_while_the_other_ones_replica_can_not_serve() {
    let mut world = World::new();
    world.answer(&[2, 3]);
    world.volume(2, |volume| volume.is_broken = true);
    assert!(world.is_idle(Duration::ZERO));
    let findings = world.look(AFTER, AUTOMATIC);
    assert!(findings.commands.is_empty() && findings.notes.len() == 1);
    world.volume(2, |volume| volume.is_broken = false);
    assert_eq!(world.look(AFTER, AUTOMATIC).commands.len(), 1);
}

#[test]
fn a_site_that_came_back_is_activated_only_if_the_policy_had_deactivated_it() {
    for automatic in [true, false] {
        let mut world = World::new();
        let answering: BTreeSet<NodeId> = [NodeId(2), NodeId(3)].into();
        world.done(match automatic {
            true => Command::Domain(DomainCommand::FailOver {
                domain: SITE_A,
                answering,
            }),
            false => Command::Domain(DomainCommand::Deactivate {
                domain: SITE_A,
                answering,
                accepted_loss: None,
                name: None,
            }),
        });
        world.done(Command::Domain(DomainCommand::Deactivated {
            domain: SITE_A,
            proof: String::new(),
        }));
        // Its report is complete.
        let name = world.catalog.failovers.back().unwrap().name.clone();
        world.done(Command::Domain(DomainCommand::NoteFailover {
            name,
            positions: vec![(VolumeId(1), 1)],
        }));
        world.answer(&[1, 2, 3]);
        assert!(world.is_idle(Duration::ZERO));
        let findings = world.look(AFTER, AUTOMATIC);
        let activates = matches!(
            &findings.commands[..],
            [(Command::Domain(DomainCommand::Activate { domain, name: None }), _)] if *domain == SITE_A
        );
        assert_eq!(activates, automatic, "{findings:?}");
    }
}

/// A cluster whose site-a was failed over by the policy, and answers again. The fence is not proven yet.
fn failed_over(level: Level) -> World {
    let mut world = World::new();
    world.catalog.level = level;
    world.done(Command::Domain(DomainCommand::FailOver {
        domain: SITE_A,
        answering: [NodeId(2), NodeId(3)].into(),
    }));
    world
}

impl World {
    fn end_update(&mut self, end: UpdateEnd) {
        let update = self.catalog.updates.back().unwrap().name.clone();
        self.done(Command::Domain(DomainCommand::EndUpdate { update, end }));
    }

    fn time_update_out(&mut self) {
        let reason = "given up after 10 minutes".to_owned();
        self.end_update(UpdateEnd::Failed { reason });
    }

    /// Applies the activation that a new leader proposes, if it does.
    fn is_activated_by_policy(&mut self) -> bool {
        self.sites = None;
        self.look(Duration::ZERO, AUTOMATIC);
        let activation = Command::Domain(DomainCommand::Activate {
            domain: SITE_A,
            name: None,
        });
        let commands = self.look(AFTER, AUTOMATIC).commands;
        let is_proposed = commands.iter().any(|(command, _)| *command == activation);
        if is_proposed {
            self.done(activation);
        }
        is_proposed
    }
}

#[test]
fn the_policy_activates_a_site_again_after_updates_have_timed_out() {
    for is_fenced in [true, false] {
        let mut world = failed_over(Level::THIRD);
        assert!(!world.is_activated_by_policy(), "the fence is under way");
        match is_fenced {
            true => world.end_update(UpdateEnd::Deactivated { proof: "".into() }),
            false => world.time_update_out(),
        }
        for attempt in 0..3 {
            assert!(world.is_activated_by_policy(), "{is_fenced} {attempt}");
            assert!(!world.is_activated_by_policy(), "it is under way");
            world.time_update_out();
        }
    }
}

#[test]
fn the_policy_does_not_retry_where_an_operator_could_not_stop_it() {
    let mut world = failed_over(Level::SECOND);
    world.end_update(UpdateEnd::Deactivated { proof: "".into() });
    assert!(world.is_activated_by_policy());
    world.time_update_out();
    assert!(!world.is_activated_by_policy());
}

#[test]
fn an_operator_can_keep_a_site_out_after_its_activation_has_timed_out() {
    let mut world = failed_over(Level::THIRD);
    world.end_update(UpdateEnd::Deactivated { proof: "".into() });
    assert!(world.is_activated_by_policy());
    world.time_update_out();
    world.done(Command::Domain(DomainCommand::Deactivate {
        domain: SITE_A,
        answering: [NodeId(2), NodeId(3)].into(),
        accepted_loss: None,
        name: None,
    }));
    assert!(!world.is_activated_by_policy());
}

#[test]
fn a_site_comes_back_with_the_nodes_that_can_hold_its_volumes() {
    let mut world = World::new();
    let second = NodeEntry {
        name: "a2".to_owned(),
        ..world.catalog.nodes[&NodeId(1)].clone().into()
    };
    world.done(Command::Node(NodeCommand::Add {
        node: NodeId(4),
        record: Box::new(second),
        is_diskless: false,
    }));
    world.done(Command::Domain(DomainCommand::FailOver {
        domain: SITE_A,
        answering: [NodeId(2), NodeId(3)].into(),
    }));
    world.done(Command::Domain(DomainCommand::Deactivated {
        domain: SITE_A,
        proof: String::new(),
    }));
    let name = world.catalog.failovers.back().unwrap().name.clone();
    world.done(Command::Domain(DomainCommand::NoteFailover {
        name,
        positions: vec![(VolumeId(1), 1)],
    }));
    // a2 holds nothing of demo: with it alone the site would lack a replica.
    world.answer(&[2, 3]);
    world.seen.insert(NodeId(4), report(4));
    assert!(world.is_idle(Duration::ZERO));
    assert!(world.is_idle(AFTER * 2));
    // a1 does, and needs nobody beside it.
    world.answer(&[1, 2, 3]);
    assert!(world.is_idle(AFTER * 3));
    let findings = world.look(AFTER * 4, AUTOMATIC);
    assert!(
        matches!(
            &findings.commands[..],
            [(Command::Domain(DomainCommand::Activate { .. }), _)]
        ),
        "{findings:?}"
    );
}

#[test]
fn a_failovers_report_gets_the_positions_of_the_survivors() {
    let mut world = World::new();
    world.answer(&[2, 3]);
    world.done(Command::Domain(DomainCommand::FailOver {
        domain: SITE_A,
        answering: [NodeId(2), NodeId(3)].into(),
    }));
    assert!(world.look(Duration::ZERO, MANUAL).commands.is_empty());
    world.volume(2, |volume| volume.committed.0 = 7);
    let findings = world.look(Duration::ZERO, MANUAL);
    let [(command @ Command::Domain(DomainCommand::NoteFailover { positions, .. }), _)] =
        &findings.commands[..]
    else {
        panic!("{findings:?}")
    };
    assert_eq!(*positions, vec![(VolumeId(1), 7)]);
    world.done(command.clone());
    assert_eq!(world.look(Duration::ZERO, MANUAL), Findings::default());
}

fn moving() -> World {
    let mut world = World::new();
    world.done(Command::Volume(VolumeCommand::Relocate {
        volume: VolumeId(1),
        to: NodeId(2),
    }));
    world
}

fn ends_move(findings: &Findings, why: &str) -> bool {
    matches!(&findings.commands[..], [(Command::Volume(VolumeCommand::EndRelocation { .. }), text)] if text.contains(why))
}

#[test]
fn a_move_ends_with_the_first_client_at_its_goal() {
    let mut world = moving();
    assert!(world.is_idle(Duration::ZERO));
    world.volume(2, |volume| volume.may_serve = true);
    assert!(world.is_idle(Duration::from_secs(1)));
    world.volume(2, |volume| {
        (volume.may_serve, volume.welcomed) = (true, true)
    });
    let findings = world.look(Duration::from_secs(1), MANUAL);
    assert!(ends_move(&findings, "has connected"), "{findings:?}");
}

#[test]
fn a_move_to_which_nobody_comes_ends_by_time() {
    let mut world = moving();
    assert!(world.is_idle(Duration::ZERO));
    assert!(world.is_idle(RELOCATION_TIME_MAX - Duration::from_millis(1)));
    let findings = world.look(RELOCATION_TIME_MAX, MANUAL);
    assert!(ends_move(&findings, "no client"), "{findings:?}");
}

#[test]
fn a_move_to_a_silent_node_is_off() {
    let mut world = moving();
    assert!(world.is_idle(Duration::ZERO));
    world.answer(&[1, 3]);
    assert!(world.look(GOAL_SILENCE_MAX / 2, MANUAL).commands.is_empty());
    let findings = world.look(GOAL_SILENCE_MAX, MANUAL);
    assert!(ends_move(&findings, "does not answer"), "{findings:?}");
}

#[test]
fn a_move_to_a_replica_that_can_not_serve_is_off() {
    let mut world = moving();
    world.volume(2, |volume| volume.is_broken = true);
    assert!(world.is_idle(Duration::ZERO));
    let findings = world.look(GOAL_SILENCE_MAX, MANUAL);
    assert!(ends_move(&findings, "can't serve"), "{findings:?}");
}

#[test]
fn the_clusters_setting_overrides_the_configuration_and_restarts_the_timer() {
    let set = |world: &mut World, is_automatic| {
        let failover = Some(isthmus_catalog::FailoverPolicy {
            is_automatic,
            after_ms: 5000,
            auto_activate: false,
        });
        world.done(Command::from(
            isthmus_catalog::UpkeepCommand::ConfigureWithFailover {
                rebuild_after_seconds: None,
                overcommit_percent_max: None,
                disk_bytes: [].into(),
                failover,
            },
        ));
    };
    for configured in [MANUAL, AUTOMATIC] {
        let mut world = World::new();
        world.catalog.level = Level::FOURTH;
        let acts = |world: &mut World, seconds| {
            (0..2).any(|_| fails_over(&world.look(Duration::from_secs(seconds), configured)))
        };
        world.answer(&[2, 3]);
        set(&mut world, true);
        assert!(!acts(&mut world, 0));
        set(&mut world, false);
        assert!(!acts(&mut world, 1) && !acts(&mut world, 100));
        // The site may have answered while nobody was looking.
        set(&mut world, true);
        assert!(!acts(&mut world, 200) && !acts(&mut world, 204));
        assert!(acts(&mut world, 205));
    }
}
