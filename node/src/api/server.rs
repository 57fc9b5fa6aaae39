//! The API's socket: loopback only, a bounded number of connections, none of which can be held for nothing.

use axum::Router;
use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit};
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::time::{Instant, Sleep};

/// Connections at once, and at most a sixteenth of the open files: the API and the metrics have a listener each.
const CONNECTIONS_MAX: usize = 128;
/// If all places are taken, a connection that was idle for so long gives its place to a new one.
const IDLE_WHEN_CROWDED_MAX: Duration = Duration::from_millis(200);
/// How often a new connection looks for a place.
const LOOK_PERIOD: Duration = Duration::from_millis(10);
/// A connection is closed when for so long nothing was written to it: its client sends no whole request, or reads nothing.
const QUIET_MAX: Duration = Duration::from_secs(15);

/// Opens the API's socket.
///
/// # Errors
/// One line for the operator: an address that is not loopback, or a port in use.
pub async fn listen(address: SocketAddr) -> anyhow::Result<TcpListener> {
    if !address.ip().is_loopback() {
        anyhow::bail!(
            "api listen address {address} is not a loopback address: the API has no TLS yet, so it listens on loopback only; \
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
    router: Router,
    stop: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    let bounded = BoundedListener {
        listener,
        places: Vec::new(),
    };
    axum::serve(
        bounded,
        router.into_make_service_with_connect_info::<Activity>(),
    )
    .with_graceful_shutdown(stop)
    .await
}

/// Since when a connection is idle; nothing while a request of it is worked on.
#[derive(Clone)]
pub struct Activity(Arc<Mutex<Option<Instant>>>);

/// Keeps a connection its place.
pub struct Busy(Activity);

impl Activity {
    /// A whole request has come.
    pub fn begin(&self) -> Busy {
        *self.0.lock() = None;
        Busy(self.clone())
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        *self.0.0.lock() = Some(Instant::now());
    }
}

impl Connected<IncomingStream<'_, BoundedListener>> for Activity {
    fn connect_info(stream: IncomingStream<'_, BoundedListener>) -> Activity {
        stream.io().activity.clone()
    }
}

/// A connection ends when its place is dropped.
struct Place {
    activity: Activity,
    held: oneshot::Sender<()>,
}

struct BoundedListener {
    listener: TcpListener,
    places: Vec<Place>,
}

impl BoundedListener {
    /// Returns whether a place is free now.
    fn make_room(&mut self) -> bool {
        self.places.retain(|place| !place.held.is_closed());
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        while self.places.len() >= ((files / 16) as usize).clamp(1, CONNECTIONS_MAX) {
            let places = self.places.iter().enumerate();
            let idlest = places
                .filter_map(|(at, place)| Some(((*place.activity.0.lock())?, at)))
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
        let activity = Activity(Arc::new(Mutex::new(Some(Instant::now()))));
        let (held, place) = oneshot::channel();
        self.places.push(Place {
            activity: activity.clone(),
            held,
        });
        let quiet = Box::pin(tokio::time::sleep(QUIET_MAX));
        (
            BoundedStream {
                stream,
                quiet,
                activity,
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
    stream: TcpStream,
    quiet: Pin<Box<Sleep>>,
    activity: Activity,
    place: oneshot::Receiver<()>,
}

impl BoundedStream {
    fn poll_quiet<T>(&mut self, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        if self.place.is_terminated() || Pin::new(&mut self.place).poll(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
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
        match Pin::new(&mut self.stream).poll_read(context, buffer) {
            Poll::Pending => self.poll_quiet(context),
            ready => ready,
        }
    }
}

impl AsyncWrite for BoundedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match Pin::new(&mut self.stream).poll_write(context, bytes) {
            Poll::Pending => self.poll_quiet(context),
            ready => {
                self.quiet.as_mut().reset(Instant::now() + QUIET_MAX);
                if let Some(since) = &mut *self.activity.0.lock() {
                    *since = Instant::now();
                }
                ready
            }
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
