//! Starts each controller once its definitions are installed.

use super::object::Replication;
use super::step::Shared;
use super::{images, sweeper, worker};
use crate::controller;
use crate::site::Site;
use kube::Resource;
use std::sync::Arc;
use tokio::sync::Mutex;

/// Never returns.
pub async fn keep(site: Arc<Site>) {
    let shared = Arc::new(Shared {
        site,
        opened: Mutex::default(),
        images: Mutex::default(),
    });
    let sweep = async {
        let version = format!("{}/v1", images::GROUP);
        until_served(&shared.site, &version, "volumesnapshotcontents").await;
        sweeper::keep(&shared).await;
    };
    tokio::join!(
        keep_kind::<true>(&shared),
        keep_kind::<false>(&shared),
        sweep
    );
}

async fn keep_kind<const IS_SOURCE: bool>(shared: &Arc<Shared>) {
    let version = Replication::<IS_SOURCE>::api_version(&());
    until_served(
        &shared.site,
        &version,
        &Replication::<IS_SOURCE>::plural(&()),
    )
    .await;
    let own = Arc::clone(shared);
    let new = move |_: &_| worker::Worker::<IS_SOURCE>::new(Arc::clone(&own));
    controller::run(&shared.site.cluster, None, new).await;
}

/// Most clusters never get these kinds, so this logs nothing. The other controllers report an API server that does not answer.
async fn until_served(site: &Site, version: &str, plural: &str) {
    loop {
        let served = site
            .cluster
            .client()
            .list_api_group_resources(version)
            .await;
        if served.is_ok_and(|it| it.resources.iter().any(|it| it.name == plural)) {
            return;
        }
        tokio::time::sleep(site.options.check_interval).await;
    }
}
