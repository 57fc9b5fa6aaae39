//! What one node asks another about visitors, as JSON.

use isthmus_api::{NbdClient, SignCertificate};
use serde::{Deserialize, Serialize};

/// What is asked.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Errand {
    /// The clients that are connected to the node; those of one volume, if it is named.
    Clients(Option<String>),
    /// A client certificate for this holder. It opens nothing until an admin registers it.
    Sign(String, SignCertificate),
}

/// What is answered.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Outcome {
    /// The clients.
    Clients(Vec<NbdClient>),
    /// The certificate and its chain, as PEM.
    Signed(String),
    /// Why the node can't do it.
    Unable(String),
}
