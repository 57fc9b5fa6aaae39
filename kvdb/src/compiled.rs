//! Makes the compiler write down here, once, what every program that runs kvdb on tokio needs: Raft is generic over its runtime, so each crate
//! that uses it would otherwise compile it again. (Where optimization is low, as in tests, crates share what they have instantiated.)

use crate::{Detour, Kvdb, KvdbError};
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use isthmus_catalog::members::Step;
use isthmus_catalog::{Answer, Catalog, Cause, Command, Request};
use isthmus_engine::NodeId;
use std::sync::Arc;
use std::time::Duration;

impl Kvdb {
    /// [`Kvdb::propose`] for a crate that is optimized, and so shares nothing.
    #[inline(never)]
    pub fn propose_boxed(
        &self,
        command: Command,
        cause: Cause,
    ) -> BoxFuture<'_, Result<Answer, KvdbError>> {
        self.propose(command, cause).boxed()
    }
}

impl Detour {
    /// [`Detour::confirm`] for a crate that is optimized, and so shares nothing.
    #[inline(never)]
    pub fn confirm_boxed(&self, within: Duration) -> BoxFuture<'_, Option<Arc<Catalog>>> {
        self.confirm(within).boxed()
    }
}

/// What can be asked of kvdb on tokio. Nobody calls this.
#[must_use]
pub fn on_tokio<'a>(
    kvdb: &'a Kvdb,
    detour: &'a Detour,
    request: Request,
    step: Step,
) -> [BoxFuture<'a, ()>; 8] {
    let within = Duration::ZERO;
    let nothing = || (String::new(), 0, Default::default(), Default::default());
    let (name, id, domains, nodes) = nothing();
    let (command, cause) = (request.command.clone(), request.cause.clone());
    [
        kvdb.propose_request(request, within).map(drop).boxed(),
        kvdb.propose(command, cause.clone()).map(drop).boxed(),
        kvdb.confirm_within(within).map(drop).boxed(),
        kvdb.serve(NodeId(0), Bytes::new()).map(drop).boxed(),
        kvdb.form(name, id, domains, nodes, cause).map(drop).boxed(),
        kvdb.take_step(step).boxed(),
        kvdb.stop().boxed(),
        detour.confirm(within).map(drop).boxed(),
    ]
}
