//! Keeps out a new node whose id or name belongs to another node (decision 26).
//!
//! A node without kvdb data sends each peer the command that would add it to the cluster. The peer tries the command on a copy of its
//! catalog. A node with a replaced disk passes, because its id, name, domain and role are the ones on record.

use crate::membership::{add_command, own_cause};
use isthmus_catalog::codec::{self, Kind};
use isthmus_catalog::{Answer, Catalog, Command, NodeCommand, Request, RequestId};
use isthmus_config::Config;
use isthmusd_data_path::random;
use tokio::sync::watch;

/// The claim of the node with this configuration.
///
/// # Errors
/// The system gives no random numbers.
pub fn claim(config: &Config) -> anyhow::Result<Vec<u8>> {
    let request = Request {
        id: RequestId {
            client: random::number()?,
            number: 0,
        },
        cause: own_cause(config, "start"),
        command: add_command(config),
    };
    Ok(codec::seal(Kind::REQUEST, &request)?)
}

/// Checks another node's claim. Without a catalog, or for a claim in a newer form, kvdb decides later.
///
/// # Errors
/// Why the cluster would refuse that node.
pub fn check(catalog: &Catalog, claim: &[u8]) -> Result<(), String> {
    let request = codec::unseal::<Request>(Kind::REQUEST, claim).ok();
    let is_add = |it: &Request| matches!(it.command, Command::Node(NodeCommand::Add { .. }));
    let request = request.filter(|it| is_add(it) && catalog.cluster_id != 0);
    match request.map(|request| catalog.clone().apply(&request)) {
        Some(Answer::Refused(refusal)) => Err(refusal.to_string()),
        _ => Ok(()),
    }
}

/// Carries a peer's refusal from the transport to the node's main task. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Refused(watch::Sender<String>);

impl Refused {
    /// A peer has refused this node.
    pub fn set(&self, reason: String) {
        self.0.send_replace(reason);
    }

    /// Returns the reason once there is one.
    pub async fn wait(&self) -> String {
        // Fails only without a sender, and this is one.
        let _ = self.0.subscribe().wait_for(|it| !it.is_empty()).await;
        self.0.borrow().clone()
    }
}
