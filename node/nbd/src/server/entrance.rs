//! The way into a server over TLS.
//!
//! A client is a *stranger* until the [`Gate`] lets it in. Strangers run on the runtime of whoever serves the entrance, so their handshakes
//! never take the thread of the server's clients, nor one of their places. They are bounded in number, time and rate.

use super::{ACCEPT_RETRY, Adopter, listen_tcp, prepare, report};
use crate::attendance::Attendance;
use crate::future::BoxFuture;
use crate::gate::{Admitted, Gate, Visitor};
use crate::handshake::HandshakeEnd;
use crate::life::End;
use crate::sealed::{self, Sealed};
use crate::serving::{self, Introduced};
use crate::stranger;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsAcceptor;

/// Between two strangers, so that their signatures take only a part of one processor.
const ACCEPT_PAUSE: Duration = Duration::from_millis(1);
/// If all places are taken, a stranger keeps its own for so long. After a failover all clients come at once, and must not push each other out.
const CROWDED_STAY: Duration = Duration::from_millis(500);

/// The way into a server over TLS. Clones are the same one.
#[derive(Clone)]
pub struct Entrance(pub(super) Adopter);

/// Where a stranger is.
struct Place {
    from: IpAddr,
    since: Instant,
    task: AbortHandle,
}

impl Entrance {
    /// The server's clients, whichever way they came.
    #[must_use]
    pub fn attendance(&self) -> &Attendance {
        &self.0.shared.common.attendance
    }

    /// Listens at `address`, for at most `strangers_max` handshakes at a time. The future accepts clients until it is dropped; those that
    /// were let in stay until the server stops. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// The address can't be listened at.
    pub fn open(
        self,
        address: SocketAddr,
        gate: Arc<dyn Gate>,
        strangers_max: usize,
    ) -> io::Result<(SocketAddr, BoxFuture<'static, ()>)> {
        assert!(strangers_max > 0, "a stranger needs a place");
        let connections = self.0.shared.common.limits.connections;
        let listener = listen_tcp(address, u32::try_from(connections).unwrap_or(u32::MAX))?;
        let bound = listener.local_addr()?;
        let accepting = self.accept_all(listener, gate, strangers_max);
        Ok((bound, Box::pin(accepting)))
    }

    async fn accept_all(self, listener: TcpListener, gate: Arc<dyn Gate>, strangers_max: usize) {
        let (mut strangers, mut places) = (JoinSet::new(), Vec::new());
        loop {
            let (socket, peer) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "NBD connection not accepted");
                    sleep(ACCEPT_RETRY).await;
                    continue;
                }
            };
            // Bounded by the stay.
            while !make_room(&mut places, strangers_max) {
                sleep(ACCEPT_PAUSE).await;
            }
            while let Some(ended) = strangers.try_join_next() {
                report(ended);
            }
            let (entrance, gate) = (self.clone(), Arc::clone(&gate));
            let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
            let task = strangers.spawn(async move {
                let limit = entrance.0.shared.common.limits.handshake;
                let received = timeout(limit, entrance.receive(socket, peer, &*gate)).await;
                if let Err(end) = received.unwrap_or(Err(HandshakeEnd::TooSlow)) {
                    tracing::debug!(%peer, %end, "NBD handshake ended");
                }
            });
            let (from, since) = (peer.ip(), Instant::now());
            places.push(Place { from, since, task });
            sleep(ACCEPT_PAUSE).await;
        }
    }

    /// Takes a stranger from the greeting to the server, or to its refusal.
    async fn receive(
        &self,
        socket: TcpStream,
        peer: SocketAddr,
        gate: &dyn Gate,
    ) -> Result<(), HandshakeEnd> {
        let shared = &self.0.shared;
        socket.set_nodelay(true)?;
        let mut wire = sealed::wire(socket);
        let flags = stranger::until_tls(&mut wire).await?;
        let secured = TlsAcceptor::from(gate.tls()).accept(wire).await;
        let secured = secured.inspect_err(|error| {
            if let Some(cause) = error.get_ref().and_then(|it| it.downcast_ref()) {
                gate.failed(peer.ip(), cause);
            }
        })?;
        if let Some(rustls::SupportedCipherSuite::Tls12(suite)) =
            secured.get_ref().1.negotiated_cipher_suite()
            && suite.common.confidentiality_limit < u64::MAX
        {
            tracing::warn!(
                %peer,
                suite = ?suite.common.suite,
                records = suite.common.confidentiality_limit,
                "this NBD client will be disconnected after so many TLS records, because TLS 1.2 can't renew AES-GCM keys: let it offer TLS 1.3 or ChaCha20-Poly1305"
            );
        }
        let chain = secured.get_ref().1.peer_certificates();
        let chain = chain.unwrap_or_default().to_vec();
        let mut stream = Sealed::new(secured);
        let end = End::Known(stream.end(prepare(stream.socket())?));
        let machine = super::machine(stream.socket(), peer);
        let connection = shared.connection(peer.to_string(), machine, end);
        let visitor = Visitor {
            from: peer.ip(),
            chain,
            connection: connection.clone(),
            exports: Arc::clone(&shared.exports),
        };
        let admitted = gate.admit(visitor).await.and_then(|admitted| {
            if let Some(reason) = shared.refusal() {
                tracing::warn!(reason, "NBD client turned away");
                return Err(reason);
            }
            let counted = shared.count().ok_or("this node has too many clients")?;
            Ok((admitted, counted))
        });
        let (Admitted { holder, exports }, counted) = match admitted {
            Ok(admitted) => admitted,
            Err(reason) => return stranger::turn_away(&mut stream, &reason).await,
        };
        let common = shared.common.clone();
        let served = Box::pin(async move {
            if let Err(error) = stream.move_here() {
                tracing::warn!(%error, %peer, "NBD client turned away: its socket can't be watched");
                return;
            }
            let (read, write) = tokio::io::split(stream);
            let introduced = Some(Introduced { flags, holder });
            serving::serve(read, write, exports, common, connection, introduced).await;
            drop(counted);
        });
        // Fails when the server has stopped: then the client is dropped.
        let _ = self.0.adopted.send(served);
        Ok(())
    }
}

/// Returns whether a place is free now. The oldest stranger of the address with the most gives way, so one machine can't keep others out.
fn make_room(places: &mut Vec<Place>, strangers_max: usize) -> bool {
    places.retain(|place| !place.task.is_finished());
    if places.len() < strangers_max {
        return true;
    }
    let mut counts = BTreeMap::<IpAddr, usize>::new();
    for place in places.iter() {
        *counts.entry(place.from).or_default() += 1;
    }
    let most = counts.values().max();
    let oldest = places.iter().position(|it| counts.get(&it.from) == most);
    let due = oldest.filter(|at| places[*at].since.elapsed() >= CROWDED_STAY);
    due.map(|at| places.remove(at).task.abort()).is_some()
}
