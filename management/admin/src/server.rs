//! An HTTP socket: a bounded number of connections, none of which can be held for nothing.

mod connection;
mod owner;
mod wire;

pub use connection::Connection;

use crate::visitors::judgement::Denied;
use crate::visitors::reception::Visitors;
use axum::Router;
use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
use rustix::process::{Resource, getrlimit};
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::time::{Instant, Sleep};
use wire::{Stream, Wire};

/// Connections at once, and at most a sixteenth of the open files (half of that with TLS), for each listener.
const CONNECTIONS_MAX: usize = 128;
/// If all places are taken, a connection that was idle for so long gives its place to a new one.
const IDLE_WHEN_CROWDED_MAX: Duration = Duration::from_millis(200);
/// How often a new connection looks for a place.
const LOOK_PERIOD: Duration = Duration::from_millis(10);
/// A connection is closed when for so long nothing was written to it: its client sends no whole request, or reads nothing.
/// What is written to a stranger does not count.
const QUIET_MAX: Duration = Duration::from_secs(15);
/// How often a connection's credential is checked. It must have lapsed at two checks in a row, so that a stream can first say why it ends.
const REVIEW_PERIOD: Duration = Duration::from_millis(250);
/// What a stranger may send on one connection. Far more than a request's head and what is read ahead with it.
const STRANGER_BYTES_MAX: usize = 128 << 10;

/// What a listener finds out about its clients.
pub enum Reception {
    /// Nothing: all are trusted.
    Open,
    /// Which local user each is.
    ByOwner,
    /// Their certificates, by TLS.
    Tls(Visitors),
}

/// Opens the API's socket.
///
/// # Errors
/// One line for the operator: an address that is not loopback, or a port in use.
pub async fn listen(address: SocketAddr) -> anyhow::Result<TcpListener> {
    if !address.ip().is_loopback() {
        anyhow::bail!(
            "api listen address {address} is not a loopback address: other machines use listen.https; \
             write 127.0.0.1:{}",
            address.port()
        );
    }
    TcpListener::bind(address)
        .await
        .map_err(|error| anyhow::anyhow!("can't listen on {address} for the API: {error}"))
}

/// Serves until `stop` is done; requests that have begun are finished.
///
/// # Errors
/// When the socket fails for good.
pub async fn serve(
    listener: TcpListener,
    reception: Reception,
    router: Router,
    stop: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    let bounded = BoundedListener {
        listener,
        reception,
        places: Vec::new(),
    };
    axum::serve(
        bounded,
        router.into_make_service_with_connect_info::<Connection>(),
    )
    .with_graceful_shutdown(stop)
    .await
}

impl Connected<IncomingStream<'_, BoundedListener>> for Connection {
    fn connect_info(stream: IncomingStream<'_, BoundedListener>) -> Connection {
        stream.io().connection.clone()
    }
}

/// A connection ends when its place is dropped.
struct Place {
    connection: Connection,
    held: oneshot::Sender<()>,
}

struct BoundedListener {
    listener: TcpListener,
    reception: Reception,
    places: Vec<Place>,
}

impl BoundedListener {
    /// Returns whether a place is free now.
    fn make_room(&mut self) -> bool {
        self.places.retain(|place| !place.held.is_closed());
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let share = match self.reception {
            Reception::Open | Reception::ByOwner => files / 16,
            Reception::Tls(_) => files / 32,
        };
        while self.places.len() >= (share as usize).clamp(1, CONNECTIONS_MAX) {
            let places = self.places.iter().enumerate();
            let idlest = places
                .filter_map(|(at, place)| Some((place.connection.idle_since()?, at)))
                .min();
            match idlest {
                Some((since, at)) if since.elapsed() >= IDLE_WHEN_CROWDED_MAX => {
                    self.places.swap_remove(at)
                }
                _ => return false,
            };
        }
        true
    }
}

impl Listener for BoundedListener {
    type Io = BoundedStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (BoundedStream, SocketAddr) {
        let (stream, address) = Listener::accept(&mut self.listener).await;
        // Bounded by the time that a request may take.
        while !self.make_room() {
            tokio::time::sleep(LOOK_PERIOD).await;
        }
        let mut connection = Connection::new(address.ip());
        let wire = match &self.reception {
            Reception::Open => {
                connection.set_trusted(true);
                Wire::Open(Box::new(stream))
            }
            Reception::ByOwner => {
                connection.owner = owner::of(&stream).map_err(|error| error.to_string());
                Wire::Open(Box::new(stream))
            }
            Reception::Tls(visitors) => {
                let (denials, holder, from) = (visitors.denials.clone(), None, connection.from);
                let unproven = move || {
                    let why = "the client did not prove that it has its certificate's key".into();
                    denials.note("an HTTPS connection".into(), Denied { holder, from, why });
                };
                Wire::tls(stream, visitors.tls.current(), Box::new(unproven))
            }
        };
        let (held, place) = oneshot::channel();
        self.places.push(Place {
            connection: connection.clone(),
            held,
        });
        let quiet = Box::pin(tokio::time::sleep(QUIET_MAX));
        (
            BoundedStream {
                wire,
                quiet,
                review: Box::pin(tokio::time::sleep(REVIEW_PERIOD)),
                had_lapsed: false,
                connection,
                stranger_bytes: 0,
                place,
            },
            address,
        )
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// A connection that ends when it was quiet for too long.
struct BoundedStream {
    wire: Wire,
    quiet: Pin<Box<Sleep>>,
    review: Pin<Box<Sleep>>,
    /// Whether its credential had lapsed at the last review.
    had_lapsed: bool,
    connection: Connection,
    stranger_bytes: usize,
    place: oneshot::Receiver<()>,
}

impl BoundedStream {
    /// Fails once the connection's credential has lapsed.
    fn review(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        let Some(lapse) = self.connection.lapse() else {
            self.had_lapsed = false;
            return Ok(());
        };
        while self.review.as_mut().poll(context).is_ready() {
            let has_lapsed = lapse();
            if has_lapsed && self.had_lapsed {
                self.wire.abort();
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
            self.had_lapsed = has_lapsed;
            self.review.as_mut().reset(Instant::now() + REVIEW_PERIOD);
        }
        Ok(())
    }

    /// Does `step` on the open wire. If that has to wait, it does so within the connection's bounds.
    fn poll_bounded<T>(
        &mut self,
        context: &mut Context<'_>,
        step: impl FnOnce(Pin<&mut dyn Stream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        self.review(context)?;
        if let Poll::Ready(stream) = self.wire.poll_open(context, &self.connection.certificate)?
            && let Poll::Ready(outcome) = step(stream, context)
        {
            return Poll::Ready(outcome);
        }
        if self.place.is_terminated() || Pin::new(&mut self.place).poll(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        if self.connection.is_streaming() {
            self.quiet.as_mut().reset(Instant::now() + QUIET_MAX);
        }
        match self.quiet.as_mut().poll(context) {
            Poll::Ready(()) => Poll::Ready(Err(io::ErrorKind::TimedOut.into())),
            Poll::Pending => Poll::Pending,
        }
    }
}

impl AsyncRead for BoundedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.connection.is_trusted() && self.stranger_bytes > STRANGER_BYTES_MAX {
            return Poll::Ready(Err(io::ErrorKind::QuotaExceeded.into()));
        }
        let before = buffer.filled().len();
        ready!(self.poll_bounded(context, |it, context| it.poll_read(context, buffer)))?;
        if !self.connection.is_trusted() {
            self.stranger_bytes += buffer.filled().len() - before;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for BoundedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written =
            ready!(self.poll_bounded(context, |it, context| it.poll_write(context, bytes)));
        if self.connection.is_trusted() {
            self.quiet.as_mut().reset(Instant::now() + QUIET_MAX);
            self.connection.note_write();
        }
        Poll::Ready(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_bounded(context, |it, context| it.poll_flush(context))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_bounded(context, |it, context| it.poll_shutdown(context))
    }
}
