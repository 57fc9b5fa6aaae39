//! The client of the admin API: asks a cluster's nodes side by side, so that a dead, stopped or cut-off site costs a moment, not an answer.
//!
//! A read takes the first answer that a majority of kvdb confirmed; failing that, the first unconfirmed one.
//! A change goes to one node at a time, which hands it to kvdb's leader. Its id stays the same for all tries, so that the cluster applies it once.
//! Every call blocks, and has a deadline at each node. Texts come as the node sent them: see [`crate::text`] before showing one.
//!
//! Reading order: `outcome` (what comes back), `security` (HTTPS), `exchange` (one request), `schedule` (who is asked when), `race` (the threads that do so).

mod exchange;
mod outcome;
mod race;
mod schedule;
mod security;
mod streams;

pub use exchange::{REQUEST_ID_HEADER, RETRY_HEADER, is_https};
pub use outcome::{Answer, Cause, ClientError, Miss, Refusal, is_confirmed};
pub use race::CHECK_PATH;
pub use security::{AUTHORITY_VARIABLE, Proof, Security, https_url, read_text};
pub use streams::StreamRequest;
pub use ureq::http::{Method, StatusCode};

use crate::endpoint::{Endpoint, Request};
use crate::endpoints;
use exchange::{Change, Question};
use outcome::Outcome;
use race::Race;
use serde_json::Value;
use std::hash::{BuildHasher, Hasher};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// A node gives up after 9 s, and says so.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// Addresses of one client at most.
pub const ADDRESSES_MAX: usize = 32;

/// Who uses a client.
#[derive(Clone, Debug)]
pub struct Options {
    /// The program's name, for the header `user-agent`.
    pub program: &'static str,
    /// Who asks for changes, for the audit trail.
    pub caller: String,
    /// How long a read waits for a node that gives no sign of life.
    pub silence_max: Duration,
}

/// The nodes that a request is sent to. With the first two, a read asks all nodes side by side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// First those that answer a read: in the socket of a stopped node a change would lie until that wakes up.
    AwakeFirst,
    /// All, from the one that answered last. A slow one keeps its turn.
    InTurn,
    /// The one that answered last, and no other.
    LastOnly,
    /// The first address, and no other.
    FirstOnly,
}

/// A client of one cluster. Threads may share it.
#[derive(Debug)]
pub struct Client {
    addresses: Vec<String>,
    options: Options,
    security: Mutex<Option<Security>>,
    /// Names this client in request ids.
    random: u64,
    changes: AtomicU64,
    /// The address that answered last: it is tried first next time.
    last: AtomicUsize,
}

impl Client {
    /// A client that tries these addresses in this order. For those with HTTPS it reads [`AUTHORITY_VARIABLE`] and
    /// [`Proof::from_environment`] at each request, so that their files can be replaced while it runs.
    ///
    /// # Errors
    /// When an address is not `http[s]://HOST:PORT`, there are none or too many, or HTTPS lacks its settings: a text for the user.
    pub fn new(addresses: &[String], options: Options) -> Result<Client, String> {
        Client::with_security(addresses, options, None)
    }

    /// The same with these settings for HTTPS, if any, instead of the environment's.
    ///
    /// # Errors
    /// As [`Client::new`].
    pub fn with_security(
        addresses: &[String],
        options: Options,
        security: Option<Security>,
    ) -> Result<Client, String> {
        let addresses: Vec<String> = addresses
            .iter()
            .map(|address| address.trim().trim_end_matches('/').to_owned())
            .filter(|address| !address.is_empty())
            .collect();
        if addresses.is_empty() || addresses.len() > ADDRESSES_MAX {
            return Err(format!(
                "--api needs 1 to {ADDRESSES_MAX} addresses, e.g. --api http://127.0.0.1:9440"
            ));
        }
        if let Some(wrong) = addresses
            .iter()
            .find(|text| !text.starts_with("http://") && !is_https(text))
        {
            return Err(format!(
                "--api: '{wrong}' is not an address: use http://HOST:PORT or https://HOST:PORT"
            ));
        }
        if security.is_none() && addresses.iter().any(|it| is_https(it)) {
            Security::from_environment()?;
        }
        Ok(Client {
            security: Mutex::new(security),
            addresses,
            options,
            random: std::hash::RandomState::new().build_hasher().finish(),
            changes: AtomicU64::new(1),
            last: AtomicUsize::new(0),
        })
    }

    /// The addresses, in the order given; at least one.
    #[must_use]
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// The address that answered last.
    #[must_use]
    pub fn last_address(&self) -> &str {
        &self.addresses[self.last.load(Ordering::Relaxed)]
    }

    /// Uses these settings for HTTPS from now on.
    pub fn set_security(&self, security: Security) {
        *self.security.lock().unwrap_or_else(PoisonError::into_inner) = Some(security);
    }

    /// Sends a request from the table of [`endpoints`].
    ///
    /// # Errors
    /// When the cluster refuses, or no node answers. In the second case a change may still take effect.
    pub fn call<T>(&self, route: Route, request: &Request<T>) -> Result<Answer<T>, ClientError> {
        let (method, path) = (&request.method, &request.path);
        let read_at = |index| self.race(&[index], &self.question(path), wins_a_read);
        let json = match route {
            _ if method != Method::GET => self.change_by(route, &self.question_of_request(request)),
            Route::AwakeFirst | Route::InTurn => self.read(path),
            Route::LastOnly => read_at(self.last.load(Ordering::Relaxed)).best(),
            Route::FirstOnly => read_at(0).best(),
        };
        json.map(Answer::new)
    }

    /// Reads `path` at any node. [`is_confirmed`] tells whether the answer may be old.
    ///
    /// # Errors
    /// When the cluster refuses, or no node answers.
    pub fn read(&self, path: &str) -> Result<Value, ClientError> {
        let order = self.in_turn();
        let race = self.race(&order, &self.question(path), wins_a_read);
        if let Race::Won(place, _) = race {
            self.last.store(order[place], Ordering::Relaxed);
        }
        race.best()
    }

    /// Reads what is no JSON, such as `/metrics`, at the first address only.
    ///
    /// # Errors
    /// When that node refuses, or does not answer.
    pub fn text_at_first(&self, path: &str) -> Result<String, ClientError> {
        self.question(path).text(&self.addresses[0])
    }

    /// The same at the address that answered last.
    ///
    /// # Errors
    /// When that node refuses, or does not answer.
    pub fn text_at_last(&self, path: &str) -> Result<String, ClientError> {
        self.question(path).text(self.last_address())
    }

    /// Changes something: `method` on `path` with the JSON `body`, once, however often it has to be tried.
    ///
    /// # Errors
    /// When the cluster refuses, or no node can do it. In the second case the change may still take effect.
    pub fn change(
        &self,
        route: Route,
        method: Method,
        path: &str,
        body: Option<String>,
    ) -> Result<Value, ClientError> {
        self.change_by(route, &self.question_of_change(method, path, body, None))
    }

    fn change_by(&self, route: Route, question: &Question) -> Outcome {
        match route {
            Route::AwakeFirst => self.change_at(self.awake_first(), question),
            Route::InTurn => self.change_at(self.in_turn(), question),
            Route::LastOnly => self.change_at([self.last.load(Ordering::Relaxed)], question),
            Route::FirstOnly => self.change_at([0], question),
        }
    }

    /// A request with a stream for the node that answered last.
    #[must_use]
    pub fn stream_at_last<T>(&self, request: &Request<T>) -> StreamRequest {
        self.stream_at(self.last.load(Ordering::Relaxed), request)
    }

    /// The same for each node, those that are awake first.
    pub fn stream_at_each<T>(&self, request: &Request<T>) -> impl Iterator<Item = StreamRequest> {
        self.awake_first()
            .map(|index| self.stream_at(index, request))
    }

    fn stream_at<T>(&self, index: usize, request: &Request<T>) -> StreamRequest {
        StreamRequest {
            address: self.addresses[index].clone(),
            question: self.question_of_request(request),
        }
    }

    fn question_of_request<T>(&self, request: &Request<T>) -> Question {
        let (body, owner) = (request.body.clone(), request.owner.clone());
        self.question_of_change(request.method.clone(), &request.path, body, owner)
    }

    fn question_of_change(
        &self,
        method: Method,
        path: &str,
        body: Option<String>,
        owner: Option<String>,
    ) -> Question {
        let number = self.changes.fetch_add(1, Ordering::Relaxed);
        let mut question = self.question(path);
        question.change = Some(Change {
            method,
            id: format!("{:016x}-{number}", self.random),
            is_retry: false,
            caller: self.options.caller.clone(),
            owner,
            body,
        });
        question
    }

    fn change_at(&self, order: impl IntoIterator<Item = usize>, question: &Question) -> Outcome {
        let (mut misses, mut question) = (Vec::new(), question.clone());
        for index in order {
            if let Some(change) = &mut question.change {
                change.is_retry = !misses.is_empty();
            }
            match question.json(&self.addresses[index]) {
                Ok(value) => {
                    self.last.store(index, Ordering::Relaxed);
                    return Ok(value);
                }
                Err(ClientError::Nobody(miss)) => misses.extend(miss),
                Err(refused @ ClientError::Refused(_)) => return Err(refused),
            }
        }
        Err(ClientError::Nobody(misses))
    }

    /// The indices of all addresses, from the one that answered last.
    fn in_turn(&self) -> Vec<usize> {
        let last = self.last.load(Ordering::Relaxed);
        (last..self.addresses.len()).chain(0..last).collect()
    }

    /// The same, but each time the one of the rest that answers first; in turn once none does.
    fn awake_first(&self) -> impl Iterator<Item = usize> {
        let mut left = self.in_turn();
        let mut are_silent = false;
        let question = self.question(endpoints::get_own_node::PATH);
        let question = question.within(self.options.silence_max);
        std::iter::from_fn(move || {
            if left.len() > 1 && !are_silent {
                match self.race(&left, &question, outcome::is_from_a_node) {
                    Race::Won(place, _) => return Some(left.remove(place)),
                    Race::Lost(_) => are_silent = true,
                }
            }
            (!left.is_empty()).then(|| left.remove(0))
        })
    }

    fn question(&self, path: &str) -> Question {
        Question {
            program: self.options.program,
            path: path.to_owned(),
            timeout: ANSWER_WITHIN.max(self.options.silence_max),
            change: None,
            security: self
                .security
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .clone(),
        }
    }

    fn race(&self, order: &[usize], question: &Question, wins: fn(&Outcome) -> bool) -> Race {
        let addresses: Vec<&str> = order.iter().map(|index| &*self.addresses[*index]).collect();
        race::run(&addresses, question, self.options.silence_max, wins)
    }
}

fn wins_a_read(outcome: &Outcome) -> bool {
    outcome.as_ref().is_ok_and(is_confirmed)
}
