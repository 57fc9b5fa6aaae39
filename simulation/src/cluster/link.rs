//! The links between each two data nodes: sessions that each side hears of at its own time, lanes in order, cuts in one or both directions.
//!
//! As with the real transport: frames of a lane arrive in order or not at all, frames of an old session never arrive once the receiver
//! has heard of a newer one, and a cut that ends before the session's time-out only delays (what was sent is sent again).
//! `unsteady`: ways that hold back; `queue`: what a transport takes.

mod queue;
mod unsteady;

use super::node::Input;
use super::nodes::Nodes;
use super::{Event, Simulation};
use crate::group::MEMBERS_MAX;
use crate::schedule::{MICROSECOND, MILLISECOND, SECOND};
use bytes::Bytes;
use isthmus_engine::VolumeId;
use isthmus_host::Lane;
use queue::Queue;
use std::collections::{BTreeMap, BTreeSet};
use unsteady::Unsteady;

const LOOK: u64 = 50 * MILLISECOND;
/// So many times what makes a node read no more for a resync is what its transport takes of it: what is read already fits in, too.
const CROWDED_TIMES: u64 = 4;
/// One way between two nodes of one site takes at least this, and up to twice as long.
const DELAY_IN_A_SITE: u64 = 40 * MICROSECOND;

/// A cut: the ways on which nothing arrives, from and to.
#[derive(Clone, Debug)]
pub(super) struct Cut(pub Vec<(usize, usize)>);

#[derive(Debug)]
struct Session {
    number: u64,
    lives: [u64; 2],
    /// Both sides hear, or have heard, that it is gone.
    doomed: bool,
    /// When a lane's last frame arrives, by side of the sender.
    lanes: BTreeMap<(usize, VolumeId, Lane), u64>,
    /// Frames that a cut holds up, by side of the sender.
    held: [Vec<(VolumeId, Lane, Bytes)>; 2],
    /// What is on its way, by side of the sender: neither kind of lane can fill the other one's place.
    queues: BTreeMap<(usize, Lane), Queue>,
    /// When a narrow link has sent all that it was given, by side of the sender and connection.
    sent_at: BTreeMap<(usize, Lane), u64>,
    /// Since when something has been wrong with it.
    silent_since: Option<u64>,
}

/// The link between two nodes.
#[derive(Debug)]
struct Link {
    /// The two, the lower index first.
    ends: [usize; 2],
    is_between_sites: bool,
    session: Option<Session>,
    sessions: u64,
    /// Sides whose frames in flight are lost with the session.
    lost: BTreeSet<(u64, usize)>,
}

/// All links.
#[derive(Debug)]
pub(super) struct Links {
    /// How many cuts there are of each way, from and to.
    cuts: [[u64; MEMBERS_MAX]; MEMBERS_MAX],
    /// What everything between the sites takes longer, in nanoseconds.
    pub slower_by: u64,
    /// The ways from each site to the other one.
    pub unsteady: [Unsteady; 2],
    links: Vec<Link>,
}

impl Links {
    pub fn new(nodes: &Nodes) -> Links {
        let mut links = Vec::new();
        for one in nodes.indexes() {
            for other in nodes.indexes().filter(|other| *other > one) {
                links.push(Link {
                    ends: [one, other],
                    is_between_sites: nodes[one].domain != nodes[other].domain,
                    session: None,
                    sessions: 0,
                    lost: BTreeSet::new(),
                });
            }
        }
        Links {
            cuts: [[0; MEMBERS_MAX]; MEMBERS_MAX],
            slower_by: 0,
            unsteady: <[Unsteady; 2]>::default(),
            links,
        }
    }

    /// Whether what the one sends to the other does not arrive.
    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cuts[from][to] > 0
    }

    fn is_whole(&self, [one, other]: [usize; 2]) -> bool {
        !self.is_cut(one, other) && !self.is_cut(other, one)
    }

    /// The place of the link between two nodes, and the side of the first one.
    fn between(&self, one: usize, other: usize) -> (usize, usize) {
        let ends = [one.min(other), one.max(other)];
        let place = self.links.iter().position(|link| link.ends == ends);
        let place = place.expect("there is a link between each two nodes");
        (place, usize::from(one > other))
    }

    /// Whether the frames of this session that are still on their way to a node are lost with it.
    pub fn is_lost(&self, from: usize, to: usize, session: u64) -> bool {
        let (place, side) = self.between(from, to);
        self.links[place].lost.contains(&(session, side))
    }
}

impl Simulation {
    /// Cuts ways for `duration`.
    pub(super) fn cut(&mut self, cut: Cut, duration: u64) {
        for (from, to) in &cut.0 {
            self.links.cuts[*from][*to] += 1;
        }
        self.schedule.after(duration, Event::Heal(cut));
    }

    pub(super) fn heal(&mut self, cut: &Cut) {
        for (from, to) in &cut.0 {
            let cuts = &mut self.links.cuts[*from][*to];
            *cuts = cuts.saturating_sub(1);
        }
        self.send_all_held();
    }

    pub(super) fn heal_all(&mut self) {
        self.links.cuts = [[0; MEMBERS_MAX]; MEMBERS_MAX];
        self.links.slower_by = 0;
        self.links.unsteady = <[Unsteady; 2]>::default();
        self.send_all_held();
    }

    fn send_all_held(&mut self) {
        for place in 0..self.links.links.len() {
            for side in [0, 1] {
                self.send_held(place, side);
            }
        }
    }

    fn send_held(&mut self, place: usize, side: usize) {
        let ends = self.links.links[place].ends;
        if self.links.is_cut(ends[side], ends[1 - side]) {
            return;
        }
        let session = self.links.links[place].session.as_mut();
        let Some(session) = session.filter(|session| !session.doomed) else {
            return;
        };
        let number = session.number;
        for (volume, lane, bytes) in std::mem::take(&mut session.held[side]) {
            self.put_on_the_wire((place, side), number, volume, lane, bytes);
        }
    }

    /// Returns whether the sender's transport takes the frame.
    pub(super) fn send_frame(
        &mut self,
        (from, to): (usize, usize),
        volume: VolumeId,
        lane: Lane,
        bytes: Bytes,
    ) -> bool {
        let Some(number) = self.nodes[from].session_with(to) else {
            return true;
        };
        if let Some(kib) = self.queue_kib() {
            let bytes_max = match lane {
                Lane::Write => kib << 10,
                Lane::Resync => CROWDED_TIMES * (kib << 10),
            };
            if self.queued_bytes((from, to), lane) + bytes.len() as u64 > bytes_max {
                return false;
            }
        }
        let is_cut = self.links.is_cut(from, to);
        let (place, side) = self.links.between(from, to);
        match &mut self.links.links[place].session {
            Some(session) if session.number == number && !session.doomed => {
                if is_cut {
                    session.held[side].push((volume, lane, bytes));
                } else {
                    self.put_on_the_wire((place, side), number, volume, lane, bytes);
                }
            }
            // Into a session that is gone, which this side has not heard yet.
            _ => {}
        }
        true
    }

    /// What a transport keeps at most. A real one has place for all that clients may have under way, which is sent anew with each session: with less it would
    /// end that session, too, forever. So the limit is a fault, and ends with them.
    pub(super) fn queue_kib(&self) -> Option<u64> {
        let kib = self.scenario.world.queue_kib;
        kib.filter(|_| !self.operator.heals)
    }

    /// The speed of the link between the sites in KiB/s, while it is narrow.
    pub(super) fn narrow_link(&self) -> Option<u64> {
        let speed = self.scenario.world.link_kib_per_second;
        speed.filter(|_| !self.operator.heals)
    }

    /// What the one node's transport keeps for the other one in lanes of this kind.
    fn queued_bytes(&mut self, (from, to): (usize, usize), lane: Lane) -> u64 {
        let now = self.schedule.now();
        let (place, side) = self.links.between(from, to);
        let number = self.nodes[from].session_with(to);
        let session = self.links.links[place].session.as_mut();
        let Some(session) = session.filter(|session| Some(session.number) == number) else {
            return 0;
        };
        let held = session.held[side].iter().filter(|(_, of, _)| *of == lane);
        let held: usize = held.map(|(_, _, bytes)| bytes.len()).sum();
        let queue = session.queues.get_mut(&(side, lane));
        let on_its_way = queue.map_or(0, |queue| queue.bytes(now));
        // A peer that stands still takes nothing.
        held as u64 + on_its_way + self.nodes[to].waiting_bytes(from, session.number, lane)
    }

    /// Whether so much of a resync waits to be sent that no more is to be read for it.
    pub(super) fn is_crowded(&mut self, from: usize, to: usize) -> bool {
        let kib = self.queue_kib();
        kib.is_some_and(|kib| self.queued_bytes((from, to), Lane::Resync) > kib << 10)
    }

    /// One node ends its session with another one, which hears of it.
    pub(super) fn end_session(&mut self, from: usize, to: usize) {
        let number = self.nodes[from].sessions.remove(&to);
        let (place, _) = self.links.between(from, to);
        let session = self.links.links[place].session.as_ref();
        if session.is_some_and(|session| Some(session.number) == number) {
            self.doom(place);
        }
    }

    fn put_on_the_wire(
        &mut self,
        (place, side): (usize, usize),
        number: u64,
        volume: VolumeId,
        lane: Lane,
        bytes: Bytes,
    ) {
        let now = self.schedule.now();
        let (world, speed) = (&self.scenario.world, self.narrow_link());
        let link = &mut self.links.links[place];
        let mut delay = match link.is_between_sites {
            true => {
                world.link_delay_us * MICROSECOND
                    + self.random.below(world.link_jitter_us * MICROSECOND + 1)
                    + self.links.slower_by
            }
            false => DELAY_IN_A_SITE + self.random.below(DELAY_IN_A_SITE),
        };
        if self.random.chance(1, 200) {
            delay += self.random.below(SECOND / 5);
        }
        let mut arrives = now + delay;
        if link.is_between_sites {
            let way = &self.links.unsteady[link.ends[side] % 3];
            arrives = way.arrives(&mut self.random, now, arrives);
        }
        let Some(session) = &mut link.session else {
            return;
        };
        if let Some(kib_per_second) = speed.filter(|_| link.is_between_sites) {
            let sent_at = session.sent_at.entry((side, lane)).or_default();
            *sent_at = now.max(*sent_at) + bytes.len() as u64 * SECOND / (kib_per_second << 10);
            arrives += *sent_at - now;
        }
        let last = session.lanes.entry((side, volume, lane)).or_default();
        *last = (*last + 1).max(arrives);
        let at = *last;
        if world.queue_kib.is_some() {
            let queue = session.queues.entry((side, lane)).or_default();
            queue.note(at, bytes.len());
        }
        let life = session.lives[1 - side];
        let input = Input::Frame {
            from: link.ends[side],
            session: number,
            volume,
            lane,
            bytes,
        };
        let node = link.ends[1 - side];
        self.schedule.at(at, Event::ToNode { node, life, input });
    }

    pub(super) fn look_at_links(&mut self) {
        self.schedule.after(LOOK, Event::Links);
        for place in 0..self.links.links.len() {
            self.look_at_link(place);
        }
    }

    fn look_at_link(&mut self, place: usize) {
        let now = self.schedule.now();
        let ends = self.links.links[place].ends;
        let usable = self.links.is_whole(ends)
            && ends.iter().all(|end| self.nodes[*end].answers())
            && self.kvdb.are_of_one_generation(ends);
        let lives = ends.map(|end| self.nodes[end].life);
        let timeout = self.scenario.world.session_timeout_ms * MILLISECOND;
        let link = &mut self.links.links[place];
        let mut doom = false;
        if let Some(session) = link.session.as_mut().filter(|session| !session.doomed) {
            if usable && session.lives == lives {
                session.silent_since = None;
            } else {
                let since = *session.silent_since.get_or_insert(now);
                doom = now - since >= timeout;
            }
        }
        if doom {
            self.doom(place);
        }
        let link = &mut self.links.links[place];
        let session = link.session.as_ref();
        let free = session.is_none_or(|session| session.doomed || session.lives != lives);
        if usable && free && self.random.chance(1, 4) {
            let oldest = link.sessions.saturating_sub(4);
            link.lost.retain(|(number, _)| *number >= oldest);
            link.sessions += 1;
            let number = link.sessions;
            link.session = Some(Session {
                number,
                lives,
                doomed: false,
                lanes: BTreeMap::new(),
                held: [Vec::new(), Vec::new()],
                queues: BTreeMap::new(),
                sent_at: BTreeMap::new(),
                silent_since: None,
            });
            for side in [0, 1] {
                let slow = self.random.chance(1, 4);
                let delay = self.random.below(if slow { 300 } else { 5 } * MILLISECOND);
                let with = ends[1 - side];
                self.send_to(ends[side], delay, Input::SessionUp { with, number });
            }
        }
    }

    /// All sessions between the sites are gone.
    pub(super) fn flap(&mut self) {
        for place in 0..self.links.links.len() {
            if self.links.links[place].is_between_sites {
                self.doom(place);
            }
        }
    }

    /// The session is gone: each side hears so at its own time.
    fn doom(&mut self, place: usize) {
        let link = &mut self.links.links[place];
        let Some(session) = link.session.as_mut().filter(|session| !session.doomed) else {
            return;
        };
        session.doomed = true;
        session.held = [Vec::new(), Vec::new()];
        let (number, lives) = (session.number, session.lives);
        for (side, life) in lives.into_iter().enumerate() {
            if self.random.chance(1, 2) {
                link.lost.insert((number, side));
            }
            let timeout = self.scenario.world.session_timeout_ms * MILLISECOND;
            let delay = self.random.below(timeout);
            let (node, with) = (link.ends[side], link.ends[1 - side]);
            let input = Input::SessionDown { with, number };
            self.schedule
                .after(delay, Event::ToNode { node, life, input });
        }
    }

    /// The node's process is gone: its peers hear so at once, or only by silence.
    pub(super) fn node_died(&mut self, index: usize) {
        self.note(super::NAMES[index], || "is gone".into());
        self.clients_lose_node(index);
        for place in 0..self.links.links.len() {
            if self.links.links[place].ends.contains(&index) && self.random.chance(1, 2) {
                self.doom(place);
            }
        }
    }
}
