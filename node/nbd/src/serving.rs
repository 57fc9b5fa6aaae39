//! A connection's task, from the greeting to the end.

use crate::attendance::{Attendance, Attendee};
use crate::budget::Budget;
use crate::connection::{Connection, TransmissionEnd};
use crate::export::{Agreement, Export, Exports, Stream};
use crate::handshake::{self, Agreed, Flags, HandshakeEnd};
use crate::inbound::Inbound;
use crate::limits::Limits;
use crate::passing;
use crate::request::Rules;
use crate::stand_in::Place;
use crate::transmission;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

/// After the last byte was sent, input is thrown away for so long and so much, because closing a socket with unread
/// input resets it, which may cost the client the last replies.
const LINGER: Duration = Duration::from_secs(1);
const LINGER_BYTES_MAX: u64 = 4 << 20;

/// A client whose handshake another server has made, and what they agreed on.
pub struct Adopted<S> {
    /// What carries its requests and the replies.
    pub stream: S,
    /// What it has opened here.
    pub export: Arc<dyn Export>,
    /// What is agreed besides.
    pub agreement: Agreement,
}

/// What the connections of one server have in common.
#[derive(Clone)]
pub(crate) struct Common {
    pub(crate) limits: Limits,
    pub(crate) budget: Arc<Budget>,
    pub(crate) attendance: Attendance,
}

/// What is known of a client that has begun TLS.
pub(crate) struct Introduced {
    pub(crate) flags: Flags,
    pub(crate) holder: String,
}

/// Serves one client from the greeting to the end.
pub(crate) async fn serve<R, W>(
    read: R,
    mut write: W,
    exports: Arc<dyn Exports>,
    common: Common,
    connection: Connection,
    introduced: Option<Introduced>,
) where
    R: AsyncRead + Unpin + Send + 'static,
    W: AsyncWrite + Unpin + Send + 'static,
{
    let _over = Over(&connection);
    let (limits, budget) = (common.limits, common.budget);
    let mut inbound = Inbound::new(read);
    let (flags, holder) = introduced.map(|it| (it.flags, it.holder)).unzip();
    let agreed = tokio::select! {
        agreed = handshake::run(&mut inbound, &mut write, &*exports, &limits, &connection, flags) => agreed,
        end = connection.closed() => Err(HandshakeEnd::Closed(end.to_string())),
    };
    let agreed = match agreed {
        Ok(agreed) => agreed,
        Err(end) => {
            tracing::debug!(?connection, %end, "NBD handshake ended");
            // The client may be gone already: nothing is lost when this fails.
            let _ = timeout(limits.drain, write.shutdown()).await;
            linger(&mut inbound).await;
            return;
        }
    };
    tracing::debug!(?connection, name = %agreed.name, "NBD client attached");
    let Agreed {
        name,
        export,
        rules,
    } = agreed;
    let agreement = Agreement {
        structured: rules.structured,
        allocation: rules.allocation,
    };
    let attendee = Attendee {
        export: name.clone(),
        peer: connection.peer().to_owned(),
        holder,
        upstream: export.upstream(),
        since: SystemTime::now(),
    };
    let entry = common.attendance.enter(connection.number(), Some(attendee));
    let tenure = exports.tenure(&name);
    let end = match export.elsewhere(agreement) {
        Some(elsewhere) => passing::run(&mut inbound, write, elsewhere, &limits, &connection).await,
        None => {
            transmission::run(
                &mut inbound,
                write,
                &export,
                &rules,
                &limits,
                budget,
                &connection,
            )
            .await
        }
    };
    detach(export);
    if let (TransmissionEnd::Closed(_), Some(tenure)) = (&end, tenure) {
        let place = Place {
            exports: &*exports,
            name: &name,
            tenure,
            entry: &entry,
        };
        place.keep(&mut inbound, &rules, &connection).await;
    }
    drop(entry);
    tracing::debug!(?connection, %name, %end, "NBD client detached");
    end_socket(&mut inbound, &end, &connection).await;
}

/// Serves a client whose handshake another server has made.
pub(crate) async fn adopt<S: Stream + 'static>(
    opening: impl Future<Output = Option<Adopted<S>>>,
    common: Common,
    connection: Connection,
) {
    let _over = Over(&connection);
    let (limits, budget) = (common.limits, common.budget);
    let adopted = tokio::select! {
        adopted = opening => adopted,
        _ = connection.closed() => None,
    };
    let Some(Adopted {
        stream,
        export,
        agreement,
    }) = adopted
    else {
        return;
    };
    let info = export.info();
    info.assert_sound();
    let rules = Rules {
        info,
        structured: agreement.structured,
        allocation: agreement.allocation,
    };
    let entry = common.attendance.enter(connection.number(), None);
    let (read, write) = tokio::io::split(stream);
    let mut inbound = Inbound::new(read);
    let end = transmission::run(
        &mut inbound,
        write,
        &export,
        &rules,
        &limits,
        budget,
        &connection,
    )
    .await;
    drop(entry);
    detach(export);
    tracing::debug!(?connection, %end, "forwarded NBD client detached");
    end_socket(&mut inbound, &end, &connection).await;
}

/// Lets go of the socket once its connection's task ends, however that happens: handles of the connection are kept for longer.
struct Over<'a>(&'a Connection);

impl Drop for Over<'_> {
    fn drop(&mut self) {
        self.0.life().ends();
    }
}

/// The end of an export's use by one connection: before the linger, which only concerns the socket.
fn detach(export: Arc<dyn Export>) {
    drop(export);
}

async fn end_socket<R: AsyncRead + Unpin>(
    inbound: &mut Inbound<R>,
    end: &TransmissionEnd,
    connection: &Connection,
) {
    match end {
        TransmissionEnd::Dead(_) => connection.life().reset(),
        _ => linger(inbound).await,
    }
}

async fn linger<R: AsyncRead + Unpin>(inbound: &mut Inbound<R>) {
    // Ends early by an error as soon as the client has closed its side.
    let _ = timeout(LINGER, inbound.discard(LINGER_BYTES_MAX)).await;
}
