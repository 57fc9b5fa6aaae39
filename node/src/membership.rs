//! How a node becomes a member: one node forms the cluster ([`crate::founding`] says which), those that it did not know of add themselves, each registers its start (I12).

use crate::founding::meeting::Founding;
use crate::generation;
use crate::links::Links;
use crate::store::Store;
use isthmus_advice::rollbacks::age_of_copy;
use isthmus_catalog::NodeTerms;
use isthmus_catalog::{
    Answer, BootId, Command, DomainRecord, DomainRole, DomainState, Finding, Level, LockId,
    NodeCommand, NodeEntry, Refusal, Start,
};
use isthmus_config::{Config, Member, NodeRole, Role};
use isthmus_engine::{DomainId, NodeId, ReplicaId};
use isthmus_kvdb::{Admission, Kvdb, KvdbError};
use isthmusd_data_path::clock::now_ms;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Between tries while no majority is there.
const RETRY_PERIOD: Duration = Duration::from_millis(100);

/// Forms the cluster where that is up to this node, and registers this start. Tries until it is done. Returns what shows instead that
/// the store went back in time: kvdb's refusal, or the roll call's `objection`.
///
/// # Errors
/// One line for the operator: the cluster refuses this store, or kvdb has stopped. The node must stop then.
pub async fn join(
    kvdb: Kvdb,
    founding: Arc<Founding>,
    config: Config,
    (store, machine): (Store, (BootId, LockId)),
    links: Links,
    is_member: bool,
    objection: impl Fn() -> Option<Finding>,
) -> anyhow::Result<Option<Finding>> {
    while kvdb.admission() == Admission::Calling && kvdb.metrics().stopped.is_none() {
        tokio::time::sleep(RETRY_PERIOD / 4).await;
    }
    if let Some(finding) = objection() {
        return Ok(Some(finding));
    }
    let is_diskless = config.role_of(config.this_member()) == NodeRole::Diskless;
    // Only the first generation is formed: in any later one there is a cluster already, whoever answers just now.
    let is_first = store.lineage.number() == 0;
    if is_first && !is_diskless && (founding.settle().await? || votes_alone(&kvdb)) {
        let formed = retried("form the cluster", || {
            let (domains, nodes) = members(&config);
            kvdb.form(
                config.cluster.name.clone(),
                config.cluster.id.0,
                domains,
                nodes,
                own_cause(&config, "first start"),
            )
        });
        accepted("form the cluster", formed.await?)?;
    }
    let record = || Box::new(record(&config, config.this_member()));
    if is_diskless {
        add(&kvdb, &config).await?;
    }
    // Its start may have to wait until it has caught up, and it catches up only with a leader that knows where it is.
    let has_moved = (kvdb.catalog().nodes.get(&store.node))
        .is_some_and(|known| known.peer_address != record().peer_address);
    if has_moved && !is_diskless && kvdb.admission() == Admission::CatchingUp {
        say_where(&kvdb, &config).await?;
    }
    admitted(&kvdb, &links, &store).await;
    if !is_member && !is_diskless {
        // A start names only the id, and would replace the store of the node that owns it. Older peers have not checked the claim.
        add(&kvdb, &config).await?;
    }
    let is_waiting =
        (kvdb.catalog().nodes.get(&store.node)).is_some_and(|it| it.incarnation.is_none());
    if (!is_member || is_waiting) && config.machine.is_some() {
        // Before the start, which makes the node a place for replicas. Below level 3, the node waits here.
        propose(
            &kvdb,
            &config,
            "record the key `machine`, which needs level 3",
            machine_command(&config),
        )
        .await?;
    }
    let mut command = start_command(&config, &store, machine, kvdb.catalog().level);
    let mut answer = propose_any(&kvdb, &config, "register this start", command.clone()).await?;
    if matches!(answer, Answer::Refused(Refusal::Invalid(_))) && command.level() == Level::FIRST {
        // The cluster's level may have risen since this node has heard of it last.
        command = start_command(&config, &store, machine, Level::NEWEST);
        answer = propose_any(&kvdb, &config, "register this start", command.clone()).await?;
    }
    if matches!(answer, Answer::Refused(Refusal::RolledBack { .. }))
        && command.level() > Level::FIRST
    {
        return Ok(Some(Finding::Life));
    }
    if answer == Answer::Refused(Refusal::UnknownNode(store.node)) && !is_diskless {
        // It was not there when the cluster was formed: it comes to it now.
        add(&kvdb, &config).await?;
        propose(&kvdb, &config, "register this start", command).await?;
    } else {
        accepted("register this start", answer)?;
        if !is_diskless {
            say_where(&kvdb, &config).await?;
        }
    }
    tracing::info!(node = config.node, "registered with the cluster");
    forget_others(&kvdb, &config, &store).await;
    update_machine(&kvdb, &config, &store).await?;
    Ok(None)
}

fn machine_command(config: &Config) -> Command {
    Command::Node(NodeCommand::SetMachine {
        node: config.node_id(),
        machine: config.machine.clone(),
    })
}

/// Records a changed `machine` key, once the cluster's level allows it.
async fn update_machine(kvdb: &Kvdb, config: &Config, store: &Store) -> anyhow::Result<()> {
    let mut watched = kvdb.watch();
    loop {
        let catalog = watched.newest();
        match catalog
            .nodes
            .get(&store.node)
            .filter(|it| it.starts == store.starts)
        {
            Some(own) if own.machine == config.machine => return Ok(()),
            Some(_) if catalog.level >= Level::THIRD => break,
            Some(_) | None => {}
        }
        if watched.changed().await.is_err() {
            return Ok(());
        }
    }
    let answer = propose_any(
        kvdb,
        config,
        "record this node's machine",
        machine_command(config),
    )
    .await?;
    if let Answer::Refused(refusal) = answer {
        tracing::warn!(%refusal, "the cluster did not accept this node's machine");
    }
    Ok(())
}

/// By what a cluster of this level is told that the node has started.
fn start_command(
    config: &Config,
    store: &Store,
    (boot, lock): (BootId, LockId),
    level: Level,
) -> Command {
    let (node, incarnation, starts) = (store.node, store.incarnation, store.starts);
    match level {
        Level::FIRST => Command::Node(NodeCommand::Started {
            node,
            incarnation,
            starts,
            boot: Some(boot),
        }),
        _ => Command::Node(NodeCommand::Start(Box::new(Start {
            replica: ReplicaId { node, incarnation },
            starts,
            earlier: store.earlier.clone(),
            boot,
            lock,
            terms: terms(config),
            renewal: store.renewal,
        }))),
    }
}

/// The command that adds this node to the cluster, or updates its addresses.
pub fn add_command(config: &Config) -> Command {
    let member = config.this_member();
    Command::Node(NodeCommand::Add {
        node: config.node_id(),
        record: Box::new(record(config, member)),
        is_diskless: config.role_of(member) == NodeRole::Diskless,
    })
}

/// The error with which a refused node exits.
pub fn refused(config: &Config, reason: &str) -> anyhow::Error {
    anyhow::anyhow!(
        "the cluster refuses node {}: {reason}. To add this machine, make a new bundle with isthmusd config new-node (use a new name, and \
         leave out --id), empty {}, and install the bundle",
        config.node,
        config.data_dir.display()
    )
}

async fn add(kvdb: &Kvdb, config: &Config) -> anyhow::Result<()> {
    match propose_any(kvdb, config, "be one of its nodes", add_command(config)).await? {
        Answer::Refused(refusal) => Err(refused(config, &refusal.to_string())),
        _ => Ok(()),
    }
}

/// The node may have moved since the cluster heard of it last.
async fn say_where(kvdb: &Kvdb, config: &Config) -> anyhow::Result<()> {
    let command = add_command(config);
    let answer = propose_any(kvdb, config, "update this node's addresses", command).await?;
    if let Answer::Refused(refusal) = answer {
        tracing::warn!(%refusal, "the cluster did not accept this node's details from its configuration file");
    }
    Ok(())
}

/// Returns once the links to the other data domains are good enough for a new member, or kvdb here says that this store is none: kvdb
/// brings nothing to who is not registered.
async fn admitted(kvdb: &Kvdb, links: &Links, store: &Store) {
    let is_registered = || kvdb.catalog().seat_of(store.node) == Some(store.seat());
    let mut said = None;
    while !is_registered()
        && let Err(reason) = links.admit()
    {
        if said.as_ref() != Some(&reason) {
            tracing::warn!(
                reason,
                "this node is not a member yet: it waits for its links"
            );
            said = Some(reason);
        }
        tokio::time::sleep(RETRY_PERIOD).await;
    }
}

/// As soon as kvdb holds the catalog here: what it held in generations long ago is not needed any more.
async fn forget_others(kvdb: &Kvdb, config: &Config, store: &Store) {
    let mut watched = kvdb.watch();
    while watched.newest().lineage != store.lineage || watched.newest().cluster_id == 0 {
        if watched.changed().await.is_err() {
            return;
        }
    }
    if let Err(error) = generation::remove_others(&config.data_dir, &store.lineage) {
        tracing::warn!(%error, "could not remove files left by earlier generations");
    }
}

/// Whether this node leads a cluster of its own: one that it forms, perhaps, and that has no name yet. (To form one that is there changes nothing.)
fn votes_alone(kvdb: &Kvdb) -> bool {
    kvdb.metrics().voters.into_iter().eq([kvdb.member().node])
}

/// Has a command of this node applied.
async fn propose(kvdb: &Kvdb, config: &Config, what: &str, command: Command) -> anyhow::Result<()> {
    accepted(what, propose_any(kvdb, config, what, command).await?)
}

/// The same, whatever the answer is.
async fn propose_any(
    kvdb: &Kvdb,
    config: &Config,
    what: &str,
    command: Command,
) -> anyhow::Result<Answer> {
    let renewal = match &command {
        Command::Node(NodeCommand::Start(start)) => start.renewal.as_ref(),
        _ => None,
    };
    let why = renewal.map_or_else(|| "start".to_owned(), age_of_copy);
    retried(what, || {
        kvdb.propose(command.clone(), own_cause(config, &why))
    })
    .await
}

fn accepted(what: &str, answer: Answer) -> anyhow::Result<()> {
    match answer {
        Answer::Refused(refusal) => anyhow::bail!("the cluster refuses to {what}: {refusal}"),
        _ => Ok(()),
    }
}

async fn retried<F: Future<Output = Result<Answer, KvdbError>>>(
    what: &str,
    attempt: impl Fn() -> F,
) -> anyhow::Result<Answer> {
    let mut said = false;
    loop {
        match attempt().await {
            Ok(Answer::Refused(Refusal::NotFormed)) => {}
            Ok(answer) => return Ok(answer),
            Err(KvdbError::Stopped(why)) => anyhow::bail!("kvdb has stopped: {why}"),
            Err(error) if !said => {
                said = true;
                tracing::warn!(%error, what, "not yet possible; retrying");
            }
            Err(_) => {}
        }
        tokio::time::sleep(RETRY_PERIOD).await;
    }
}

fn members(
    config: &Config,
) -> (
    BTreeMap<DomainId, DomainRecord>,
    BTreeMap<NodeId, NodeEntry>,
) {
    let now_ms = isthmusd_data_path::clock::now_ms();
    let domains = config.domains.iter().map(|domain| {
        let record = DomainRecord {
            name: domain.name.clone(),
            role: match domain.role {
                Role::Data => DomainRole::Data,
                Role::Witness => DomainRole::Witness,
            },
            state: DomainState::Active,
            since_ms: now_ms,
            created_ms: now_ms,
        };
        (DomainId(domain.id), record)
    });
    let nodes = config
        .members
        .iter()
        .filter(|member| config.role_of(member) != NodeRole::Diskless)
        .map(|member| (NodeId(member.id), record(config, member)));
    (domains.collect(), nodes.collect())
}

fn record(config: &Config, member: &Member) -> NodeEntry {
    NodeEntry {
        name: member.name.clone(),
        domain: config.domain_id_of(member),
        peer_address: member.peer_address.to_string(),
        api_address: member.api_address.to_string(),
        nbd_address: member.nbd_address.map(|address| address.to_string()),
    }
}

/// What the cluster has to know of this node.
pub fn terms(config: &Config) -> NodeTerms {
    NodeTerms {
        newest: Level::NEWEST,
        lease_ms: u32::try_from(config.timing.lease_ms).unwrap_or(u32::MAX),
    }
}

/// Wall-clock cause of what a node does by itself.
pub fn own_cause(config: &Config, why: &str) -> isthmus_catalog::Cause {
    isthmus_catalog::Cause {
        who: config.node.clone(),
        why: why.to_owned(),
        at_ms: now_ms(),
    }
}
