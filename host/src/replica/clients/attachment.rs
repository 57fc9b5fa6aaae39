//! Who may come: clients that open the volume here make this replica primary where the rules allow it, or hear why not.

use crate::output::{ClientError, Outcome};
use crate::replica::{Context, Course, Replica};
use crate::wire::Copying;
use crate::writers::Arrival;
use bytes::Bytes;
use isthmus_catalog::{Catalog, DomainState};
use isthmus_engine::{NodeId, Standing, Time};
use std::time::Duration;

/// How long another primary is given to release the volume (its last client may just be leaving).
const RELEASE_PATIENCE: Duration = Duration::from_secs(1);
/// How long a promotion may take before the client hears what it waits for.
const PROMOTION_PATIENCE: Duration = Duration::from_secs(15);
const LOOK: Duration = Duration::from_millis(50);
/// How often a primary elsewhere is asked to give the volume back.
const ASK: Duration = Duration::from_millis(250);
/// How long one that did so leaves it to others: longer than a promotion takes, and than a client that was refused waits.
const YIELD: Duration = Duration::from_secs(3);

/// A client that wants to come.
#[derive(Debug)]
struct Waiter<R> {
    reply: R,
    arrival: Arrival,
    since: Time,
    next_look: Time,
}

/// The clients that are here or want to come, and where the volume is wanted.
#[derive(Debug)]
pub(in crate::replica) struct Attachment<R> {
    waiters: Vec<Waiter<R>>,
    clients: usize,
    course: Course,
    /// Until when this replica is not primary for the sake of bringing another one back: clients want the volume elsewhere.
    yields_until: Option<Time>,
    /// When the primary was last asked to give the volume back to a client here.
    asked_for_it: Option<Time>,
    /// Whether a client has come since the volume is being moved here.
    welcomed: bool,
}

impl<R> Attachment<R> {
    pub fn new() -> Attachment<R> {
        Attachment {
            waiters: Vec::new(),
            clients: 0,
            course: Course::default(),
            yields_until: None,
            asked_for_it: None,
            welcomed: false,
        }
    }

    pub fn clients(&self) -> usize {
        self.clients
    }

    pub fn course(&self) -> Course {
        self.course
    }

    pub fn welcomed(&self) -> bool {
        self.welcomed
    }

    pub fn next_look(&self) -> Option<Time> {
        let looks = self.waiters.iter().map(|waiter| waiter.next_look);
        looks.chain(self.yields_until).min()
    }
}

impl<R> Replica<R> {
    /// A client opens the volume here. Answered with `Attached`, or with why not. What is attached must be detached.
    pub fn attach(&mut self, context: &mut Context<'_, R>, arrival: Arrival, reply: R) {
        self.attachment.waiters.push(Waiter {
            reply,
            arrival,
            since: context.now,
            next_look: context.now,
        });
        self.look_at_attachment(context);
        self.tell_wanted(context);
    }

    /// Ends with the volume: gives back all who wait for an answer.
    pub fn into_unanswered(mut self) -> impl Iterator<Item = R> {
        let waiters = self
            .attachment
            .waiters
            .into_iter()
            .map(|waiter| waiter.reply)
            .chain(self.barrier.take_replies());
        (self.requests.into_replies().chain(waiters)).chain(self.images.into_replies())
    }

    /// An attached client is gone.
    pub fn detach(&mut self, context: &mut Context<'_, R>) {
        assert!(
            self.attachment.clients > 0,
            "only what was attached is detached"
        );
        self.attachment.clients -= 1;
        self.tell_wanted(context);
    }

    /// The volume's primary is being moved, or is so no more. Clients here are sent away: what was not answered, they ask for again
    /// where it is served next. What they have asked for is completed before this replica gives the volume back.
    pub fn on_course(&mut self, context: &mut Context<'_, R>, course: Course) {
        if std::mem::replace(&mut self.attachment.course, course) == course {
            return;
        }
        self.attachment.welcomed = course == Course::Comes && self.attachment.clients > 0;
        if matches!(course, Course::Leaves(_)) && self.attachment.clients > 0 {
            context.outputs.demoted.push(self.volume);
        }
        self.look_at_attachment(context);
        self.tell_wanted(context);
    }

    /// A primary is wanted by clients, or by who moves it here; and without either, as long as a replica is to be brought back, a snapshot cut or restored.
    pub(crate) fn tell_wanted(&mut self, context: &mut Context<'_, R>) {
        let wanted = match self.attachment.course {
            Course::Comes => true,
            Course::Leaves(_) => false,
            Course::Stays => {
                let brings_back =
                    self.attachment.yields_until.is_none() && self.engine.could_bring_back();
                let leads_images = self.images.needs_primary()
                    && self.attachment.yields_until.is_none()
                    && (self.engine.is_serving() || self.engine.could_lead());
                self.attachment.clients > 0
                    || !self.attachment.waiters.is_empty()
                    || leads_images
                    || (brings_back
                        && (self.engine.is_wanted()
                            || context.turns.take(context.now, self.volume)))
            }
        };
        if wanted != self.engine.is_wanted() {
            if !wanted {
                context.turns.end(self.volume);
            }
            self.with_engine(context, |engine, now, effects| {
                engine.want(now, wanted, effects)
            });
        }
    }

    /// A client waits for the volume at another member. Whoever is primary only to bring a replica back gives the volume up for that: the other one
    /// goes on with it.
    pub(in crate::replica) fn on_wanted_elsewhere(
        &mut self,
        context: &mut Context<'_, R>,
        from: NodeId,
    ) {
        let mut members = self.engine.configuration().in_sync.iter();
        let is_idle = self.attachment.clients == 0
            && self.attachment.waiters.is_empty()
            && self.attachment.course == Course::Stays;
        if is_idle && members.any(|member| member.node == from) {
            self.attachment.yields_until = Some(context.now + YIELD);
            self.tell_wanted(context);
        }
    }

    pub(in crate::replica) fn end_yielding(&mut self, context: &mut Context<'_, R>) {
        if self
            .attachment
            .yields_until
            .is_some_and(|until| until <= context.now)
        {
            self.attachment.yields_until = None;
            self.tell_wanted(context);
        }
    }

    /// Clients wait here, and another member is primary: it may have none. Not where this replica lost power, and may lack what that one has: it
    /// could not take the volume over before that one has brought it back.
    fn ask_for_it(&mut self, context: &mut Context<'_, R>) {
        let me = self.engine.me();
        let record = context.catalog.volumes.get(&self.volume);
        let primary = record
            .filter(|record| record.in_sync.contains(&me))
            .filter(|_| !context.catalog.is_rebooted(self.volume, me))
            .and_then(|record| record.primary)
            .filter(|primary| *primary != me);
        let asked_lately = |at: Time| context.now.since(at) < ASK;
        let Some(primary) =
            primary.filter(|_| !self.attachment.asked_for_it.is_some_and(asked_lately))
        else {
            return;
        };
        let is_let_in = |waiter: &Waiter<R>| self.is_let_in(context.catalog, waiter.arrival);
        if self.attachment.waiters.iter().any(is_let_in) {
            self.attachment.asked_for_it = Some(context.now);
            let frame = self.copying_frame(primary.node, &Copying::Wanted, Bytes::new());
            context.outputs.frames.push(frame);
        }
    }

    /// Answers clients that wait, where there is an answer now.
    pub(in crate::replica) fn look_at_attachment(&mut self, context: &mut Context<'_, R>) {
        if self.attachment.waiters.is_empty() {
            return;
        }
        let now = context.now;
        let leaves = matches!(self.attachment.course, Course::Leaves(_));
        let serving = self.engine.is_serving() && !leaves;
        let mut still = Vec::new();
        for mut waiter in std::mem::take(&mut self.attachment.waiters) {
            if serving
                && self.is_let_in(context.catalog, waiter.arrival)
                && !self.awaits_gap_check()
            {
                self.attachment.clients += 1;
                self.attachment.welcomed |=
                    waiter.arrival.ends_move && self.attachment.course == Course::Comes;
                context
                    .outputs
                    .replies
                    .push((waiter.reply, Outcome::Attached));
            } else if let Some(reason) = self.refusal(context.catalog, now, &waiter) {
                context.outputs.replies.push((
                    waiter.reply,
                    Outcome::Failed(ClientError::NotServed(reason)),
                ));
            } else {
                waiter.next_look = now + LOOK;
                still.push(waiter);
            }
        }
        self.attachment.waiters = still;
        self.ask_for_it(context);
        self.tell_wanted(context);
    }

    /// Whether clients may come here, as far as an orchestrator has said where the volume is used.
    fn is_let_in(&self, catalog: &Catalog, arrival: Arrival) -> bool {
        arrival.is_let_in(catalog, self.volume, self.engine.me().node)
            && (catalog.volumes.get(&self.volume)).is_none_or(|it| !it.is_closed())
    }

    /// Why a client can't come, if that is known to last.
    fn refusal(&self, catalog: &Catalog, now: Time, waiter: &Waiter<R>) -> Option<String> {
        let (came_to, waited) = (waiter.arrival.came_to, now.since(waiter.since));
        let Some(record) = catalog.volumes.get(&self.volume) else {
            // Before the first news since the start, or for good: a generation that was forced may not have heard of the volume.
            return (waited >= PROMOTION_PATIENCE).then(|| {
                let volume = self.volume;
                format!("kvdb has not told this node about {volume}: a majority of its voters may be unreachable, or the survivor of a forced generation had not heard of it")
            });
        };
        let node = |node: NodeId| {
            catalog
                .nodes
                .get(&node)
                .map_or(node.to_string(), |record| record.name.clone())
        };
        let domain = |node: NodeId| {
            catalog
                .nodes
                .get(&node)
                .and_then(|record| catalog.domains.get(&record.domain))
        };
        let me = self.engine.me();
        if let Standing::Damaged(damage) = self.engine.standing(now) {
            let reason = damage.words(node);
            return Some(format!(
                "the replica of {} on {} has stopped: {reason}",
                record.name,
                node(me.node)
            ));
        }
        if let Standing::Unable(reason) = self.engine.standing(now) {
            let others: Vec<String> = record
                .in_sync
                .iter()
                .filter(|replica| replica.node != me.node)
                .map(|replica| node(replica.node))
                .collect();
            let next = if others.is_empty() {
                String::new()
            } else {
                format!("; connect to {}", others.join(" or "))
            };
            return Some(format!(
                "the replica of {} on {} can't take part: {reason}{next}",
                record.name,
                node(me.node)
            ));
        }
        let inactive = [me.node, came_to]
            .into_iter()
            .find_map(|node| domain(node).filter(|domain| domain.state != DomainState::Active));
        if let Some(mine) = inactive {
            return Some(format!(
                "cluster domain {} is {:?} and serves nothing; run `domain-ctl activate clusterdomain {}` to activate it",
                mine.name, mine.state, mine.name
            ));
        }
        if catalog.is_unproven(self.volume) {
            return Some(format!(
                "choose which replica of {} to keep: a new generation of the cluster was forced, or all in-sync replicas were declared off or went back in time. Run `domain-ctl recover volume {}`",
                record.name, record.name
            ));
        }
        if let Some(refusal) = catalog.standby_refusal(self.volume) {
            return Some(refusal);
        }
        if record.is_half_restored() {
            return Some(record.half_restore_refusal());
        }
        if let Some(refusal) = catalog.receiving_refusal(self.volume) {
            return Some(refusal);
        }
        if record.restore.is_some() {
            return Some(format!(
                "volume {0} is being restored from a snapshot: connect again when that is over; `domain-ctl describe volume {0}` shows how far it is",
                record.name
            ));
        }
        if let Course::Leaves(to) = self.attachment.course {
            return Some(format!(
                "volume {} is being moved to {}: connect there",
                record.name,
                node(to)
            ));
        }
        if let Some(published) = catalog.published(self.volume)
            && published.node != came_to
            && !waiter.arrival.inspects
        {
            return Some(format!(
                "volume {} is published to {}, and can only be opened there; `domain-ctl unpublish volume {} --node {}` releases it",
                record.name,
                node(published.node),
                record.name,
                node(published.node)
            ));
        }
        if let Some(fault) = self.gap_fault(now).filter(|_| waited >= PROMOTION_PATIENCE) {
            let (name, here) = (&record.name, node(me.node));
            return Some(format!(
                "volume {name} is not served on {here}: {}",
                fault.reason
            ));
        }
        let is_elsewhere = record.primary.is_some_and(|primary| primary != me);
        if is_elsewhere
            && record.opened
            && !record.in_sync.contains(&me)
            && waited >= RELEASE_PATIENCE
        {
            return Some(format!(
                "the replica of {} on {} is not in sync: connect to {}, which will resync this replica",
                record.name,
                node(me.node),
                record
                    .primary
                    .map_or_else(String::new, |primary| node(primary.node))
            ));
        }
        let is_missed = self.engine.misses_its_primary();
        if let Some(primary) = record.primary.filter(|primary| primary.node != me.node)
            && waited
                >= if is_missed {
                    PROMOTION_PATIENCE
                } else {
                    RELEASE_PATIENCE
                }
        {
            let site = domain(primary.node).map_or("?", |domain| &domain.name);
            if catalog.domain_of(primary.node) == catalog.domain_of(me.node) {
                return Some(format!(
                    "volume {} is attached: its primary is {}, in this site. Connect there, or disconnect its clients; if that node is lost, this one takes over within seconds",
                    record.name,
                    node(primary.node)
                ));
            }
            if is_missed {
                return Some(format!(
                    "volume {} is attached: its primary is {} in {site}, which does not answer. If {site} is lost, `domain-ctl deactivate clusterdomain {site}` lets this site take over",
                    record.name,
                    node(primary.node)
                ));
            }
            return Some(format!(
                "volume {} is attached: its primary is {} in {site}. Disconnect its clients there first; if {site} is lost, `domain-ctl deactivate clusterdomain {site}` lets this site take over",
                record.name,
                node(primary.node)
            ));
        }
        if record.primary.is_none() && record.opened && !record.in_sync.contains(&me) {
            let holders: Vec<String> = record
                .in_sync
                .iter()
                .map(|replica| node(replica.node))
                .collect();
            return Some(format!(
                "the replica of {} on {} is not in sync: connect to {}, which will resync this replica",
                record.name,
                node(me.node),
                holders.join(" or ")
            ));
        }
        if catalog.is_rebooted(self.volume, me) && waited >= PROMOTION_PATIENCE {
            let others = record.in_sync.iter().filter(|replica| **replica != me);
            let others: Vec<String> = others.map(|replica| node(replica.node)).collect();
            return Some(format!(
                "the machine of {} rebooted or lost its cache, and its replica of {} may lack acknowledged writes that {} has: start that node; if its site is lost, deactivate it with --accept-data-loss",
                node(me.node),
                record.name,
                others.join(" or ")
            ));
        }
        (waited >= PROMOTION_PATIENCE).then(|| match self.engine.standing(now) {
            Standing::Promoting { waits_for } => format!("volume {} is not served yet: {} waits for {waits_for}", record.name, node(me.node)),
            _ => format!("volume {} is not served yet: kvdb has not made {} its primary; a majority of its voters may be unreachable", record.name, node(me.node)),
        })
    }
}
