//! Holds a connection's first request until all changes that arrived before it have completed or failed (I16).
//!
//! Those changes may come from a client that has died. Otherwise its successor could read a block, write nothing, and see the block
//! change. A dead client cannot always be told from a living one, so the barrier waits for the changes of all clients. Requests that
//! arrive meanwhile queue behind it, which keeps their order.

use crate::output::ClientRequest;
use crate::replica::{Context, Replica};
use isthmus_engine::Time;
use isthmus_mutation::Mutation;
use std::collections::VecDeque;

#[derive(Debug)]
struct Held<R> {
    reply: R,
    request: ClientRequest,
    since: Time,
    is_first: bool,
}

/// The requests behind the barrier, in order of arrival. The connections' windows bound their number.
#[derive(Debug)]
pub(in crate::replica) struct Barrier<R>(VecDeque<Held<R>>);

impl<R> Barrier<R> {
    pub fn new() -> Barrier<R> {
        Barrier(VecDeque::new())
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// When the first request arrived.
    pub fn oldest(&self) -> Option<Time> {
        self.0.front().map(|it| it.since)
    }

    pub(super) fn hold(&mut self, since: Time, reply: R, request: ClientRequest, is_first: bool) {
        self.0.push_back(Held {
            reply,
            request,
            since,
            is_first,
        });
    }

    pub(super) fn take_replies(&mut self) -> impl Iterator<Item = R> + use<R> {
        std::mem::take(&mut self.0).into_iter().map(|it| it.reply)
    }
}

impl<R> Replica<R> {
    /// As [`Replica::submit`], for a connection's first request.
    pub fn submit_first(&mut self, context: &mut Context<'_, R>, reply: R, request: ClientRequest) {
        if Mutation::OvertakeDeadClient.is_on() {
            return self.submit(context, reply, request);
        }
        self.barrier.hold(context.now, reply, request, true);
        self.pass_barrier(context);
    }

    /// Submits the held requests that need not wait any longer.
    pub(super) fn pass_barrier(&mut self, context: &mut Context<'_, R>) {
        while (self.barrier.0.front())
            .is_some_and(|it| !it.is_first || !self.requests.has_changes())
            && let Some(held) = self.barrier.0.pop_front()
        {
            self.submit_since(context, held.since, held.reply, held.request);
        }
    }
}
