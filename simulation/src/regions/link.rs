//! The link between the clusters: routes that fail, and requests that the peer's real serving side answers.

use super::seams::Adapter;
use super::world::{ENDS, Handle, Place, World};
use crate::group::forming::NAMES;
use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use isthmus_catalog::{Catalog, Fingerprint};
use isthmus_runtime::sleep;
use isthmusd_workers::Node;
use isthmusd_workers::far::serving;
use isthmusd_workers::seams::{Https, PeerLink, Response};
use std::sync::Arc;
use std::time::Duration;

pub const AUTHORITY: &str = "authority";
/// One way.
const DELAY: Duration = Duration::from_millis(20);
const CONNECT_WITHIN: Duration = Duration::from_secs(3);
/// A body arrives in pieces of this size, so that a fault can strike inside a frame.
const PIECE_BYTES: usize = 16 << 10;

/// The cuts, each with the true time of its end.
#[derive(Default)]
pub struct Routes(pub Vec<(Cut, u64)>);

#[derive(Clone, Copy)]
pub enum Cut {
    All,
    /// A cluster, and one of its sites.
    Site(usize, usize),
    /// The connections that this cluster opens.
    Outgoing(usize),
}

/// The two processes of a connection.
#[derive(Clone, Copy)]
struct Connection {
    from: Place,
    to: Place,
    /// The server's token.
    server: u64,
}

pub fn address((end, node): Place) -> String {
    format!("https://{}-{}:9443", ENDS[end], NAMES[node])
}

/// Stands for the hash of a token.
pub fn fingerprint(token: &str) -> Fingerprint {
    let mut bytes = [0; 32];
    bytes[..token.len()].copy_from_slice(token.as_bytes());
    Fingerprint(bytes)
}

impl World {
    pub fn has_route(&self, from: Place, to: Place) -> bool {
        let mut cuts = self.routes.0.iter().filter(|it| it.1 > self.now);
        !cuts.any(|(cut, _)| match *cut {
            Cut::All => true,
            Cut::Site(end, site) => [from, to].iter().any(|it| (it.0, it.1 % 3) == (end, site)),
            Cut::Outgoing(end) => from.0 == end,
        })
    }
}

impl PeerLink for Adapter {
    fn own_authority(&self, _: &Catalog) -> String {
        AUTHORITY.to_owned()
    }

    fn client(&self, _: &str) -> Result<Box<dyn Https>, String> {
        Ok(Box::new(self.clone()))
    }
}

#[async_trait]
impl Https for Adapter {
    async fn post(
        &self,
        url: &str,
        path: &str,
        token: &str,
        body: Bytes,
    ) -> Result<Response, String> {
        let (from, url, request) = (
            self.place,
            url.to_owned(),
            (path.to_owned(), fingerprint(token), body),
        );
        let rate = self.world.with(|it| it.plan.setup.bytes_per_second).await;
        sleep(DELAY + Duration::from_secs_f64(request.2.len() as f64 / rate as f64)).await;
        let sent = self.world.with(move |world| {
            let (&to, server) = world.processes.iter().find(|it| address(*it.0) == url)?;
            let connection = Connection {
                from,
                to,
                server: server.token,
            };
            let serve = move |node, adapter| serve(node, adapter, request);
            (world.has_route(from, to)).then(|| (connection, world.run_at(to, serve)))
        });
        let Some((connection, response)) = sent.await else {
            sleep(CONNECT_WITHIN).await;
            return Err("connection timed out".to_owned());
        };
        let Response { status, body } = response.await.map_err(|_| reset())?;
        sleep(DELAY).await;
        connection.carry(&self.world, 0).await?;
        let state = (self.world.clone(), body, Bytes::new());
        let body = stream::try_unfold(state, move |(world, mut body, mut rest)| async move {
            if rest.is_empty() {
                let Some(next) = body.next().await else {
                    return connection.carry(&world, 0).await.map(|()| None);
                };
                rest = next?;
            }
            let piece = rest.split_to(rest.len().min(PIECE_BYTES));
            connection.carry(&world, piece.len()).await?;
            Ok(Some((piece, (world, body, rest))))
        });
        Ok(Response {
            status,
            body: body.boxed(),
        })
    }
}

impl Connection {
    /// Waits for a route, and then for as long as the bytes take. Fails once the server has died.
    async fn carry(self, world: &Handle, bytes: usize) -> Result<(), String> {
        loop {
            let state = world.with(move |world| {
                (
                    world.has_route(self.from, self.to),
                    world.is_alive(self.to, self.server),
                    world.plan.setup.bytes_per_second,
                )
            });
            match state.await {
                (false, ..) => sleep(DELAY * 10).await,
                (true, false, _) => return Err(reset()),
                (true, true, rate) => {
                    sleep(Duration::from_secs_f64(bytes as f64 / rate as f64)).await;
                    return Ok(());
                }
            }
        }
    }
}

async fn serve(
    node: Arc<Node>,
    adapter: Adapter,
    (path, token, body): (String, Fingerprint, Bytes),
) -> Response {
    serving::respond(&node, token, (&path, &body), Some(&adapter)).await
}

fn reset() -> String {
    "connection reset".to_owned()
}
