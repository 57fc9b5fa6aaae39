//! What a node does that belongs to no cluster: pure.

use crate::founding::origin::Origin;
use crate::founding::question::{File, Founder, Said};
use isthmus_config::{Config, Member, NodeRole};
use isthmus_engine::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// What is known of another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Heard {
    /// Nothing.
    Silence,
    /// It is there, belongs to no cluster, and its version knows nothing of promises.
    Older,
    /// This.
    Said(Said),
}

/// What is next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// There is a cluster: the node goes to it.
    Join,
    /// This node founds it: everybody who counts has promised itself to it.
    Found,
    /// It is this node that founds the cluster, and asks for promises; this is missing.
    Gather(String),
    /// Another node does, or nothing can be done; this is waited for.
    Wait(String),
}

/// Who forms the cluster, as the file and the operator say.
#[derive(Clone, Debug)]
pub struct Plan {
    /// This node.
    pub me: NodeId,
    /// What the file says.
    pub file: File,
    /// The nodes with a store, this one too, and their names.
    stores: BTreeMap<NodeId, String>,
    /// Those of them that can found: it takes a data node, which can lead kvdb.
    founders: BTreeSet<NodeId>,
    /// Those that an operator leaves out while they are silent.
    left_out: BTreeSet<NodeId>,
    /// Whether the file says `bootstrap = true`.
    bootstrap: bool,
    /// Whether it says `join_only = true`.
    join_only: bool,
}

impl Plan {
    /// By this file, and without these nodes if they are silent.
    ///
    /// # Errors
    /// One line: a name that no other node with a store has.
    pub fn new(config: &Config, without: &[String]) -> anyhow::Result<Plan> {
        let with_store = |member: &&Member| config.role_of(member) != NodeRole::Diskless;
        let members: Vec<&Member> = config.members.iter().filter(with_store).collect();
        let me = config.node_id();
        let mut left_out = BTreeSet::new();
        for name in without {
            let mut others = members.iter().filter(|member| member.id != me.0);
            let Some(member) = others.find(|member| member.name == *name) else {
                anyhow::bail!(
                    "--form-without {name}: the file has no other data or witness node with that name: use one of its [[member]] names"
                );
            };
            left_out.insert(NodeId(member.id));
        }
        let data = members
            .iter()
            .filter(|member| config.role_of(member) == NodeRole::Data);
        Ok(Plan {
            me,
            file: File::of(config),
            founders: data.map(|member| NodeId(member.id)).collect(),
            stores: (members.iter())
                .map(|member| (NodeId(member.id), member.name.clone()))
                .collect(),
            left_out,
            bootstrap: config.bootstrap,
            join_only: config.join_only,
        })
    }

    /// Lets the node found alone, as `bootstrap = true` does.
    pub fn allow_alone(&mut self) {
        (self.bootstrap, self.join_only) = (true, false);
    }

    /// Whether this node could found a cluster.
    pub fn may_found(&self) -> bool {
        self.founders.contains(&self.me)
    }

    /// The other nodes that the file names.
    pub fn others(&self) -> impl Iterator<Item = NodeId> {
        self.stores.keys().copied().filter(|node| *node != self.me)
    }

    /// The nodes that are left out: an operator said so, and they are silent.
    pub fn left_out(&self, heard: &BTreeMap<NodeId, Heard>) -> BTreeSet<NodeId> {
        let is_silent =
            |node: &&NodeId| heard.get(node).is_none_or(|heard| *heard == Heard::Silence);
        self.left_out.iter().filter(is_silent).copied().collect()
    }

    /// What is next after this was heard. `listened`: whether there was time for nodes that the file does not name to introduce themselves.
    pub fn next(&self, me: Founder, heard: &BTreeMap<NodeId, Heard>, listened: bool) -> Next {
        if let Some(next) = self.cluster(heard) {
            return next;
        }
        if self.join_only {
            return Next::Wait(
                "its cluster, and never forms another: start the other nodes. If this node has a new address, and its file names none of them, add one as [[member]]".to_owned(),
            );
        }
        let left_out = self.left_out(heard);
        let mut founders = self.founders.iter().filter(|node| !left_out.contains(node));
        match founders.next() {
            Some(founder) if *founder == self.me => {}
            Some(founder) => return Next::Wait(self.founder_says(*founder, heard.get(founder))),
            None => {
                return Next::Wait(
                    "a data node to form the cluster: every one in the file is left out".to_owned(),
                );
            }
        }
        let counted: Vec<NodeId> = self
            .others()
            .filter(|node| !left_out.contains(node))
            .collect();
        // Nobody would contradict: it may be a node of a cluster that has grown since the file was written, with a new disk.
        if counted.is_empty() && !listened {
            return Next::Gather(
                "a few seconds, in case another node knows of an existing cluster".to_owned(),
            );
        }
        if counted.is_empty() && left_out.is_empty() && !self.bootstrap {
            return Next::Wait(
                "another node: the file names none. If this node has lost its disk, start the others. Only for a new single-node cluster, set bootstrap = true and restart the node".to_owned(),
            );
        }
        let missing = counted
            .iter()
            .filter_map(|node| self.missing(me, *node, heard.get(node)));
        let missing: Vec<String> = missing.collect();
        match missing.is_empty() {
            true => Next::Found,
            false => Next::Gather(missing.join("; ")),
        }
    }

    /// What is to be done about clusters that there are.
    fn cluster(&self, heard: &BTreeMap<NodeId, Heard>) -> Option<Next> {
        let members = heard.iter().filter_map(|(node, heard)| match heard {
            Heard::Said(Said::Member(origin)) => Some((*node, *origin)),
            _ => None,
        });
        let members: Vec<(NodeId, Option<Origin>)> = members.collect();
        let origins: BTreeSet<Origin> = members.iter().filter_map(|(_, origin)| *origin).collect();
        if origins.len() < 2 {
            return (!members.is_empty()).then_some(Next::Join);
        }
        let of = |origin: &Origin| {
            let nodes = members.iter().filter(|(_, of)| *of == Some(*origin));
            let names: Vec<String> = nodes.map(|(node, _)| self.name(*node)).collect();
            format!("{} in the one formed {origin}", names.join(", "))
        };
        let words: Vec<String> = origins.iter().map(of).collect();
        Some(Next::Wait(format!(
            "one cluster: there are {} with this id: {}. Decide which one to keep, stop the other one's nodes, and empty their data directories",
            origins.len(),
            words.join("; ")
        )))
    }

    /// Why a node's promise is missing; none where it is there.
    fn missing(&self, me: Founder, node: NodeId, heard: Option<&Heard>) -> Option<String> {
        let name = self.name(node);
        match heard {
            None | Some(Heard::Silence) => Some(format!(
                "{name}, which has not answered yet (start it, or leave it out: isthmusd run --form-without {name})"
            )),
            Some(Heard::Older) => Some(format!(
                "{name}, which runs an older version of isthmusd: upgrade it to this version to form a new cluster"
            )),
            Some(Heard::Said(Said::Refuses(why))) => Some(format!("{name}: {why}")),
            Some(Heard::Said(Said::Free { promised, .. })) if *promised == Some(me) => None,
            Some(Heard::Said(Said::Free { .. } | Said::Member(_))) => {
                Some(format!("{name}'s promise"))
            }
        }
    }

    /// What is waited for while another node founds.
    fn founder_says(&self, founder: NodeId, heard: Option<&Heard>) -> String {
        let name = self.name(founder);
        match heard {
            Some(Heard::Said(Said::Free { waits_for, .. })) if !waits_for.is_empty() => {
                format!("{name}, which forms the cluster and waits for {waits_for}")
            }
            Some(Heard::Said(Said::Refuses(why))) => {
                format!("{name}, which forms the cluster: {why}")
            }
            Some(Heard::Older) => format!(
                "{name}, which forms the cluster but runs an older version of isthmusd: upgrade it to this version"
            ),
            Some(Heard::Said(_)) => format!("{name}, which forms the cluster"),
            None | Some(Heard::Silence) => format!(
                "{name}, which forms the cluster and has not answered yet (start it; only if it is lost for good, restart another data node with \
                 --form-without {name})"
            ),
        }
    }

    fn name(&self, node: NodeId) -> String {
        self.stores
            .get(&node)
            .map_or_else(|| node.to_string(), String::clone)
    }
}
