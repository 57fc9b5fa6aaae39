use crate::cluster::{apply, formed};
use crate::domains::{deactivating, reports};
use isthmus_catalog::{Catalog, Command, DomainCommand};
use isthmus_control::{Agenda, Detail, Policy, Settings, Topic, Turn, View};
use isthmus_engine::{DomainId, NodeId, Time};
use std::time::Duration;

fn agenda() -> Agenda {
    let time = Duration::from_secs(3);
    Agenda::new(Settings {
        lease: time,
        policy: Policy {
            automatic: true,
            after: time,
            auto_activate: false,
        },
        move_time_max: time,
    })
}

fn at(second: u64) -> Time {
    Time(0) + Duration::from_secs(second)
}

/// The turns of other topics begin, too, and never end.
fn begin(agenda: &mut Agenda, topic: Topic, catalog: &Catalog, second: u64) -> Option<Turn> {
    let mut turns = agenda.begin(catalog, at(second)).into_iter();
    turns.find(|turn| turn.topic == topic)
}

/// Whether the turn has a command when these nodes answer.
fn acts(agenda: &mut Agenda, turn: Turn, catalog: &Catalog, nodes: &[u32], second: u64) -> bool {
    let view = View {
        catalog,
        voters: &[NodeId(2)].into(),
        roster: None,
        reports: &reports(nodes),
        now: at(second),
        now_ms: 0,
    };
    let findings = agenda.look(turn, &view);
    agenda.end(turn);
    !findings.commands.is_empty()
}

/// The second of a controller's first command while site-a is silent.
fn acts_at(topic: Topic, catalog: &Catalog, doubt_at: Option<u64>) -> Option<u64> {
    let mut agenda = agenda();
    (0..20).find(|second| {
        if doubt_at == Some(*second) {
            agenda.doubt(topic);
        }
        let turn = begin(&mut agenda, topic, catalog, *second).unwrap();
        acts(&mut agenda, turn, catalog, &[2, 3], *second)
    })
}

#[test]
fn a_turn_that_does_not_end_holds_up_only_its_own_controller() {
    let (mut agenda, catalog) = (agenda(), formed());
    let sites = begin(&mut agenda, Topic::Sites, &catalog, 0).unwrap();
    assert_eq!(agenda.begin(&catalog, at(100)), []);
    agenda.end(sites);
    let turns = agenda.begin(&catalog, at(101));
    assert!(matches!(turns[..], [turn] if turn.topic == Topic::Sites));
}

#[test]
fn a_controller_looks_again_when_it_said_it_would() {
    let (mut agenda, catalog) = (agenda(), formed());
    let turn = begin(&mut agenda, Topic::Level, &catalog, 0).unwrap();
    assert!(!acts(&mut agenda, turn, &catalog, &[1, 2, 3], 0));
    assert!(begin(&mut agenda, Topic::Level, &catalog, 59).is_none());
    assert!(begin(&mut agenda, Topic::Level, &catalog, 60).is_some());
}

#[test]
fn doubt_starts_the_count_of_silence_anew_but_not_that_of_a_lease() {
    assert_eq!(acts_at(Topic::Sites, &formed(), None), Some(4));
    assert_eq!(acts_at(Topic::Sites, &formed(), Some(3)), Some(7));
    assert_eq!(acts_at(Topic::Domains, &deactivating().0, Some(3)), Some(4));
}

#[test]
fn a_turn_from_an_earlier_time_as_leader_decides_nothing() {
    let (catalog, _) = deactivating();
    let earlier = begin(&mut agenda(), Topic::Domains, &catalog, 0).unwrap();
    let mut agenda = agenda();
    let turn = begin(&mut agenda, Topic::Domains, &catalog, 1).unwrap();
    assert!(!acts(&mut agenda, earlier, &catalog, &[1, 2, 3], 1));
    assert!(acts(&mut agenda, turn, &catalog, &[1, 2, 3], 1));
}

#[test]
fn a_node_that_was_not_asked_for_its_replicas_proves_no_fence() {
    let (confirmed, _) = deactivating();
    let (mut local, domain, proof) = (confirmed.clone(), DomainId(1), String::new());
    apply(
        &mut local,
        20,
        Command::Domain(DomainCommand::Deactivated { domain, proof }),
    );
    apply(
        &mut local,
        21,
        Command::Domain(DomainCommand::Activate { domain, name: None }),
    );
    let mut agenda = agenda();
    let turn = begin(&mut agenda, Topic::Domains, &local, 0).unwrap();
    assert_eq!(turn.detail, Detail::Nodes);
    assert!(!acts(&mut agenda, turn, &confirmed, &[1, 2, 3], 0));
    let turn = begin(&mut agenda, Topic::Domains, &confirmed, 1).unwrap();
    assert!(acts(&mut agenda, turn, &confirmed, &[1, 2, 3], 1));
}

#[test]
fn news_makes_the_members_due_at_once_also_if_it_comes_during_their_turn() {
    let (mut agenda, catalog) = (agenda(), formed());
    for turn in agenda.begin(&catalog, at(0)) {
        agenda.end(turn);
    }
    agenda.note_news();
    let [turn] = agenda.begin(&catalog, at(0)).try_into().unwrap();
    assert_eq!((turn.topic, turn.detail), (Topic::Members, Detail::Roster));
    agenda.note_news();
    assert_eq!(agenda.begin(&catalog, at(0)), [], "one step at a time");
    acts(&mut agenda, turn, &catalog, &[], 0);
    assert_eq!(agenda.pause(at(0)), Duration::ZERO);
    let turn = begin(&mut agenda, Topic::Members, &catalog, 0).unwrap();
    agenda.end(turn);
    assert_eq!(agenda.begin(&catalog, at(0)), []);
}
