//! The other nodes of the cluster: as kvdb has them, and before it has any here, as the configuration does. So nobody is restarted because another
//! node comes, goes, or moves.

use crate::links::Links;
use isthmus_catalog::{Catalog, DomainRole};
use isthmus_config::{Config, Member, Role};
use isthmus_engine::NodeId;
use isthmus_kvdb::Kvdb;
use isthmus_transport::Transport;
use isthmusd_data_path::peers::Known;
use isthmusd_data_path::peers::Neighbour;
use std::sync::Arc;

/// The other nodes of the cluster. Clones are the same.
#[derive(Clone)]
pub struct Neighbours {
    me: NodeId,
    kvdb: Kvdb,
    configured: Arc<Known>,
}

impl Neighbours {
    /// Those of this node.
    pub fn new(config: &Config, kvdb: &Kvdb) -> Neighbours {
        Neighbours {
            me: config.node_id(),
            kvdb: kvdb.clone(),
            configured: Arc::new(configured(config)),
        }
    }

    /// Those that are known now.
    pub fn now(&self) -> Known {
        self.known_by(&self.kvdb.catalog())
    }

    fn known_by(&self, catalog: &Catalog) -> Known {
        match catalog.cluster_id {
            0 => Known::clone(&self.configured),
            _ => agreed(catalog, self.me),
        }
    }

    /// Tells the transport and the links who comes and who is gone, as long as kvdb lives.
    pub fn follow(self, transport: Arc<Transport>, links: Links) {
        let mut watched = self.kvdb.watch();
        tokio::spawn(async move {
            let mut told = Known::new();
            loop {
                let known = self.known_by(&watched.newest());
                if known != told {
                    for (node, neighbour) in &known {
                        transport.know(*node, &neighbour.address);
                    }
                    transport.set_members(known.keys().copied().collect());
                    links.probe_these(&known);
                    told = known;
                }
                if watched.changed().await.is_err() {
                    return;
                }
            }
        });
    }
}

fn configured(config: &Config) -> Known {
    let this = config.this_member();
    let is_data = |member: &Member| config.domain_of(member).role == Role::Data;
    let others = config.members.iter().filter(|member| member.id != this.id);
    let neighbours = others.map(|member| {
        let is_elsewhere = config.domain_id_of(member) != config.domain_id_of(this);
        let neighbour = Neighbour {
            name: member.name.clone(),
            address: member.peer_address.to_string(),
            across: is_data(this) && is_data(member) && is_elsewhere,
        };
        (NodeId(member.id), neighbour)
    });
    neighbours.collect()
}

fn agreed(catalog: &Catalog, me: NodeId) -> Known {
    let data_domain = |node: NodeId| {
        let domain = catalog.domain_of(node)?;
        let record = catalog.domains.get(&domain)?;
        (record.role == DomainRole::Data).then_some(domain)
    };
    let mine = data_domain(me);
    let others = catalog.nodes.iter().filter(|(id, _)| **id != me);
    let neighbours = others.map(|(id, record)| {
        let theirs = data_domain(*id);
        let neighbour = Neighbour {
            name: record.name.clone(),
            address: record.peer_address.clone(),
            across: mine.is_some() && theirs.is_some() && mine != theirs,
        };
        (*id, neighbour)
    });
    neighbours.collect()
}
