//! The data path of a diskless node: an NBD server that forwards.

use super::exports::ForwardedExports;
use crate::detour;
use crate::pages::Span;
use crate::process::{Process, Starting};
use crate::serve::CLIENTS_MAX;
use crate::serve::{BoxFuture, DataPath, DataPathState, Front};
use anyhow::Context;
use bytes::Bytes;
use isthmus_config::Config;
use isthmus_engine::NodeId;
use isthmus_kvdb::Detour;
use isthmus_nbd::{Address, Limits, Server};
use parking_lot::Mutex;
use std::sync::Arc;

/// The data path of a node that holds no replicas and forwards its clients.
pub struct Diskless {
    server: Mutex<Option<Server>>,
    exports: Arc<ForwardedExports>,
    front: Front,
}

impl Diskless {
    /// Starts to offer the cluster's volumes over NBD. Clients and tunnels live on `data`.
    ///
    /// # Errors
    /// One line for the operator.
    #[inline(never)]
    pub fn start<'a>(config: &'a Config, process: Process<'a>) -> Starting<'a, Diskless> {
        Box::pin(Diskless::starting(config, process))
    }

    async fn starting(config: &Config, process: Process<'_>) -> anyhow::Result<Diskless> {
        let Process {
            life,
            kvdb,
            outlet,
            room,
            data,
            ..
        } = process;
        let peers = config
            .members
            .iter()
            .map(|member| NodeId(member.id))
            .filter(|peer| *peer != life.node);
        let bypass = Arc::new(outlet.clone());
        let around = Detour::new(kvdb.clone(), bypass, peers.collect());
        let exports = Arc::new(ForwardedExports::new(
            life.node,
            outlet.clone(),
            around.clone(),
        ));
        let hearing = Arc::clone(&exports);
        detour::follow(kvdb, around, life, move |catalog| {
            hearing.hear(catalog);
        });
        let limits = Limits {
            connections: CLIENTS_MAX,
            ..Limits::default()
        };
        let address = config
            .listen
            .nbd
            .context("listen.nbd: required: set the address that NBD clients connect to")?;
        let served = Arc::clone(&exports);
        let server = data
            .spawn(async move {
                Server::start_within(&[Address::Tcp(address)], served, limits, room).await
            })
            .await?;
        let server = server.with_context(|| {
            format!("can't listen for NBD clients on {address}: is another program using the port?")
        })?;
        Ok(Diskless {
            front: Front {
                entrance: server.entrance(),
                catalogs: exports.catalogs(),
            },
            server: Mutex::new(Some(server)),
            exports,
        })
    }
}

impl DataPath for Diskless {
    // Tunnels end with their session by themselves: nothing is to be done about sessions.

    fn client(&self, number: u64) -> BoxFuture<'_, Bytes> {
        Box::pin(self.exports.clients().tell(number))
    }

    fn front(&self) -> Option<Front> {
        Some(self.front.clone())
    }

    fn state(&self, _span: Span) -> BoxFuture<'_, DataPathState> {
        let acted_on_revision = self.exports.acted_on_revision();
        Box::pin(async move {
            DataPathState {
                acted_on_revision,
                ..DataPathState::default()
            }
        })
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        let server = self.server.lock().take();
        Box::pin(async move {
            if let Some(server) = server {
                server.stop().await;
            }
        })
    }
}
