//! One node, from its configuration to its end.
//!
//! Order of starting: what is needed is there ([`prerequisites`]), lock, store (this start is counted before anything else), the API's socket (a port in use is found before
//! anything is made), kvdb, data path, transport, membership, API. Order of stopping: the reverse.

use crate::admission::{self, Refused};
use crate::certificates::keeper::Keeper;
use crate::certificates::removed::Removals;
use crate::certificates::upkeep;
use crate::cluster::Cluster;
use crate::counters;
use crate::diagnostics::Collector;
use crate::founding::meeting::Founding;
use crate::founding::plan::Plan;
use crate::founding::record::Record;
use crate::generation::{self, Generation};
use crate::history::mirror;
use crate::job_progress::JobProgress;
use crate::limits::needs::Needs;
use crate::limits::{open_files, threads};
use crate::links::{Actions, Limits, Links};
use crate::listeners::{Listeners, https_aliases, https_url};
use crate::membership::terms;
use crate::memory;
use crate::metrics::{Metrics, listener};
use crate::neighbours::Neighbours;
use crate::own_state::OwnState;
use crate::parts::{self, Parts, revival};
use crate::pod::PodFlags;
use crate::rollback::{Lookout, Sequel};
use crate::sampling;
use crate::store::open_disk;
use crate::store::space::{self, StoreSpace};
use crate::store::{self, Store};
use crate::switchboard::Switchboard;
use crate::updates_waiting::UpdatesWaiting;
use crate::visitors;
use crate::{boot, control, membership, prerequisites};
use anyhow::Context;
use isthmus_api::LinkAction;
use isthmus_catalog::{Level, starts_counted};
use isthmus_config::{Config, FailoverPolicy, LatencyAction, NodeRole};
use isthmus_control::moves::RELOCATION_TIME_MAX;
use isthmus_control::{Policy, Settings};
use isthmus_disk::DirectoryLock;
use isthmus_engine::NodeId;
use isthmus_kvdb::{Kvdb, KvdbConfig};
use isthmus_transport::Transport;
use isthmusd_admin::access::Change;
use isthmusd_admin::access::{ClusterAccess, Telemetry};
use isthmusd_admin::server::{self, Reception};
use isthmusd_data_path::alarm::{Alarm, Alarms};
use isthmusd_data_path::data_thread::DataThread;
use isthmusd_data_path::forwarding::Diskless;
use isthmusd_data_path::peers::{KvdbPeers, Outlet};
use isthmusd_data_path::process::Process;
use isthmusd_data_path::random;
use isthmusd_data_path::replicas::{OpenDirectory, Replicas};
use isthmusd_data_path::serve::{DataPath, NoReplicas};
use metrics_exporter_prometheus::PrometheusHandle;
use rustix::process::Signal;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

/// Runs a node until it is told to stop by SIGTERM or SIGINT. `form_without` names nodes without which a new cluster is formed.
///
/// # Errors
/// One line for the operator.
pub fn run(config: Config, form_without: &[String], pod: &PodFlags) -> anyhow::Result<()> {
    let mut plan = Plan::new(&config, form_without)?;
    if crate::founding::permission::is_held(&config) {
        plan.allow_alone();
    }
    let missing = prerequisites::missing(&config);
    anyhow::ensure!(missing.is_empty(), "{}", missing.join("; "));
    parts::end_at_a_panic();
    open_files::raise();
    memory::spare_address_space();
    Needs::of(&config).check_start()?;
    memory::keep_freed_buffers(threads::needed());
    run_alone(&config, plan, pod).map_err(|error| with_shortages(&config, error))
}

fn run_alone(config: &Config, plan: Plan, pod: &PodFlags) -> anyhow::Result<()> {
    // From here on: whoever uses the directory is alone with it.
    let _lock =
        DirectoryLock::acquire(&config.data_dir).map_err(|error| anyhow::anyhow!("{error}"))?;
    let store = store::start(&config.data_dir, config.cluster.id.0, config.node_id())?;
    let runtime = threads::runtime(Builder::new_multi_thread().worker_threads(threads::workers()))?;
    match runtime.block_on(live(config, store, plan, pod))? {
        End::Stopped => Ok(()),
        End::Revives => {
            drop(runtime);
            tracing::info!(
                node = config.node,
                "node restarting: its disk accepts writes again"
            );
            Err(generation::start_anew())
        }
        End::WentBack(mut store, sequel) => {
            drop(runtime);
            if let Sequel::Renewed(renewal) = sequel {
                store.renew(&config.data_dir, renewal)?;
            }
            Err(generation::start_anew())
        }
        End::Changes(mut store, change) => {
            drop(runtime);
            generation::apply(&config.data_dir, &mut store, change)?;
            tracing::info!(node = config.node, generation = %store.lineage, "node restarting in another generation");
            Err(generation::start_anew())
        }
    }
}

/// Why a node has ended in order.
enum End {
    /// It was told to stop.
    Stopped,
    /// A journal has failed, and can be opened again.
    Revives,
    /// It goes on in another generation.
    Changes(Store, Change),
    /// Its store, or most others, went back in time.
    WentBack(Store, Sequel),
}

/// Adds the limits at which the node is to why it can't go on: "no space" may mean inodes.
fn with_shortages(config: &Config, error: anyhow::Error) -> anyhow::Error {
    let shortages = Needs::of(config).shortages(space::ask(&config.data_dir).ok());
    shortages.iter().fold(error, |error, it| {
        anyhow::anyhow!("{error:#}; {}: {}", it.reason, it.next)
    })
}

async fn live(
    config: &Config,
    mut store: Store,
    plan: Plan,
    pod: &PodFlags,
) -> anyhow::Result<End> {
    let (mut terminate, mut interrupt) = (
        signal(SignalKind::terminate())?,
        signal(SignalKind::interrupt())?,
    );
    // A file at the size limit then fails to grow, instead of ending the process.
    let mut too_large = signal(SignalKind::from_raw(Signal::XFSZ.as_raw()))?;
    let api = Listeners::open(config).await?;
    // Before the replicas are opened: what is found there counts.
    let noted = counters::start(&config.node)?;
    let one_thread = &mut tokio::runtime::Builder::new_current_thread();
    let data = DataThread::start(crate::limits::threads::runtime(one_thread)?)?;
    let outlet = Outlet::default();
    let directory = OpenDirectory::open(config)?;
    let kvdb = start_kvdb(config, &mut store, &outlet).await?;
    let is_member = kvdb.is_initialized().await?;
    let record = Record::open(&config.data_dir, &store, is_member)?;
    let founding = Founding::new(plan, record, store.lineage.clone(), &kvdb, &outlet);
    let founding = Arc::new(founding);
    let visitors = visitors::start(config, &kvdb)?;
    let alarms = Alarms::default();
    let holds_replicas = config.role_of(config.this_member()) == NodeRole::Data;
    let lookout = Lookout::new(&config.data_dir, &store, &kvdb, &alarms, holds_replicas);
    let boot = boot::boot_id()?;
    let process = Process {
        life: store.life(),
        boot,
        kvdb: &kvdb,
        outlet: &outlet,
        alarms: &alarms,
        room: crate::limits::clients::room(config),
        memory_bytes: crate::memory::total_bytes(),
        data: data.handle(),
    };
    let data_path = start_data_path(config, directory, process).await?;
    let machine = (
        data_path.cache_id().unwrap_or(boot),
        boot::lock_id(&config.data_dir, boot)?,
    );
    let (waiting, job_progress) = (UpdatesWaiting::default(), JobProgress::default());
    let generation = Generation::new(store.lineage.clone());
    let neighbours = Neighbours::new(config, &kvdb);
    let probe = store::probe::DiskProbe::start(&config.data_dir);
    let own = Arc::new(OwnState {
        outlet: outlet.clone(),
        neighbours: neighbours.clone(),
        name: config.node.clone(),
        https_url: https_url(config),
        https_aliases: https_aliases(config),
        history: Arc::default(),
        nbds_address: (config.listen.nbds).map(|it| visitors::reached_at(config, it).to_string()),
        failover: isthmus_api::FailoverPolicy {
            automatic: config.failover.policy == FailoverPolicy::Automatic,
            after_ms: config.failover.after_ms,
            auto_activate: config.failover.auto_activate,
        },
        tls: config.tls.clone(),
        store: store.clone(),
        generation: generation.clone(),
        founding: Arc::clone(&founding),
        since: Instant::now(),
        kvdb: kvdb.clone(),
        data_path: Arc::clone(&data_path),
        waiting: waiting.clone(),
        job_progress: job_progress.clone(),
        workers: crate::workers::connect(config, store.node, &kvdb, &outlet, &data_path, &probe),
        probe,
        space: StoreSpace::follow(&config.data_dir),
        encrypted: store::encryption::of_directory(&config.data_dir),
        links: Links::new(
            &config.node,
            &kvdb,
            &outlet,
            limits(config),
            actions(config),
            Arc::clone(&data_path),
        ),
        needs: Needs::of(config),
        data_dir: config.data_dir.clone(),
        keeper: Keeper::new(config, &kvdb, &outlet, &visitors.tls)?,
        removals: Removals::new(config, &kvdb),
        terms: terms(config),
        alarms: alarms.clone(),
    });
    own.links.probe_these(&neighbours.now());
    let diagnostics = Arc::new(Collector::new(Arc::clone(&own), config));
    let (refused, me) = (Refused::default(), (store.node, store.incarnation));
    let switchboard = Switchboard {
        kvdb: kvdb.clone(),
        data_path: Arc::clone(&data_path),
        own: Arc::clone(&own),
        diagnostics: Arc::clone(&diagnostics),
        refused: refused.clone(),
        runtime: tokio::runtime::Handle::current(),
    };
    let transport = start_transport(config, switchboard, is_member, &data)?;
    outlet.open(Arc::clone(&transport));
    own.keeper.begin()?;
    founding.follow();
    neighbours.follow(Arc::clone(&transport), own.links.clone());
    let mut parts = Parts::default();
    let noting = Arc::clone(&own);
    parts.run("the file size monitor", async move {
        while too_large.recv().await.is_some() {
            noting.needs.note_file_size_met();
        }
    });
    parts.run(
        "the record of latencies",
        sampling::record(Arc::clone(&own)),
    );
    if config.role_of(config.this_member()) != isthmus_config::NodeRole::Diskless {
        let recording = sampling::record_events(Arc::clone(&own));
        parts.run("the record of events", recording);
        let saving = mirror::run(Arc::clone(&own.history), config.data_dir.clone());
        parts.run("the history's files", saving);
    }
    parts.run("certificate renewal", upkeep::run(Arc::clone(&own.keeper)));
    let refusing = Arc::clone(&own.removals).follow(Arc::clone(&transport));
    parts.run("the check for removed nodes", refusing);
    let watched = Arc::clone(&transport);
    parts.run(
        "the socket for peers",
        async move { watched.failed().await },
    );
    let keeper = Arc::clone(&own.keeper);
    let seconds_now = Box::new(move || keeper.judged_seconds());
    if let Some(serving) =
        visitors::nbd::listen(config, data_path.front(), &visitors, &outlet, seconds_now)?
    {
        parts.run("the listener for NBD over TLS", serving);
    }
    let metrics = start_metrics(config, &own, noted, &mut parts).await?;
    tracing::info!(node = config.node, incarnation = %store.incarnation, starts = starts_counted(store.starts), "node is up");

    let cluster: Arc<dyn ClusterAccess> =
        Arc::new(Cluster::new(Arc::clone(&own), metrics, diagnostics, config));
    parts.run(
        "the workers of backups and far copies",
        isthmusd_workers::supervisor::run(
            Arc::clone(&own.workers),
            Arc::new(Telemetry(Arc::clone(&cluster))),
        ),
    );
    let api = api.serve(config.clone(), Arc::clone(&cluster), visitors.clone());
    parts.run("the API", api);
    parts.run(
        "the clock check",
        crate::clock_check::run(Arc::clone(&cluster)),
    );
    let mut joining = tokio::spawn(membership::join(
        kvdb.clone(),
        founding,
        config.clone(),
        (store.clone(), machine),
        own.links.clone(),
        is_member,
        lookout.objection(),
    ));
    parts.run(
        "the controller loop",
        control::run(
            cluster,
            kvdb.clone(),
            control_settings(config),
            random::number()?,
            waiting,
            job_progress,
        ),
    );

    let ended = tokio::select! {
        () = pod.terminated(&mut terminate) => Ok(End::Stopped),
        removed = pod.removed(&own.removals) => Err(removed),
        _ = interrupt.recv() => Ok(End::Stopped),
        change = generation.changed() => Ok(End::Changes(store, change)),
        sequel = lookout.watch() => sequel.map(|sequel| End::WentBack(store, sequel)),
        refused = async {
            match (&mut joining).await {
                Ok(Ok(finding)) => {
                    if let Some(finding) = finding {
                        alarms.raise(Alarm::WentBack(finding));
                    }
                    std::future::pending().await
                }
                Ok(Err(refused)) => refused,
                Err(error) => anyhow::anyhow!("joining the cluster ended: {error}"),
            }
        } => Err(refused),
        reason = async {
            let reason = refused.wait().await;
            // Once kvdb has accepted this node, a refusal can only come from a peer with an old catalog.
            if kvdb.catalog().nodes.get(&me.0).is_some_and(|it| it.incarnation == Some(me.1)) {
                std::future::pending::<()>().await;
            }
            reason
        } => Err(membership::refused(config, &reason)),
        ended = parts.ended() => Err(ended),
        () = revival::due(Arc::clone(&own)) => Ok(End::Revives),
    };
    tracing::info!(node = config.node, "node stops");
    joining.abort();
    drop((parts, visitors));
    data_path.stop().await;
    let stopped = Arc::clone(&transport);
    tokio::task::spawn_blocking(move || stopped.stop()).await?;
    kvdb.stop().await;
    data.stop();
    ended
}

/// What this node decides by while it leads.
fn control_settings(config: &Config) -> Settings {
    Settings {
        lease: config.timing.lease(),
        policy: Policy {
            automatic: config.failover.policy == FailoverPolicy::Automatic,
            after: Duration::from_millis(config.failover.after_ms),
            auto_activate: config.failover.auto_activate,
        },
        move_time_max: RELOCATION_TIME_MAX,
    }
}

/// When a link is too slow.
fn limits(config: &Config) -> Limits {
    Limits {
        round_trip_max: Duration::from_millis(config.link.max_rtt_ms),
        window: Duration::from_secs(config.link.window_seconds),
    }
}

/// What is done about links that are too slow.
fn actions(config: &Config) -> Actions {
    Actions {
        action: match config.link.action {
            LatencyAction::Report => LinkAction::Report,
            LatencyAction::RefuseNew => LinkAction::RefuseNew,
            LatencyAction::Degrade => LinkAction::Degrade,
        },
        hold_down: Duration::from_secs(config.link.hold_down_seconds),
    }
}

/// Counts elections from now on, and answers Prometheus where the configuration says so.
async fn start_metrics(
    config: &Config,
    own: &Arc<OwnState>,
    noted: PrometheusHandle,
    parts: &mut Parts,
) -> anyhow::Result<Arc<Metrics>> {
    parts.run(
        "the election counter",
        counters::count_elections(own.kvdb.clone()),
    );
    let volumes = config.metrics.volumes as usize;
    let metrics = Arc::new(Metrics::new(Arc::clone(own), noted, volumes));
    if let Some(address) = config.metrics.listen {
        let listener = listener::listen(address).await?;
        let router = listener::router(Arc::clone(&metrics));
        parts.run(
            "the metrics listener",
            server::serve(listener, Reception::Open, router, std::future::pending()),
        );
    }
    Ok(metrics)
}

fn others(config: &Config) -> impl Iterator<Item = (NodeId, String)> {
    let others = config
        .members
        .iter()
        .filter(|member| member.name != config.node);
    others.map(|member| (NodeId(member.id), member.peer_address.to_string()))
}

/// Starts kvdb on its generation's folder in the data directory, which is made first where there is none.
async fn start_kvdb(config: &Config, store: &mut Store, outlet: &Outlet) -> anyhow::Result<Kvdb> {
    let nodes = config
        .members
        .iter()
        .map(|member| NodeId(member.id))
        .collect();
    let mut settings = KvdbConfig::new(store.node, store.seat(), random::number()?, nodes);
    settings.forms_at = Level::NEWEST;
    settings.lineage = store.lineage.clone();
    settings.folder = store.kvdb_folder();
    (settings.heartbeat, settings.election_timeout) = config.kvdb_pace();
    if !store.formatted {
        format(&config.data_dir, &settings.folder).context("can't create kvdb's store")?;
        store.set_formatted(&config.data_dir)?;
    }
    // kvdb polls its disk from its own thread; nobody has to be woken.
    let disk = open_disk(&config.data_dir)?;
    let started = Kvdb::start(settings, disk, Arc::new(KvdbPeers(outlet.clone()))).await;
    started.map_err(|error| anyhow::anyhow!("{error}. {}", crate::kvdb_recovery::ADVICE))
}

fn format(data_dir: &Path, folder: &str) -> anyhow::Result<()> {
    // A crash may have left a part of it: nobody has ever relied on that.
    match std::fs::remove_dir_all(data_dir.join(folder)) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error.into()),
        Ok(()) | Err(_) => {}
    }
    isthmus_kvdb::format(&mut open_disk(data_dir)?, folder, random::number()?)?;
    Ok(())
}

async fn start_data_path(
    config: &Config,
    directory: OpenDirectory,
    process: Process<'_>,
) -> anyhow::Result<Arc<dyn DataPath>> {
    Ok(match config.role_of(config.this_member()) {
        NodeRole::Data => Arc::new(Replicas::start(config, directory, process).await?),
        NodeRole::Witness => Arc::new(NoReplicas::new(process.kvdb.clone())),
        NodeRole::Diskless => Arc::new(Diskless::start(config, process).await?),
    })
}

fn start_transport(
    config: &Config,
    switchboard: Switchboard,
    is_member: bool,
    data: &DataThread,
) -> anyhow::Result<Arc<Transport>> {
    let own = &switchboard.own;
    let mut settings = isthmus_transport::Config::new(
        config.node_id(),
        config.cluster.id.0,
        config.listen.peer,
        prerequisites::certificates(config),
    );
    settings.lineage.clone_from(&own.store.lineage.0);
    settings.founding = own.founding.mark();
    settings.address = Some(config.this_member().peer_address.to_string());
    settings.peers = others(config).collect();
    if own.neighbours.now().len().max(settings.peers.len()) > isthmus_transport::FEW_PEERS {
        settings.spare_keep_alives();
    }
    settings.bulk = match config.link.bulk {
        isthmus_config::Bulk::Tls => isthmus_transport::Bulk::Tls,
        isthmus_config::Bulk::Quic => isthmus_transport::Bulk::Quic,
    };
    if !is_member {
        settings.claim = Some(admission::claim(config)?);
    }
    Ok(Arc::new(Transport::start_on(
        settings,
        Arc::new(switchboard),
        data.handle(),
    )?))
}
