//! Start-up: the definitions, the default policies, and then all controllers until a signal comes.

use crate::options::Options;
use crate::site::Site;
use crate::storage::Storage;
use crate::workers::{RETRY_AFTER, Task, repeat, retry};
use crate::{actions, domains, migrations, pairs, schedules};
use anyhow::Context;
use isthmus_applications::{points, webhooks};
use isthmus_resources::kind::Kind;
use isthmus_resources::policy::{DEFAULT_FOR_MIGRATIONS, Policy};
use isthmus_resources::{Cluster, Error, SchedulePolicy, kind};
use kube::ResourceExt;
use kube::api::PostParams;
use serde_json::json;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Mutex, watch};

/// Runs until SIGTERM or SIGINT.
pub fn run(options: Options) -> anyhow::Result<()> {
    // A task that died alone would leave its object unattended. A new process goes on where this one was.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::abort();
    }));
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    let outcome = runtime.block_on(serve(options));
    runtime.shutdown_background();
    outcome
}

async fn serve(options: Options) -> anyhow::Result<()> {
    let site = Arc::new(Site {
        cluster: Cluster::open(options.kubeconfig.as_deref(), options.context.as_deref()).await?,
        storage: Storage::new(&options.api).map_err(anyhow::Error::msg)?,
        local_domain: Mutex::new(options.domain.clone()),
        options,
        place: watch::Sender::new(None),
        handover: Mutex::new(()),
        locations: Mutex::default(),
    });
    let _health = match site.options.health_listen {
        Some(address) => {
            let listener = TcpListener::bind(address).await;
            let listener = listener
                .with_context(|| format!("can't listen on {address}; change --health-listen"))?;
            let routes = axum::Router::new()
                .route("/healthz", axum::routing::get(async || "ok\n"))
                .merge(crate::metrics::routes(Arc::clone(&site)));
            Some(Task::spawn(async {
                drop(axum::serve(listener, routes).await)
            }))
        }
        None => None,
    };
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        outcome = control(site) => Ok(outcome?),
        _ = terminate.recv() => Ok(()),
        _ = tokio::signal::ctrl_c() => Ok(()),
    }
}

/// Ends only if the operator is set up wrongly.
async fn control(site: Arc<Site>) -> Result<(), Error> {
    let cluster = &site.cluster;
    retry(cluster.server(), RETRY_AFTER, || prepare(cluster)).await;
    domains::begin(&site).await?;
    tracing::info!(
        kubernetes = cluster.server(),
        domain = site.place().map(|place| place.domain),
        time_zone = jiff::tz::TimeZone::system().iana_name(),
        "the operator is running"
    );
    // A started application's webhooks become strict again once their server is up, however long that takes.
    let restore_webhooks = || async { webhooks::restore(cluster).await.map(drop) };
    let sweep_points = || points::sweep(cluster, &site.options.admin_namespace);
    tokio::join!(
        repeat("far points", site.options.check_interval * 6, sweep_points),
        domains::keep(&site),
        repeat("webhooks", site.options.check_interval, restore_webhooks),
        crate::backups::controllers::keep(
            &site,
            site.control(crate::restores::worker::Worker::new)
        ),
        crate::volsync::controllers::keep(Arc::clone(&site)),
        site.control(domains::Updater::new),
        site.control(pairs::Worker::new),
        site.control(migrations::Worker::new),
        site.control(schedules::Worker::new),
        site.control(actions::Worker::own),
    );
    Ok(())
}

/// Creates the definitions and default policies that are missing.
async fn prepare(cluster: &Cluster) -> Result<(), Error> {
    let group = format!("{}/{}", kind::GROUP, kind::VERSION);
    let served = match cluster
        .client()
        .list_api_group_resources(&group)
        .await
        .map_err(Error::from)
    {
        Err(error) if error.code() == Some(404) => Vec::new(),
        answer => answer?.resources,
    };
    let mut missing = isthmus_resources::definitions();
    missing.retain(|wanted| !served.iter().any(|it| it.name == wanted.spec.names.plural));
    let (optional, mut is_waiting) = (isthmus_resources::backup_definitions(), false);
    for definition in &missing {
        match cluster
            .all()
            .create(&PostParams::default(), definition)
            .await
            .map_err(Error::from)
        {
            // An upgraded operator may have older rights. The backup controllers report that.
            Err(error) if !error.is_passing() && optional.contains(definition) => {}
            Err(error) if error.code() != Some(409) => {
                return Err(Error::Refused(format!(
                    "the definition {} is missing ({error}); run `isthmus-operator crds | kubectl apply -f -`",
                    definition.name_any()
                )));
            }
            _ => is_waiting = true,
        }
    }
    if is_waiting {
        return Err(Error::Passing(
            "the new definitions are not served yet".to_owned(),
        ));
    }
    let midnight = "12:00am";
    for (name, policy) in [
        (
            DEFAULT_FOR_MIGRATIONS,
            json!({"interval": {"intervalMinutes": 30}}),
        ),
        (
            "default-interval-policy",
            json!({"interval": {"intervalMinutes": 15, "retain": 10}}),
        ),
        (
            "default-daily-policy",
            json!({"daily": {"time": midnight, "retain": 7}}),
        ),
        (
            "default-weekly-policy",
            json!({"weekly": {"day": "Sunday", "time": midnight, "retain": 4}}),
        ),
        (
            "default-monthly-policy",
            json!({"monthly": {"date": 15, "time": midnight, "retain": 12}}),
        ),
    ] {
        let mut wanted = SchedulePolicy::named(name);
        wanted.policy = serde_json::from_value::<Policy>(policy).expect("this is a policy");
        match cluster
            .all()
            .create(&PostParams::default(), &wanted)
            .await
            .map_err(Error::from)
        {
            Err(error) if error.code() != Some(409) => return Err(error),
            _ => {}
        }
    }
    Ok(())
}
