//! The controllers as they ship ([`isthmus_control`]), on the node that leads kvdb and by its clock. Nothing is decided here.

use super::kvdb::Leader;
use super::{Event, Simulation};
use crate::schedule::MILLISECOND;
use isthmus_catalog::{Catalog, Command, DomainCommand};
use isthmus_control::{Agenda, Findings, Policy, Settings, Topic, Turn, View};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

pub(super) const LOOK: u64 = 100 * MILLISECOND;
/// Shorter than in `isthmusd`, where a move would outlast most runs.
const MOVE_TIME_MAX: Duration = Duration::from_secs(3);

/// What the process that leads has in its memory.
#[derive(Debug)]
pub(super) struct Control {
    member: usize,
    life: u64,
    agenda: Agenda,
    /// What each turn has yet to propose.
    commands: BTreeMap<Turn, VecDeque<(Command, String)>>,
}

impl Simulation {
    /// The controllers, and then the operator, look at what the leader has confirmed.
    pub(super) fn look_as_leader(&mut self) {
        self.schedule.after(LOOK, Event::Control);
        let Some(catalog) = self.leaders_catalog() else {
            return;
        };
        match self.leader() {
            Some(leader) => self.take_turns(&leader, &catalog),
            None => self.control = None,
        }
        self.operator_looks(&catalog);
    }

    /// The leader could not confirm that it leads.
    pub(super) fn leader_doubts(&mut self) {
        self.checkers.failing_over.begins_anew();
        if let Some(control) = &mut self.control {
            for topic in Topic::ALL {
                control.agenda.doubt(topic);
            }
        }
    }

    /// Proposes a turn's next command, or ends the turn.
    pub(super) fn go_on_with(&mut self, turn: Turn) {
        let Some(control) = &mut self.control else {
            return;
        };
        let Some((command, why)) = control
            .commands
            .get_mut(&turn)
            .and_then(VecDeque::pop_front)
        else {
            control.commands.remove(&turn);
            control.agenda.end(turn);
            return;
        };
        let member = control.member;
        self.note("control", || format!("{command:?}: {why}"));
        self.ask_as_leader(member, turn, command);
    }

    fn take_turns(&mut self, leader: &Leader, catalog: &Catalog) {
        let mut control = match self.control.take() {
            Some(control) if (control.member, control.life) == (leader.member, leader.life) => {
                control
            }
            _ => self.begin_to_lead(leader),
        };
        let turns = control.agenda.begin(catalog, leader.now);
        for turn in &turns {
            let reports = self.reports(catalog, leader.member, turn.detail);
            let view = View {
                catalog,
                voters: &leader.voters(catalog, &reports),
                roster: None,
                reports: &reports,
                now: leader.now,
                now_ms: self.wall_ms(),
            };
            let findings = control.agenda.look(*turn, &view);
            match turn.topic {
                Topic::Sites => self.check_policy(&view, &findings),
                Topic::Rebuilds | Topic::Evictions => self.check_upkeep(&view, &findings),
                Topic::Deletions => self.check_purges(&view, &findings),
                _ => {}
            }
            control.commands.insert(*turn, findings.commands.into());
        }
        self.control = Some(control);
        for turn in turns {
            self.go_on_with(turn);
        }
    }

    fn begin_to_lead(&mut self, leader: &Leader) -> Control {
        self.checkers.failing_over.begins_anew();
        let settings = Settings {
            lease: self.lease_of(leader.member),
            policy: self.policy(),
            move_time_max: MOVE_TIME_MAX,
        };
        Control {
            member: leader.member,
            life: leader.life,
            // The members have their turns in the group's processes, which also run without a cluster.
            // Simulated nodes have no certificates, which are all that the agreed time is for.
            agenda: Agenda::of(settings, |topic| {
                !matches!(topic, Topic::Members | Topic::Time)
            }),
            commands: BTreeMap::new(),
        }
    }

    fn policy(&self) -> Policy {
        let plan = self.scenario.world.failover;
        plan.map(|plan| plan.policy()).unwrap_or_default()
    }

    /// Tells the checker whom the policy could hear, and whom it gave up.
    fn check_policy(&mut self, view: &View<'_>, findings: &Findings) {
        let reports = view.reports.iter();
        let heard = reports.flat_map(|(id, report)| report.sessions.iter().flatten().chain([id]));
        let heard = heard.filter_map(|id| Some(view.catalog.nodes.get(id)?.domain));
        self.checkers.failing_over.looks(view.now, heard);
        let after = self.policy().after;
        for (command, _) in &findings.commands {
            if let Command::Domain(DomainCommand::FailOver { domain, .. }) = command
                && let Err(what) = self
                    .checkers
                    .failing_over
                    .gives_up(view.now, *domain, after)
            {
                self.fail("failover", what);
            }
        }
    }
}
