//! The API's two listeners: plain HTTP on loopback, and HTTPS. They share neither connections nor memory, so that a crowd at one leaves the
//! other free.

use crate::visitors::reached_at;
use anyhow::Context;
use isthmus_config::Config;
use isthmusd_admin::access::ClusterAccess;
use isthmusd_admin::guard::local_users::LocalUsers;
use isthmusd_admin::guard::{Audience, Entrance};
use isthmusd_admin::routes::router;
use isthmusd_admin::server::{self, Reception};
use isthmusd_admin::visitors::reception::Visitors;
use isthmusd_data_path::random;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::oneshot;

/// Sockets that are open and not served yet.
pub struct Listeners {
    loopback: TcpListener,
    https: Option<TcpListener>,
}

impl Listeners {
    /// Opens them.
    ///
    /// # Errors
    /// One line for the operator.
    pub async fn open(config: &Config) -> anyhow::Result<Listeners> {
        let loopback = server::listen(config.listen.api).await?;
        let mut https = None;
        if let Some(address) = config.listen.https {
            let bound = TcpListener::bind(address).await;
            https = Some(bound.with_context(|| format!("can't listen on {address} for HTTPS"))?);
        }
        Ok(Listeners { loopback, https })
    }

    /// Serves until it is dropped; requests that have begun are finished.
    ///
    /// # Errors
    /// A socket has failed for good.
    pub async fn serve(
        self,
        config: Config,
        cluster: Arc<dyn ClusterAccess>,
        visitors: Visitors,
    ) -> anyhow::Result<()> {
        let serve = |listener, reception, audience| {
            let entrance = Entrance {
                audience,
                denials: visitors.denials.clone(),
                authority: config.tls.authority.clone(),
            };
            let cluster = Arc::clone(&cluster);
            async move {
                let router = router(cluster, random::number()?, entrance);
                let (_serving, over) = oneshot::channel::<()>();
                let stop = async move { over.await.unwrap_or_default() };
                anyhow::Ok(server::serve(listener, reception, router, stop).await?)
            }
        };
        let loopback = match &config.api.local_users {
            None => serve(self.loopback, Reception::Open, Audience::Machine),
            Some(listed) => serve(
                self.loopback,
                Reception::ByOwner,
                Audience::Users(LocalUsers::new(listed)),
            ),
        };
        let Some(https) = self.https else {
            return loopback.await;
        };
        let https = serve(https, Reception::Tls(visitors.clone()), Audience::Holders);
        tokio::select! {
            ended = loopback => ended,
            ended = https => ended,
        }
    }
}

/// Where others reach this node's HTTPS listener.
pub fn https_url(config: &Config) -> Option<String> {
    let address = reached_at(config, config.listen.https?);
    Some(format!("https://{address}"))
}

/// The same by the names in `[tls] names`.
pub fn https_aliases(config: &Config) -> Vec<String> {
    let url = |host: String| {
        let port = config.listen.https?.port();
        Some(match host.contains(':') {
            true => format!("https://[{host}]:{port}"),
            false => format!("https://{host}:{port}"),
        })
    };
    config.named_hosts().into_iter().filter_map(url).collect()
}
