//! Keeps an export open for a client that the server has disconnected, until that client has had the time to reconnect.
//!
//! An idle QEMU notices a closed connection only at its next request, which may be hours later. Its socket stays half open until then,
//! and shows that it lives. A *stand-in* opens the export in its name and sends no requests, so the export still counts as in use.

use crate::attendance::Entry;
use crate::client_end::{ClientEnd, Seen};
use crate::connection::{Connection, TransmissionEnd};
use crate::export::{Agreement, Export, Exports, RefusalKind, Tenure};
use crate::future::BoxFuture;
use crate::inbound::Inbound;
use crate::life::End;
use crate::request::{HEADER_BYTES, RequestHeader, Rules, Verdict};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};

/// How long a client may take from closing its socket to opening the export again. A client that moves to another server instead
/// has to wait this long there.
pub const RECONNECT_WITHIN: Duration = Duration::from_millis(300);
/// How long a client that awaits a reply may take to close its socket. Some never do, and connect to another server.
const CLOSE_WITHIN: Duration = Duration::from_secs(1);
/// A stand-in gives up after being refused for this long.
const REFUSED_MAX: Duration = Duration::from_secs(60);
/// Interval between attempts to open the export, and between checks that a stand-in is still wanted.
const RETRY_EVERY: Duration = Duration::from_millis(250);

/// The export that a disconnected client had open.
pub(crate) struct Place<'a> {
    pub(crate) exports: &'a dyn Exports,
    pub(crate) name: &'a str,
    pub(crate) tenure: Tenure,
    pub(crate) entry: &'a Entry<'a>,
}

impl Place<'_> {
    /// Returns when the client has had the time to reconnect, has left, or has lost its place.
    pub(crate) async fn keep<R: AsyncRead + Unpin>(
        &self,
        inbound: &mut Inbound<R>,
        rules: &Rules,
        client: &Connection,
    ) {
        self.entry.expect(self.name.to_owned(), client.machine());
        let end = Arc::new(DisconnectedEnd {
            client: client.clone(),
            has_noticed: AtomicBool::new(false),
        });
        let reconnected = async {
            if !client.life().awaits_reply() && disconnects(inbound, rules).await {
                return;
            }
            end.has_noticed.store(true, Ordering::Release);
            // Fails as soon as the client has closed its side.
            let _ = timeout(CLOSE_WITHIN, inbound.discard(u64::MAX)).await;
            sleep(RECONNECT_WITHIN).await;
        };
        let lost = async {
            while !client.is_server_stopping() && self.is_valid() {
                sleep(RETRY_EVERY).await;
            }
        };
        tokio::select! {
            biased;
            () = lost => {}
            () = reconnected => {}
            () = self.keep_open(&end) => {}
        }
    }

    fn is_valid(&self) -> bool {
        self.exports.tenure(self.name) == Some(self.tenure)
    }

    /// Follows the export to wherever it is served, until another client has it.
    async fn keep_open(&self, end: &Arc<DisconnectedEnd>) {
        let mut closed = Instant::now();
        while closed.elapsed() < REFUSED_MAX && self.is_valid() {
            let stand_in = StandIn(end.client.renewed(End::HalfOpen(end.clone())));
            let export = match self.exports.open(self.name, stand_in.0.clone()).await {
                Ok(export) if self.is_valid() => export,
                Err(refusal) if refusal.kind != RefusalKind::InUse => {
                    drop(stand_in);
                    sleep(RETRY_EVERY).await;
                    continue;
                }
                Ok(_) | Err(_) => return,
            };
            self.entry.set_upstream(export.upstream());
            tokio::select! {
                end = stand_in.0.closed() => if matches!(end, TransmissionEnd::Dead(_)) {
                    return;
                },
                _ = closed_upstream(&*export) => {}
            }
            closed = Instant::now();
        }
    }
}

/// Waits until the client uses or closes its socket. Returns whether it has ended its use of the export.
async fn disconnects<R: AsyncRead + Unpin>(inbound: &mut Inbound<R>, rules: &Rules) -> bool {
    let header = inbound.header::<HEADER_BYTES>().await.ok().flatten();
    (header.as_ref().and_then(RequestHeader::decode))
        .is_some_and(|it| matches!(it.check(rules), Verdict::Disconnect))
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

#[cfg(test)]
mod tests;
