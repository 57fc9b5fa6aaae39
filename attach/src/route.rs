//! Finds the node that serves an attachment, wherever the primary goes.
//!
//! Opening a volume makes an idle replica primary. So the node that served last is asked first, and a connection that works is kept: the
//! primary stays where an operator has moved it.
//!
//! A silent connection may lead to a frozen volume or to a lost machine. It is kept while the other replicas are asked. They admit the
//! attachment only after the old primary has lost its rights, and a primary that admits it again closes its earlier connections. Either way,
//! what is left in the silent one never takes effect (I14). The cluster does that only for `VOLUME?attachment=ID`.

use crate::link::Link;
use crate::nbd::{self, Export, OpenError};
use crate::requests::{Caching, Dialed, Requests};
use crate::tls::TlsFiles;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// A connection that answers nothing for so long is silent.
const SILENCE: Duration = Duration::from_secs(1);
/// Forwarding costs every request a hop, so the replicas get so many rounds to themselves, if any of them answers.
const DIRECT_ROUNDS: u32 = 3;

/// A node's NBD server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The node's name.
    pub node: String,
    /// HOST:PORT.
    pub address: String,
    /// The name in its certificate; none without TLS.
    pub tls_name: Option<String>,
    /// Whether it holds a replica. Otherwise it forwards.
    pub holds_replica: bool,
    /// When to ask it to forward the device although it holds a replica.
    #[serde(default)]
    pub forwarding: Forwarding,
}

/// When a device asks a node with a replica to forward it. Otherwise that node refuses it while another one is the primary.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Forwarding {
    /// The node may not know how to.
    #[default]
    Never,
    /// After some rounds in which another replica was unreachable, as behind a firewall.
    AsLastResort,
    /// Another replica has no address that this machine can use.
    Always,
}

/// The places, the likeliest first. Whoever hears of changes replaces them.
pub type Places = Arc<Mutex<Vec<Place>>>;

/// How an attachment stands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    /// To this node.
    Connected(String),
    /// I/O waits; why.
    Waiting(String),
    /// All I/O fails from now on; why.
    Ended(String),
}

/// The way of one attachment.
pub struct Route {
    export: String,
    tls: Option<TlsFiles>,
    places: Places,
    tell: Box<dyn FnMut(Standing) + Send>,
    /// The node that served last.
    last: Option<String>,
    /// Its connection.
    link: Option<Link>,
    /// Its server has been unreachable while the connection was silent. TCP may then take minutes to try again.
    was_away: bool,
    /// What was found while the connection was silent, for the next dial.
    spare: Option<Dialed>,
    failed_rounds: u32,
    /// Whether a replica was unreachable in the last of them.
    misses_replica: bool,
    /// Asks whether that server answers. This can take seconds, during which the others are asked.
    probe: Option<JoinHandle<bool>>,
    /// The rounds since it last did.
    rounds_away: usize,
    returns_to_first: bool,
}

impl Route {
    /// To the export of this name. `tell` hears of each attempt's outcome.
    pub fn new(
        export: String,
        tls: Option<TlsFiles>,
        places: Places,
        tell: Box<dyn FnMut(Standing) + Send>,
    ) -> Route {
        Route {
            export,
            tls,
            places,
            tell,
            last: None,
            link: None,
            was_away: false,
            spare: None,
            failed_rounds: 0,
            misses_replica: false,
            probe: None,
            rounds_away: 0,
            returns_to_first: false,
        }
    }

    /// Asks the places in their order, whichever served last. For an export that every place forwards.
    #[must_use]
    pub fn returning_to_first(self) -> Route {
        Route {
            returns_to_first: true,
            ..self
        }
    }

    /// Asks each place once, until one serves the attachment.
    pub fn dial(&mut self) -> Dialed {
        if let Some(spare) = self.spare.take() {
            return spare;
        }
        self.link = None;
        let mut places = self.places.lock().clone();
        if !self.returns_to_first {
            places.sort_by_key(|place| (!self.is_last(place), !place.holds_replica));
        }
        let (mut reasons, mut is_answered, mut misses_replica) = (Vec::new(), false, false);
        for place in places {
            let is_direct = place.holds_replica || self.is_last(&place);
            if !is_direct && is_answered && self.failed_rounds < DIRECT_ROUNDS {
                continue;
            }
            match self.ask(&place) {
                Ok(dialed) => return dialed,
                Err(error) => {
                    let is_unreachable = matches!(error, OpenError::Unreachable(_));
                    is_answered |= !is_unreachable;
                    misses_replica |= is_unreachable && place.holds_replica;
                    reasons.push(format!("{} at {}: {error}", place.node, place.address));
                }
            }
        }
        self.failed_rounds = self.failed_rounds.saturating_add(1);
        self.misses_replica = misses_replica;
        let reason = reasons.join("; ");
        (self.tell)(Standing::Waiting(reason.clone()));
        Dialed::NotNow(reason)
    }

    /// Sends requests over the connection that [`Route::dial`] gave, and over all later ones.
    ///
    /// # Errors
    /// The system has no more threads.
    pub fn follow(
        self,
        link: Link,
        export: Export,
        caching: Caching,
    ) -> io::Result<(Requests, JoinHandle<()>)> {
        let route = Arc::new(Mutex::new(self));
        let watched = Arc::downgrade(&route);
        let (requests, sender) =
            Requests::start(link, export, caching, Box::new(move || route.lock().dial()))?;
        let theirs = requests.clone();
        let watch = move || {
            loop {
                let awaited = theirs.awaited();
                thread::sleep(SILENCE);
                let Some(route) = watched.upgrade() else {
                    return;
                };
                // While this is held, the sender gets no other connection.
                let mut route = route.lock();
                if let Some(reason) = theirs.failure() {
                    return (route.tell)(Standing::Ended(reason));
                }
                if awaited.is_some() && theirs.awaited() == awaited {
                    route.look_around();
                } else {
                    route.forget_silence();
                }
            }
        };
        thread::Builder::new()
            .name("nbd-watch".to_owned())
            .spawn(watch)?;
        Ok((requests, sender))
    }

    /// The connection is silent: cuts it if a node has a final answer.
    fn look_around(&mut self) {
        if self.spare.is_some() {
            return;
        }
        let mut places = self.places.lock().clone();
        places.sort_by_key(|place| self.is_last(place));
        let is_back = self.probe_last(&places) && self.was_away;
        // The places are stale while this machine's node is down: a replica may have been rebuilt anywhere. Any node serves or forwards,
        // but may take seconds to refuse, so they take turns.
        let others = Vec::from_iter(places.iter().filter(|it| !it.holds_replica));
        let turn = self
            .rounds_away
            .checked_sub(DIRECT_ROUNDS as usize)
            .and_then(|it| it.checked_rem(others.len()));
        for place in &places {
            let is_asked = match self.is_last(place) {
                true => is_back,
                false => place.holds_replica || turn.is_some_and(|it| others[it] == place),
            };
            let silent = self.link.take();
            match is_asked.then(|| self.ask(place)) {
                Some(Ok(dialed)) => {
                    self.spare = Some(dialed);
                    silent.iter().for_each(Link::cut);
                    return;
                }
                Some(Err(_)) | None => self.link = silent,
            }
        }
    }

    /// Whether the node that served last has answered since the previous round.
    fn probe_last(&mut self, places: &[Place]) -> bool {
        let answers = self
            .probe
            .take_if(|it| it.is_finished())
            .and_then(|it| it.join().ok());
        self.was_away |= answers == Some(false);
        self.rounds_away = if answers == Some(true) {
            0
        } else {
            self.rounds_away + 1
        };
        if self.probe.is_none()
            && let Some(last) = places.iter().find(|it| self.is_last(it))
        {
            let address = last.address.clone();
            self.probe = thread::Builder::new()
                .spawn(move || nbd::answers(&address))
                .ok();
        }
        answers == Some(true)
    }

    fn forget_silence(&mut self) {
        (self.was_away, self.probe, self.rounds_away) = (false, None, 0);
    }

    /// A connection, or the word that there will never be one.
    fn ask(&mut self, place: &Place) -> Result<Dialed, OpenError> {
        let forwards = match place.forwarding {
            Forwarding::Never => false,
            Forwarding::AsLastResort => self.misses_replica && self.failed_rounds >= DIRECT_ROUNDS,
            Forwarding::Always => true,
        };
        let suffix = if forwards { "&forward" } else { "" };
        let export = format!("{}{suffix}", self.export);
        let opened = match (&place.tls_name, &self.tls) {
            (None, _) => nbd::open(&place.address, &export),
            (Some(name), Some(files)) => {
                nbd::open_secured(&place.address, files.session(name)?, &export)
            }
            (Some(_), None) => Err(io::Error::other("there is no certificate for TLS").into()),
        };
        match opened {
            Ok((link, export)) => {
                self.link = Some(link.try_clone()?);
                self.last = Some(place.node.clone());
                self.forget_silence();
                self.failed_rounds = 0;
                (self.tell)(Standing::Connected(place.node.clone()));
                Ok(Dialed::Open(link, export))
            }
            Err(OpenError::Unknown(reason)) => {
                (self.tell)(Standing::Ended(reason.clone()));
                Ok(Dialed::Never(reason))
            }
            Err(error) => Err(error),
        }
    }

    fn is_last(&self, place: &Place) -> bool {
        self.last.as_ref() == Some(&place.node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::TcpListener;
    use std::sync::mpsc;

    /// A server that refuses so many clients, and tells the export that each has asked for.
    fn refusing(clients: usize) -> (String, mpsc::Receiver<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (asked, names) = mpsc::channel();
        thread::spawn(move || {
            for mut stream in listener.incoming().take(clients).map(Result::unwrap) {
                stream.write_all(b"NBDMAGICIHAVEOPT\0\x01").unwrap();
                let mut head = [0; 24];
                stream.read_exact(&mut head).unwrap();
                let mut rest = vec![0; usize::from(head[23]) + 4];
                stream.read_exact(&mut rest).unwrap();
                rest.truncate(head[23].into());
                asked.send(String::from_utf8(rest).unwrap()).unwrap();
                let policy = b"\0\x03\xe8\x89\x04\x55\x65\xa9\0\0\0\x07\x80\0\0\x02\0\0\0\0";
                stream.write_all(policy).unwrap();
            }
        });
        (address, names)
    }

    #[test]
    fn a_secondary_is_asked_to_forward_only_while_another_replica_is_out_of_reach() {
        const ROUNDS: usize = DIRECT_ROUNDS as usize + 1;
        for (forwarding, is_reached, forwarded) in [
            (Forwarding::Never, false, 0),
            (Forwarding::AsLastResort, true, 0),
            (Forwarding::AsLastResort, false, 1),
            (Forwarding::Always, true, ROUNDS),
        ] {
            let (secondary, names) = refusing(ROUNDS);
            let (primary, _names) = refusing(if is_reached { ROUNDS } else { 0 });
            let places = [primary, secondary].map(|address| Place {
                node: address.clone(),
                address,
                tls_name: None,
                holds_replica: true,
                forwarding,
            });
            let places = Arc::new(Mutex::new(places.into()));
            let mut route = Route::new("db".to_owned(), None, places, Box::new(drop));
            for _ in 0..ROUNDS {
                assert!(matches!(route.dial(), Dialed::NotNow(_)));
            }
            let count = names.try_iter().filter(|it| it == "db&forward").count();
            assert_eq!(count, forwarded, "{forwarding:?}, {is_reached}");
        }
    }
}
