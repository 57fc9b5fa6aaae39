//! The clients that this node forwards.

use super::watching;
use crate::random;
use bytes::Bytes;
use isthmus_nbd::Connection;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

/// The clients that are forwarded, or are about to be. Each has a random number, by which its primary knows it: so the answer about one is never taken for that
/// about another, also when this node is started anew. Clones are the same ones.
#[derive(Clone, Default)]
pub struct Clients(Arc<Mutex<BTreeMap<u64, Connection>>>);

impl Clients {
    /// One more.
    ///
    /// # Errors
    /// The kernel gives no random number.
    pub fn add(&self, client: Connection) -> io::Result<Place> {
        let number = random::number()?;
        self.0.lock().insert(number, client);
        Ok(Place {
            number,
            clients: self.clone(),
        })
    }

    /// Closes the connections of all of them.
    pub fn send_away(&self, reason: &str) {
        for client in self.0.lock().values() {
            client.close(reason);
        }
    }

    /// What is known of a client's end, for its primary.
    pub fn tell(&self, number: u64) -> impl Future<Output = Bytes> + Send + 'static {
        let client = self.0.lock().get(&number).cloned();
        async move {
            let seen = match client {
                Some(client) => client.passed().await,
                None => None,
            };
            watching::encode(seen)
        }
    }
}

/// A client's place among them, until this is dropped.
pub struct Place {
    /// The client's number.
    pub number: u64,
    clients: Clients,
}

impl Drop for Place {
    fn drop(&mut self) {
        self.clients.0.lock().remove(&self.number);
    }
}
