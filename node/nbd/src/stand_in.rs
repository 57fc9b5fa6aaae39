//! Keeps an export open for a client that the server has disconnected, until that client has had the time to reconnect.
//!
//! An idle QEMU notices a closed connection only at its next request, which may be hours later. Its socket stays half open until then,
//! and shows that it lives. A *stand-in* opens the export in its name and sends no requests, so the export still counts as in use.

use crate::client_end::{ClientEnd, Seen};
use crate::connection::{Connection, TransmissionEnd};
use crate::doubt::ANSWER_WITHIN;
use crate::export::{Agreement, Export, Exports};
use crate::future::BoxFuture;
use crate::inbound::Inbound;
use crate::life::End;
use crate::request::{HEADER_BYTES, RequestHeader, Rules, Verdict};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep};

/// How long a client may take from noticing the disconnect to opening the export again. A client that moves to another server instead
/// has to wait this long there.
pub const RECONNECT_WITHIN: Duration = Duration::from_millis(300);
/// A stand-in gives up after being refused for this long.
const REFUSED_MAX: Duration = Duration::from_secs(60);
/// Interval between attempts to open the export, and between checks that a stand-in is still wanted.
const RETRY_EVERY: Duration = Duration::from_millis(250);

/// Stands in for `client`, which had the export `name` open.
pub(crate) async fn run<R: AsyncRead + Unpin>(
    inbound: &mut Inbound<R>,
    exports: &dyn Exports,
    (name, rules): (&str, &Rules),
    client: &Connection,
) {
    let end = Arc::new(DisconnectedEnd {
        client: client.clone(),
        has_noticed: AtomicBool::new(false),
    });
    let reconnected = async {
        if !client.life().awaits_reply() && disconnects(inbound, rules).await {
            return;
        }
        end.has_noticed.store(true, Ordering::Release);
        sleep(RECONNECT_WITHIN).await;
    };
    let unwanted = async {
        while !client.is_server_stopping() && exports.wants_stand_in(name) {
            sleep(RETRY_EVERY).await;
        }
    };
    tokio::select! {
        biased;
        () = unwanted => {}
        () = reconnected => {}
        () = keep_open(exports, name, &end) => {}
    }
}

/// Waits until the client uses or closes its socket. Returns whether it has ended its use of the export.
async fn disconnects<R: AsyncRead + Unpin>(inbound: &mut Inbound<R>, rules: &Rules) -> bool {
    let header = inbound.header::<HEADER_BYTES>().await.ok().flatten();
    (header.as_ref().and_then(RequestHeader::decode))
        .is_some_and(|it| matches!(it.check(rules), Verdict::Disconnect))
}

/// Follows the export to wherever it is served, while the client's machine answers.
async fn keep_open(exports: &dyn Exports, name: &str, end: &Arc<DisconnectedEnd>) {
    let mut closed = Instant::now();
    while closed.elapsed() < REFUSED_MAX && exports.wants_stand_in(name) {
        let seen = end.client.life().look().await;
        if seen.is_some_and(|it| it.silent >= ANSWER_WITHIN) {
            return;
        }
        let stand_in = StandIn(end.client.renewed(End::Known(end.clone())));
        let Ok(export) = exports.open(name, stand_in.0.clone()).await else {
            drop(stand_in);
            sleep(RETRY_EVERY).await;
            continue;
        };
        tokio::select! {
            end = stand_in.0.closed() => if matches!(end, TransmissionEnd::Dead(_)) {
                return;
            },
            _ = closed_upstream(&*export) => {}
        }
        closed = Instant::now();
    }
}

/// Returns when the server that serves a forwarded export closes it.
async fn closed_upstream(export: &dyn Export) -> io::Result<()> {
    let agreement = Agreement {
        structured: false,
        allocation: false,
    };
    let Some(mut upstream) = export.elsewhere(agreement) else {
        return std::future::pending().await;
    };
    upstream.stream.write_all(&upstream.first).await?;
    upstream.stream.flush().await?;
    upstream.stream.read_u8().await.map(drop)
}

/// Ends its connection when dropped, because the export's other clients may keep handles to it.
struct StandIn(Connection);

impl Drop for StandIn {
    fn drop(&mut self) {
        self.0.life().ends();
    }
}

/// The half-open socket of a disconnected client.
struct DisconnectedEnd {
    client: Connection,
    has_noticed: AtomicBool,
}

impl ClientEnd for DisconnectedEnd {
    /// A client that may be reconnecting is neither alive nor gone, so another client waits for the outcome.
    fn look(&self) -> BoxFuture<'_, Option<Seen>> {
        Box::pin(async {
            let seen = self.client.life().look().await;
            let seen = seen.filter(|_| !self.has_noticed.load(Ordering::Acquire));
            Some(seen.unwrap_or(Seen::UNKNOWN))
        })
    }

    fn reset(&self) {
        self.client.life().reset();
    }
}
