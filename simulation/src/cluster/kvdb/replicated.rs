//! kvdb's members as they ship ([`crate::group`]). A data member lives and dies with its node; a cut between two nodes
//! cuts its way, too; the witness has faults of its own. Questions come from the hosts as in `node/data-path/src/replicas/questions.rs`.
//!
//! The group has formed, and the volumes are made, before the simulation's time begins.

use super::super::node::Input;
use super::super::nodes::Nodes;
use super::super::{Event as Happening, NAMES, Simulation};
use super::{Event, Kvdb, PATIENCE};
use crate::group::forming::VOTERS;
use crate::group::{Group, GroupPlan, MEMBERS_MAX, Output, WiresPlan};
use crate::scenario::{Scenario, VersionsPlan, WITNESS};
use crate::schedule::{MICROSECOND, MILLISECOND, SECOND};
use isthmus_catalog::{Answer, Catalog, Command, DomainCommand, Request};
use isthmus_control::Turn;
use isthmus_engine::{Incarnation, Proposal, Time, VolumeId};
use isthmus_journal::Shape;
use isthmus_simulated_disk::{Random, Temper};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long kvdb may take to confirm the catalog, as in `isthmusd`.
const CONFIRM_WITHIN: Duration = Duration::from_secs(1);
/// A leader that heard from a majority so lately leads.
const FRESH: Duration = Duration::from_millis(500);
/// A command whose end is not known may still be committed for so long; not longer, since somebody leads then who does not have it.
const DOUBT: u64 = 30 * SECOND;

/// What is over for the witness, or the ways between the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) enum WitnessEnding {
    /// Its process starts again.
    Start,
    /// Its process goes on.
    Resume,
    /// The way from one member to another is whole again.
    Heal(usize, usize),
    /// The ways lose nothing any more.
    Clear,
}

/// Who waits for an answer.
#[derive(Clone, Debug)]
pub(super) enum Asked {
    Proposal {
        node: usize,
        volume: VolumeId,
    },
    Confirm {
        node: usize,
        begun: Time,
    },
    /// The operator's wishes.
    Command,
    /// The leader, for its controllers.
    Leader,
    /// A controller.
    Control(Turn),
    /// A task outside the cluster, by its request's number.
    Port(u64),
    /// Marks need no answer.
    Nobody,
}

/// The group, and who waits for what of it.
#[derive(Debug)]
pub(super) struct Replicated {
    pub group: Group,
    /// The group's time when the simulation's began.
    offset: u64,
    /// By token.
    asked: BTreeMap<u64, Asked>,
    tokens: u64,
    /// Commands that may still be committed, until when.
    pub in_doubt: BTreeMap<u64, u64>,
    /// The group's event that is put into the schedule.
    scheduled: u64,
    /// The life of each node's member.
    lives: [u64; MEMBERS_MAX],
    /// The newest revision that each node's host was told.
    told: [u64; MEMBERS_MAX],
    /// Whether a node's host waits for a confirmation, and wants another one after that.
    confirming: [bool; MEMBERS_MAX],
    confirm_again: [bool; MEMBERS_MAX],
    /// Whether it has lost what it had committed, within its bound: the run ends then.
    pub has_forked: bool,
    /// Cuts of the witness's ways by its own faults, from and to.
    cuts: [[u64; MEMBERS_MAX]; MEMBERS_MAX],
    pub leaders_catalog: Option<Arc<Catalog>>,
    /// The next revision of the newest generation to be looked at.
    pub next_revision: u64,
    /// When the leader was asked last, until it has answered: it may have died.
    pub leader_asked: Option<u64>,
}

fn plan(scenario: &Scenario, random: &mut Random) -> GroupPlan {
    let pick = |random: &mut Random, from: &[u64]| from[random.below(from.len() as u64) as usize];
    let world = &scenario.world;
    let mut clock_rates = [1_000_000u64; MEMBERS_MAX];
    for (rate, drift) in clock_rates.iter_mut().zip(&world.drift_millionths) {
        *rate = rate.saturating_add_signed(*drift);
    }
    let mut plan = GroupPlan {
        members: world.nodes(),
        clock_rates,
        wires: WiresPlan {
            delay: world.link_delay_us * MICROSECOND,
            jitter: world.link_jitter_us * MICROSECOND,
            lost_per_mille: 0,
            late_per_mille: pick(random, &[0, 5, 20]),
        },
        session_timeout: world.session_timeout_ms * MILLISECOND,
        snapshot_entries: pick(random, &[20, 100, 1000]),
        shape: Shape {
            segment_bytes: pick(random, &[64, 256]) << 10,
            segments: pick(random, &[4, 8]) as u32,
        },
        election_timeout: Duration::from_millis(500),
        forms_at: world.forms_at(),
    };
    // kvdb also makes a snapshot when the log fills an eighth of its real journal. This one is far smaller, so the count must do that.
    let journal_bytes = plan.shape.segment_bytes * u64::from(plan.shape.segments);
    plan.snapshot_entries = plan.snapshot_entries.min(journal_bytes >> 10);
    plan
}

impl Replicated {
    /// The group of a new cluster with its volumes. The data members are down at the end: their nodes are about to start.
    pub fn form(scenario: &Scenario, nodes: &Nodes) -> (Kvdb, Vec<(VolumeId, u64)>) {
        // Numbers of its own: what else is left to chance is the same with either kind.
        let mut random = Random::new(nodes[0].store.incarnation.0);
        let seed = random.next_u64();
        let mut group = Group::new(seed, plan(scenario, &mut random));
        if let Some(region) = scenario.world.region {
            group.cluster_id = region.cluster_id;
        }
        let members = 0..scenario.world.nodes();
        let of = |member| {
            nodes
                .get(member)
                .map_or(Incarnation(3), |node| node.store.incarnation)
        };
        let incarnations: Vec<Incarnation> = members.clone().map(of).collect();
        let starts: Vec<u64> = members.map(|member| u64::from(member == WITNESS)).collect();
        let mut form = || -> Result<Vec<(VolumeId, u64)>, String> {
            let lease_ms = u32::try_from(scenario.world.lease_ms).unwrap_or(u32::MAX);
            for member in 0..scenario.world.nodes() {
                if let Some(plan) = scenario.world.versions {
                    let version = plan.version(scenario.seed, member, 1, lease_ms);
                    group.set_version(member, version);
                } else {
                    group.set_version(member, scenario.world.version());
                }
            }
            group.form(&incarnations, &starts)?;
            if let Some(VersionsPlan::Leases { .. }) = scenario.world.versions {
                group.rise_now()?;
            }
            for command in scenario.world.layout.iter().flat_map(|it| it.commands()) {
                if let Answer::Refused(refusal) = group.propose_now(&command)? {
                    return Err(refusal.to_string());
                }
            }
            let mut volumes = Vec::new();
            for (plan, number) in scenario.volumes.iter().filter(|it| !it.is_clone).zip(1..) {
                let bytes = plan.blocks * isthmus_engine::BLOCK_BYTES;
                let made = group.propose_now(&plan.making(format!("v{number}")))?;
                let Answer::Volume(volume) = made else {
                    return Err(format!("a formed cluster makes volumes: {made:?}"));
                };
                volumes.push((volume, bytes));
            }
            Ok(volumes)
        };
        let volumes = match form() {
            Ok(volumes) => volumes,
            Err(what) => panic!("seed {seed} of a group: no cluster comes to be: {what}"),
        };
        for node in nodes.indexes() {
            group.stop(node, false);
        }
        drop(group.take_outputs());
        let replicated = Replicated {
            offset: group.now(),
            asked: BTreeMap::new(),
            tokens: 0,
            in_doubt: BTreeMap::new(),
            scheduled: u64::MAX,
            lives: [0; MEMBERS_MAX],
            told: [0; MEMBERS_MAX],
            confirming: [false; MEMBERS_MAX],
            confirm_again: [false; MEMBERS_MAX],
            has_forked: false,
            cuts: [[0; MEMBERS_MAX]; MEMBERS_MAX],
            leaders_catalog: None,
            next_revision: group.newest().revision + 1,
            leader_asked: None,
            group,
        };
        let kvdb = Kvdb {
            versions: replicated.group.versions_from(0),
            requests: 0,
            forgotten: [0; MEMBERS_MAX],
            served_by: BTreeMap::new(),
            is_down: false,
            replicated: Some(Box::new(replicated)),
        };
        (kvdb, volumes)
    }

    /// Whether any member's disk may be lost for good now: three vote, two of them go on without the third, and no command is
    /// under way of which nobody knows yet whether it happens. (With two voters, or one, a lost disk can be the end of kvdb, and
    /// is not for a test of anything but `kvdb recover`.)
    pub fn survives_a_lost_disk(&self, now: u64) -> bool {
        let leader = self.group.leader();
        let metrics = leader.and_then(|leader| self.group.metrics(leader));
        let all_vote = metrics.is_some_and(|metrics| {
            metrics.voters.len() == VOTERS
                && metrics.voters.len() + metrics.learners.len() == self.group.members()
                && !metrics.is_changing
                && metrics.quorum_contact.is_some_and(|ago| ago < FRESH)
        });
        all_vote && self.in_doubt.values().all(|until| *until <= now)
    }

    fn token(&mut self, asked: Asked, now: u64) -> u64 {
        self.tokens += 1;
        if matches!(
            asked,
            Asked::Proposal { .. } | Asked::Command | Asked::Control(_) | Asked::Port(_)
        ) {
            self.in_doubt.retain(|_, until| *until > now);
            self.in_doubt.insert(self.tokens, now + DOUBT);
        }
        self.asked.insert(self.tokens, asked);
        self.tokens
    }
}

impl Simulation {
    /// Does something with the group, at this very time, and takes what comes of it.
    pub(super) fn with_group<T>(&mut self, act: impl FnOnce(&mut Replicated) -> T) -> Option<T> {
        let now = self.schedule.now();
        let cuts = self.cuts_of_ways();
        let replicated = self.kvdb.replicated.as_mut()?;
        for (from, row) in cuts.into_iter().enumerate() {
            for (to, is_cut) in row.into_iter().enumerate() {
                let is_cut = is_cut || replicated.cuts[from][to] > 0;
                replicated.group.set_cut(from, to, is_cut);
            }
        }
        let at = now + replicated.offset;
        replicated.group.advance(at);
        let acted = act(replicated);
        replicated.group.advance(at);
        replicated.has_forked |= replicated.group.has_forked();
        if replicated.has_forked {
            return Some(acted);
        }
        let outputs = replicated.group.take_outputs();
        let failure = replicated.group.failure();
        let news = replicated.group.versions_from(replicated.next_revision);
        replicated.next_revision += news.len() as u64;
        for version in news {
            let before = Arc::clone(self.kvdb.catalog());
            self.kvdb.versions.push(Arc::clone(&version));
            self.timeline.mix(version.revision);
            self.note("kvdb", || {
                let by = version.answers.back();
                format!("revision {} by {by:?}", version.revision)
            });
            // A deactivation is the one change that an operator may force on volumes.
            let goes_on = version.lineage == before.lineage;
            if goes_on && version.updates.len() != before.updates.len() {
                self.checkers.deactivating(&before, &version);
            }
            self.committed(&before, &version);
            if version.level > before.level {
                self.level_rises(&version);
            }
        }
        if let Some(what) = failure {
            self.fail("kvdb", what);
        }
        for output in outputs {
            self.take_output(output);
        }
        self.schedule_group();
        Some(acted)
    }

    fn schedule_group(&mut self) {
        let now = self.schedule.now();
        let Some(replicated) = self.kvdb.replicated.as_mut() else {
            return;
        };
        let Some(at) = replicated.group.next_event() else {
            return;
        };
        let at = at - replicated.offset;
        if at < replicated.scheduled || replicated.scheduled <= now {
            replicated.scheduled = at;
            self.schedule.at(at, Happening::Kvdb(Event::Group));
        }
    }

    /// Which ways between members are cut by faults of the cluster: from and to.
    fn cuts_of_ways(&self) -> [[bool; MEMBERS_MAX]; MEMBERS_MAX] {
        let mut cuts = [[self.kvdb.is_down; MEMBERS_MAX]; MEMBERS_MAX];
        for (from, ways) in cuts.iter_mut().enumerate() {
            for (to, cut) in ways.iter_mut().enumerate() {
                *cut |= self.links.is_cut(from, to);
            }
        }
        for from in self.nodes.indexes() {
            let is_alone = !self.nodes[from].reaches_kvdb;
            cuts[from].iter_mut().for_each(|cut| *cut |= is_alone);
            cuts.iter_mut().for_each(|ways| ways[from] |= is_alone);
        }
        cuts
    }

    pub(super) fn at_group(&mut self, event: Event) {
        match event {
            Event::Group => {}
            Event::Reachable(node) => self.nodes[node].reaches_kvdb = true,
            Event::Up => {
                self.kvdb.is_down = false;
                if self.settling_begins() {
                    self.heal_group();
                }
            }
            Event::MeetsNewest(member) => self.meet_newest_generation(member),
            Event::Rise { asked, command } => {
                if self.kvdb.can_finish_upgrade(asked) {
                    self.propose_at(asked, Asked::Command, *command);
                }
            }
            Event::Renewal { member, life } => self.renew(member, life),
            Event::Witness(fault) => self.befall_witness(fault),
            Event::Apply { .. } | Event::Read { .. } | Event::Register { .. } => {
                unreachable!("these are the stand-in's")
            }
        }
        self.with_group(|_| ());
    }

    fn settling_begins(&self) -> bool {
        self.operator.heals
    }

    fn take_output(&mut self, output: Output) {
        match output {
            Output::Registered { .. } => {}
            Output::WentBack {
                member,
                life,
                finding,
            } => {
                if self.kvdb.is_in_life(member, life) {
                    self.went_back(member, finding);
                }
            }
            Output::TooOld { member, life } => self.too_old(member, life),
            Output::News {
                member,
                life,
                catalog,
            } => self.hear_news(member, life, catalog),
            Output::Proposed { token, result, .. } => {
                let done = matches!(&result, Ok(answer) if !matches!(answer, Answer::Refused(_)));
                let Some(replicated) = self.kvdb.replicated.as_mut() else {
                    return;
                };
                if result.is_ok() {
                    replicated.in_doubt.remove(&token);
                }
                match replicated.asked.remove(&token) {
                    Some(Asked::Proposal { node, volume }) => {
                        let delay = self.random.below(MILLISECOND);
                        self.send_to(node, delay, Input::Answer { volume, done });
                    }
                    Some(Asked::Control(turn)) => self.schedule.after(1, Happening::Answered(turn)),
                    Some(Asked::Port(number)) => self.port.proposed(number, result),
                    _ => {}
                }
            }
            Output::Confirmed {
                member,
                token,
                result,
                ..
            } => {
                let Some(replicated) = self.kvdb.replicated.as_mut() else {
                    return;
                };
                match replicated.asked.remove(&token) {
                    Some(Asked::Confirm { node, begun }) => {
                        let again = std::mem::take(&mut replicated.confirm_again[node]);
                        replicated.confirming[node] = false;
                        let delay = self.random.below(MILLISECOND);
                        let catalog = result;
                        self.send_to(node, delay, Input::Confirmed { begun, catalog });
                        if again {
                            // After the answer, as the host's thread does.
                            self.confirm_at_group(node);
                        }
                    }
                    Some(Asked::Port(number)) => {
                        replicated.in_doubt.remove(&token);
                        self.port.confirmed(number, result);
                    }
                    Some(Asked::Leader) => {
                        replicated.leader_asked = None;
                        let still_leads = replicated.group.leader() == Some(member);
                        replicated.leaders_catalog = result.filter(|_| still_leads);
                        if replicated.leaders_catalog.is_none() {
                            self.leader_doubts();
                        }
                    }
                    Some(
                        Asked::Proposal { .. } | Asked::Command | Asked::Control(_) | Asked::Nobody,
                    )
                    | None => {}
                }
            }
        }
    }

    /// A member has applied something: its node's host hears of it once kvdb knows this start.
    fn hear_news(&mut self, member: usize, life: u64, catalog: Arc<Catalog>) {
        let Some(replicated) = self.kvdb.replicated.as_mut() else {
            return;
        };
        if member == WITNESS
            || replicated.lives[member] != life
            || catalog.revision < replicated.told[member]
        {
            return;
        }
        let node = &mut self.nodes[member];
        if !node.store.is_accepted(node.id, &catalog) {
            if node.registered && node.host.is_some() && self.rollbacks.is_unnoticed(member) {
                // A late start of the process before the restore was accepted: this one ends, and is started again.
                self.restart(member, false, SECOND);
            }
            return;
        }
        replicated.told[member] = catalog.revision;
        self.port.applied(member, &catalog);
        node.registered = true;
        let delay = self.random.below(MILLISECOND);
        node.version_arrives = (node.version_arrives + 1).max(self.schedule.now() + delay);
        let (at, life) = (node.version_arrives, node.life);
        let input = Input::Catalog(catalog);
        self.schedule.at(
            at,
            Happening::ToNode {
                node: member,
                life,
                input,
            },
        );
    }

    pub(super) fn propose_to_group(&mut self, index: usize, volume: VolumeId, proposal: &Proposal) {
        let node = &self.nodes[index];
        let Some(command) = node
            .host
            .as_ref()
            .map(|host| host.command_for(volume, proposal))
        else {
            return;
        };
        self.note(NAMES[index], || {
            format!(
                "{volume}: proposes {:?} for epoch {} {:?}",
                proposal.kind, proposal.epoch, proposal.replicas
            )
        });
        self.timeline.mix(u64::from(proposal.epoch.number));
        let asked = Asked::Proposal {
            node: index,
            volume,
        };
        if !self.propose_at(index, asked, command) {
            self.send_to(
                index,
                MILLISECOND,
                Input::Answer {
                    volume,
                    done: false,
                },
            );
        }
    }

    pub(super) fn propose_at(&mut self, member: usize, asked: Asked, command: Command) -> bool {
        let within = Duration::from_nanos(PATIENCE);
        if self.is_region() {
            let request = self.dated(command);
            return self.propose_by(asked, |group, token| {
                group.propose_request(member, token, request, within)
            });
        }
        self.propose_by(asked, |group, token| {
            group.propose(member, token, command, within)
        })
    }

    /// Proposes for the port's request with this number. Returns whether kvdb runs at that member.
    pub(in super::super) fn propose_for_port(
        &mut self,
        member: usize,
        number: u64,
        request: Request,
        within: Duration,
    ) -> bool {
        self.propose_by(Asked::Port(number), |group, token| {
            group.propose_request(member, token, request, within)
        })
    }

    /// The same for a linearizable read.
    pub(in super::super) fn confirm_for_port(
        &mut self,
        member: usize,
        number: u64,
        within: Duration,
    ) -> bool {
        self.propose_by(Asked::Port(number), |group, token| {
            group.confirm(member, token, within)
        })
    }

    fn propose_by(&mut self, asked: Asked, ask: impl FnOnce(&mut Group, u64) -> bool) -> bool {
        let now = self.schedule.now();
        let is_asked = self.with_group(|replicated| {
            let token = replicated.token(asked, now);
            let is_asked = ask(&mut replicated.group, token);
            if !is_asked {
                replicated.asked.remove(&token);
                replicated.in_doubt.remove(&token);
            }
            is_asked
        });
        is_asked == Some(true)
    }

    pub(super) fn confirm_at_group(&mut self, index: usize) {
        let now = self.schedule.now();
        let begun = self.nodes[index].clock.at(now);
        let is_asked = self.with_group(|replicated| {
            if std::mem::replace(&mut replicated.confirming[index], true) {
                replicated.confirm_again[index] = true;
                return true;
            }
            let token = replicated.token(Asked::Confirm { node: index, begun }, now);
            let is_asked = replicated.group.confirm(index, token, CONFIRM_WITHIN);
            replicated.confirming[index] = is_asked;
            is_asked
        });
        if is_asked == Some(false) {
            let catalog = None;
            self.send_to(index, SECOND, Input::Confirmed { begun, catalog });
        }
    }

    /// The node's process has started: kvdb is a part of it.
    pub(super) fn start_member(&mut self, index: usize) {
        let (store, cache) = (self.nodes[index].store.clone(), self.nodes[index].boot);
        self.with_group(|replicated| {
            replicated.group.set_cache_id(index, cache);
            replicated.told[index] = 0;
            replicated.confirming[index] = false;
            replicated.confirm_again[index] = false;
            replicated.lives[index] = replicated.group.start_on(index, store, None);
        });
    }

    /// The node's process is gone.
    pub(in super::super) fn stop_member(&mut self, index: usize, power_lost: bool) {
        self.with_group(|replicated| {
            replicated.group.stop(index, power_lost);
            let waits = |asked: &Asked| match asked {
                Asked::Proposal { node, .. } | Asked::Confirm { node, .. } => *node == index,
                Asked::Command
                | Asked::Leader
                | Asked::Control(_)
                | Asked::Port(_)
                | Asked::Nobody => false,
            };
            replicated.asked.retain(|_, asked| !waits(asked));
        });
    }

    /// The node's disk is an empty one.
    pub(in super::super) fn replace_members_disk(&mut self, index: usize) {
        self.with_group(|replicated| replicated.group.replace_disk(index));
    }

    /// The node's process is stopped.
    pub(in super::super) fn pause_member(&mut self, index: usize) {
        self.with_group(|replicated| replicated.group.pause(index));
    }

    /// It goes on.
    pub(in super::super) fn resume_member(&mut self, index: usize) {
        self.with_group(|replicated| replicated.group.resume(index));
    }

    /// Its disk is so many times as slow.
    pub(in super::super) fn slow_members_disk(&mut self, index: usize, factor: u64) {
        self.with_group(|replicated| replicated.group.set_slowness(index, factor));
    }

    /// It is unwell, by the group's time.
    pub(in super::super) fn sicken_members_disk(
        &mut self,
        index: usize,
        temper: impl FnOnce(u64) -> Temper,
    ) {
        self.with_group(|replicated| {
            let now = replicated.group.now();
            replicated.group.sicken(index, temper(now));
        });
    }

    pub(in super::super) fn fail_members_disk(&mut self, index: usize, fails: bool) {
        self.with_group(|replicated| replicated.group.set_read_only(index, fails));
    }

    /// By any node that runs, as an operator would.
    pub(super) fn ask_group(&mut self, command: Command) {
        // Nobody takes a site away in the moment in which the other one's disk was lost.
        if matches!(command, Command::Domain(DomainCommand::Deactivate { .. }))
            && !self.disks_are_registered()
        {
            return;
        }
        let members = self.scenario.world.nodes();
        let first = self.random.below(members as u64) as usize;
        for place in 0..members {
            let member = (first + place) % members;
            if self.propose_at(member, Asked::Command, command.clone()) {
                return;
            }
        }
    }

    /// As `node/src/control.rs` does: whoever leads reads, and acts on what that read has seen.
    pub(super) fn groups_leaders_catalog(&mut self) -> Option<Arc<Catalog>> {
        let now = self.schedule.now();
        self.with_group(|replicated| {
            let seen = replicated.leaders_catalog.take();
            let waits = replicated
                .leader_asked
                .is_some_and(|at| now < at + 2 * CONFIRM_WITHIN.as_nanos() as u64);
            if let Some(leader) = replicated.group.leader().filter(|_| !waits) {
                let token = replicated.token(Asked::Leader, now);
                let is_asked = replicated.group.confirm(leader, token, CONFIRM_WITHIN);
                replicated.leader_asked = is_asked.then_some(now);
            }
            seen
        })
        .flatten()
    }

    fn befall_witness(&mut self, fault: WitnessEnding) {
        let Some(replicated) = self.kvdb.replicated.as_mut() else {
            return;
        };
        match fault {
            WitnessEnding::Start => {
                if replicated.group.has_process(WITNESS) {
                } else if self.waits_for_newest_generation(WITNESS) {
                    self.witness_after(SECOND / 5, WitnessEnding::Start);
                } else {
                    self.witness_store.begin_life();
                    let store = self.witness_store.clone();
                    self.choose_version(WITNESS, store.starts);
                    self.at_members(|group| group.start_on(WITNESS, store, None));
                }
            }
            WitnessEnding::Resume => {
                self.with_group(|replicated| replicated.group.resume(WITNESS));
            }
            WitnessEnding::Heal(from, to) => {
                let cuts = &mut replicated.cuts[from][to];
                *cuts = cuts.saturating_sub(1);
            }
            WitnessEnding::Clear => replicated.group.set_loss(0),
        }
    }

    fn witness_after(&mut self, delay: u64, ending: WitnessEnding) {
        self.schedule
            .after(delay, Happening::Kvdb(Event::Witness(ending)));
    }

    /// The witness's process ends, with `power_lost` its machine, too.
    pub(in super::super) fn kill_witness(&mut self, power_lost: bool, duration: u64) {
        self.with_group(|replicated| replicated.group.stop(WITNESS, power_lost));
        self.witness_after(duration, WitnessEnding::Start);
    }

    /// The witness's process is stopped for a while.
    pub(in super::super) fn pause_witness(&mut self, duration: u64) {
        self.with_group(|replicated| replicated.group.pause(WITNESS));
        self.witness_after(duration, WitnessEnding::Resume);
    }

    /// What the witness sends to a node is lost, and the other way round if `both`.
    pub(in super::super) fn cut_witness(&mut self, node: usize, both: bool, duration: u64) {
        let Some(replicated) = self.kvdb.replicated.as_mut() else {
            return;
        };
        let mut ways = vec![(WITNESS, node)];
        ways.extend(both.then_some((node, WITNESS)));
        for (from, to) in &ways {
            replicated.cuts[*from][*to] += 1;
        }
        for (from, to) in ways {
            self.witness_after(duration, WitnessEnding::Heal(from, to));
        }
    }

    /// Some of kvdb's messages are lost for a while.
    pub(in super::super) fn lose_messages(&mut self, per_mille: u64, duration: u64) {
        if let Some(replicated) = self.kvdb.replicated.as_mut() {
            replicated.group.set_loss(per_mille);
            self.witness_after(duration, WitnessEnding::Clear);
        }
    }

    /// Faults end for the witness, too.
    fn heal_group(&mut self) {
        if let Some(replicated) = self.kvdb.replicated.as_mut() {
            replicated.cuts = [[0; MEMBERS_MAX]; MEMBERS_MAX];
            replicated.group.heal_all();
        }
        self.befall_witness(WitnessEnding::Resume);
        self.befall_witness(WitnessEnding::Start);
    }

    /// The group's first event.
    pub(in super::super) fn begin_group(&mut self) {
        self.schedule_group();
    }
}
