//! The accounts of one node: what its replicas hold in doubt, and what each may add.

use super::budget::Budget;
use super::link::{LinkWindow, STEP_BYTES_MAX, STEP_BYTES_MIN};
use crate::wire::Credit;
use isthmus_catalog::Level;
use isthmus_engine::{Configuration, Epoch, NodeId, Time};
use isthmus_journal::Shape;
use isthmus_mutation::Mutation;
use std::collections::BTreeMap;
use std::time::Duration;

/// The records that one replica holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Holding {
    /// Not known to be committed.
    pub in_doubt_bytes: u64,
    /// Of these, ordered here and not answered yet.
    pub unanswered_bytes: u64,
}

/// One replica's entry in the ledger.
#[derive(Debug, Default)]
pub(crate) struct Charge {
    holding: Holding,
    epoch: Epoch,
    writer: Writer,
}

#[derive(Debug, Default)]
enum Writer {
    #[default]
    None,
    /// This node is the primary, with these other members.
    Own(Vec<NodeId>),
    Peer(NodeId),
}

/// Why a write has to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shortage {
    /// Journal credit, here or at a member.
    Credit,
    /// The link to this member is busy.
    Link(NodeId),
}

#[derive(Debug, Default)]
struct Peer {
    /// What this node's primaries have sent there.
    sent: Holding,
    /// Unknown below level 3.
    granted: Option<Credit>,
    link: LinkWindow,
    /// The volumes here whose primary it is.
    leads: u64,
}

/// The accounts.
#[derive(Debug)]
pub(crate) struct Ledger {
    me: NodeId,
    budget: Budget,
    replicas: u64,
    /// Whether writes are paced to each link's speed.
    pub paces_links: bool,
    /// Whether the cluster's level has members send their credit.
    expects_grants: bool,
    /// In doubt at all replicas here, at the primaries among them, and at those whose primary is a peer.
    all_bytes: u64,
    own_bytes: u64,
    followed_bytes: u64,
    peers: BTreeMap<NodeId, Peer>,
}

impl Ledger {
    pub fn new(me: NodeId, shape: Shape) -> Ledger {
        Ledger {
            me,
            budget: Budget::of(shape),
            replicas: 0,
            paces_links: false,
            expects_grants: false,
            all_bytes: 0,
            own_bytes: 0,
            followed_bytes: 0,
            peers: BTreeMap::new(),
        }
    }

    pub fn set_shape(&mut self, shape: Shape) {
        self.budget = Budget::of(shape);
    }

    pub fn set_level(&mut self, level: Level) {
        self.expects_grants = level >= Level::THIRD;
    }

    pub fn set_replicas(&mut self, replicas: usize) {
        self.replicas = replicas as u64;
    }

    /// Brings a replica's entry up to date.
    #[inline]
    pub fn update(&mut self, charge: &mut Charge, configuration: &Configuration, holding: Holding) {
        if charge.epoch != configuration.epoch {
            self.remove(charge);
            charge.epoch = configuration.epoch;
            charge.writer = match configuration.primary.map(|primary| primary.node) {
                None => Writer::None,
                Some(primary) if primary == self.me => {
                    let members = configuration.in_sync.iter().map(|member| member.node);
                    Writer::Own(members.filter(|node| *node != primary).collect())
                }
                Some(primary) => {
                    self.peer(primary).leads += 1;
                    Writer::Peer(primary)
                }
            };
        }
        if charge.holding != holding {
            self.set_holding(charge, holding);
        }
    }

    /// Takes a replica's entry out of all accounts.
    pub fn remove(&mut self, charge: &mut Charge) {
        self.set_holding(charge, Holding::default());
        if let Writer::Peer(primary) = std::mem::take(charge).writer {
            self.peer(primary).leads -= 1;
        }
    }

    fn set_holding(&mut self, charge: &mut Charge, new: Holding) {
        let old = std::mem::replace(&mut charge.holding, new);
        let replace = |sum: &mut u64, old: u64, new: u64| {
            assert!(*sum >= old, "an account of {sum} bytes includes {old}");
            *sum = *sum - old + new;
        };
        replace(&mut self.all_bytes, old.in_doubt_bytes, new.in_doubt_bytes);
        let members = match &charge.writer {
            Writer::None => return,
            Writer::Peer(_) => {
                return replace(
                    &mut self.followed_bytes,
                    old.in_doubt_bytes,
                    new.in_doubt_bytes,
                );
            }
            Writer::Own(members) => members,
        };
        replace(&mut self.own_bytes, old.in_doubt_bytes, new.in_doubt_bytes);
        for member in members {
            let Holding {
                in_doubt_bytes,
                unanswered_bytes,
            } = &mut self.peer(*member).sent;
            replace(in_doubt_bytes, old.in_doubt_bytes, new.in_doubt_bytes);
            replace(unanswered_bytes, old.unanswered_bytes, new.unanswered_bytes);
        }
    }

    fn peer(&mut self, node: NodeId) -> &mut Peer {
        self.peers.entry(node).or_default()
    }

    /// The credit that this node grants to each peer.
    pub fn grant(&self) -> Credit {
        let writers = self.peers.values().filter(|peer| peer.leads > 0).count();
        self.budget.peer_credit(self.replicas, writers as u64)
    }

    pub fn note_granted(&mut self, by: NodeId, credit: Credit) {
        self.peer(by).granted = Some(credit);
    }

    /// A new session may take another route.
    pub fn forget_link(&mut self, to: NodeId) {
        if let Some(peer) = self.peers.get_mut(&to) {
            peer.link = LinkWindow::default();
        }
    }

    /// See [`LinkWindow::on_acknowledged`].
    pub fn on_acknowledged(
        &mut self,
        now: Time,
        by: NodeId,
        ordered: Time,
        disk: Duration,
    ) -> bool {
        let Some(peer) = self.peers.get_mut(&by).filter(|_| self.paces_links) else {
            return false;
        };
        (peer.link).on_acknowledged(now, ordered, disk, peer.sent.unanswered_bytes)
    }

    /// How many of a write's `bytes` a primary may order now: all, or a power of two. `promised_bytes` were admitted and are not ordered yet.
    ///
    /// # Errors
    /// The obstacle that delays the write. This volume's own commits end that wait.
    #[inline]
    pub fn admit(
        &mut self,
        now: Time,
        charge: &Charge,
        promised_bytes: u64,
        bytes: u64,
    ) -> Result<u64, Shortage> {
        let Writer::Own(members) = &charge.writer else {
            return Ok(bytes);
        };
        let Holding {
            in_doubt_bytes,
            unanswered_bytes,
        } = charge.holding;
        let assumed = self.assumed_credit();
        let own = self.budget.own_credit(self.replicas);
        let (mut limit, mut step) = (own.limit(self.own_bytes - in_doubt_bytes), bytes);
        for member in members {
            let peer = self.peers.entry(*member).or_default();
            let credit = peer.granted.unwrap_or(assumed);
            limit = limit.min(credit.limit(peer.sent.in_doubt_bytes - in_doubt_bytes));
            if !self.paces_links || Mutation::IgnoreLinkWindow.is_on() {
                continue;
            }
            if peer.sent.unanswered_bytes == 0 {
                peer.link.note_first(now);
            }
            if bytes > peer.link.step_bytes() {
                step = step.min(peer.link.step_bytes());
                peer.link.note_limiting();
            }
            let others_bytes = peer.sent.unanswered_bytes - unanswered_bytes;
            if unanswered_bytes + step > peer.link.limit(others_bytes) {
                peer.link.note_limiting();
                return Err(Shortage::Link(*member));
            }
        }
        if Mutation::IgnoreCredit.is_on() {
            limit = self.budget.in_doubt_bytes_max();
        }
        let held = in_doubt_bytes + promised_bytes;
        let fits = |bytes: &u64| held + bytes <= limit;
        let smaller = (held == 0).then(|| 1 << limit.max(STEP_BYTES_MIN).ilog2());
        let admitted = [step, step.min(STEP_BYTES_MAX)].into_iter().find(fits);
        (admitted.or(smaller.map(|smaller: u64| smaller.min(step).min(STEP_BYTES_MAX))))
            .ok_or(Shortage::Credit)
    }

    /// The credit of a member that has sent none: one step until its first grant. Below level 3, its journal is taken to be like this one,
    /// with all known peers writing to it.
    fn assumed_credit(&self) -> Credit {
        match self.expects_grants {
            true => Credit {
                pool_bytes: 0,
                share_bytes: STEP_BYTES_MIN,
            },
            false => (self.budget).peer_credit(self.replicas, self.peers.len() as u64),
        }
    }

    /// Whether a secondary takes a record on top of `in_doubt_bytes` of the same volume. Primaries that keep to their credit are never
    /// refused; those of older versions know nothing of it.
    pub fn may_follow(&self, in_doubt_bytes: u64) -> bool {
        self.followed_bytes <= self.budget.in_doubt_bytes_max() / 2
            || in_doubt_bytes <= self.budget.own_credit(self.replicas).share_bytes
            || Mutation::IgnoreCredit.is_on()
    }

    /// See [`Budget::reserve_bytes`].
    #[inline]
    pub fn reserve_bytes(&self, is_primary: bool) -> u64 {
        self.budget.reserve_bytes(self.counted_bytes(), is_primary)
    }

    /// See [`Budget::recycling_bytes`].
    pub fn recycling_bytes(&self) -> u64 {
        self.budget.recycling_bytes(self.counted_bytes())
    }

    fn counted_bytes(&self) -> u64 {
        match Mutation::IgnoreCredit.is_on() {
            true => 0,
            false => self.all_bytes,
        }
    }

    /// Whether more is in doubt than the journal can keep for good.
    pub fn is_overdrawn(&self) -> bool {
        self.counted_bytes() > self.budget.in_doubt_bytes_max()
    }

    /// Whether `free_bytes` are enough to carry so many bytes in doubt forward, beside what was admitted already.
    pub fn can_carry(&self, in_doubt_bytes: u64, free_bytes: u64) -> bool {
        in_doubt_bytes == 0 || free_bytes >= self.budget.room_to_carry(in_doubt_bytes)
    }

    /// Whether `free_bytes` are enough to carry everything in doubt forward.
    pub fn can_carry_all(&self, free_bytes: u64) -> bool {
        self.can_carry(self.counted_bytes(), free_bytes)
    }
}
