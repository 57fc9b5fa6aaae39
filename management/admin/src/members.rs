//! Handlers that say which nodes hold a volume, and which nodes there are: a second replica in a site, a node that is replaced, and one that is
//! off by an operator's word.

use crate::access::DECIDED_WITHIN;
use crate::context::{Api, earlier, propose};
use crate::errors::HttpError;
use crate::handler::{Call, Handler, Reply};
use crate::modify::shown;
use crate::snapshots::origins;
use crate::{gather, room};
use isthmus_advice::facts::{node_named, volume_named};
use isthmus_advice::observation::reports;
use isthmus_advice::{links, nodes, placement};
use isthmus_api::{ApiError, LinkAction, NodeFenced, NodeRemoved, endpoints};
use isthmus_catalog::{Answer, Command, NodeCommand, ReplicaCommand};
use isthmus_control::places::removal;
use std::sync::Arc;

impl Handler for endpoints::add_replica {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (catalog, volume) = api.confirmed_volume(&self.name).await?;
        let cause = call.cause(&self.body.reason)?;
        let node = node_named(&catalog, &self.body.node)?;
        if api.cluster.link_action() == LinkAction::RefuseNew {
            let facts = gather::facts(api.cluster.as_ref()).await;
            let holders = catalog.volumes.get(&volume).map(|record| &record.replicas);
            let places = holders.into_iter().flatten().copied().chain([node]);
            links::check_new_volume(&facts, &self.name, &places.collect())?;
        }
        if earlier(&catalog, call.id).is_none() {
            room::for_replica(api.cluster.as_ref(), &self.name, node).await?;
        }
        let command = Command::Replica(ReplicaCommand::Add { volume, node });
        origins::add_deleted(&api, &catalog, (volume, node), &cause).await?;
        propose(&api, call.id, cause, command).await?;
        shown(&api, &self.name).await
    }
}

impl Handler for endpoints::remove_replica {
    const QUERY: &str = "reason";

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let Self { name, node, query } = self;
        let cause = call.cause(&query.reason)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let (volume, _) = volume_named(&catalog, &name)?;
        let node = node_named(&catalog, &node)?;
        let facts = gather::facts(api.cluster.as_ref()).await;
        let reports = reports(&facts.catalog, &facts.observations);
        let command = removal(&facts.catalog, &reports, volume, node);
        propose(&api, call.id, cause.clone(), command).await?;
        origins::remove_deleted(&api, &facts.with_deleted(), (volume, node), &cause).await;
        shown(&api, &name).await
    }
}

impl Handler for endpoints::remove_node {
    const QUERY: &str = "reason";

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let Self { name, query } = self;
        let cause = call.cause(&query.reason)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let node = match node_named(&catalog, &name) {
            Ok(node) => node,
            // An earlier try of this very request may have removed it, and its answer was lost on the way.
            Err(_) if matches!(earlier(&catalog, call.id), Some(Answer::Done)) => {
                return Ok(NodeRemoved { name });
            }
            Err(unknown) => return Err(unknown.into()),
        };
        if node == api.cluster.this_node() {
            let error = ApiError::new(format!("node {name} can't remove itself"));
            return Err(HttpError::conflict(
                error.next("stop it, then send the request to another node"),
            ));
        }
        let command = Command::Node(NodeCommand::Remove { node });
        propose(&api, call.id, cause, command).await?;
        Ok(NodeRemoved { name })
    }
}

impl Handler for endpoints::label_node {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause(&self.body.reason)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        placement::check_level(&catalog)?;
        let (node, changes) = (node_named(&catalog, &self.name)?, self.body.labels);
        propose(
            &api,
            call.id,
            cause,
            Command::Node(NodeCommand::Label { node, changes }),
        )
        .await?;
        let facts = gather::facts_of_nodes(api.cluster.as_ref()).await;
        let node = node_named(&facts.catalog, &self.name)?;
        Ok(nodes::node(&facts, node, &facts.catalog.nodes[&node]))
    }
}

impl Handler for endpoints::fence_node {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let Self { name, body: wanted } = self;
        let cause = call.cause(&wanted.reason)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let node = node_named(&catalog, &name)?;
        if gather::facts(api.cluster.as_ref()).await.answers(node) {
            let error = ApiError::new(format!("node {name} is not off: it answers"));
            return Err(HttpError::conflict(error.next(
                "stop it first; to keep a whole site from serving, deactivate its cluster domain",
            )));
        }
        if !wanted.i_know_it_is_off {
            let error = ApiError::new(format!("the cluster can't prove that node {name} is off"));
            let error = error.because(
                "if it is only unreachable, it may keep serving clients, and \
                 the writes it acknowledges will be discarded",
            );
            return Err(HttpError::conflict(error.next(
                "cut its power, or disconnect it from both the cluster and its clients; then \
                 confirm with --i-know-it-is-off",
            )));
        }
        let command = Command::Node(NodeCommand::Fence { node });
        propose(&api, call.id, cause, command).await?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let unproven = catalog.volumes.live().filter_map(|(id, volume)| {
            let was_in_sync = volume.in_sync.iter().any(|replica| replica.node == node);
            (was_in_sync && catalog.is_unproven(*id)).then(|| volume.name.clone())
        });
        Ok(NodeFenced {
            name,
            unproven: unproven.collect(),
        })
    }
}
