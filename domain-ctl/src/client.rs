//! The cluster as the commands see it: [`isthmus_api::client`], with this program's words for what goes wrong.
//!
//! Whatever a node says, answer or error, passes [`output::fit_to_show`] here.

mod session;

pub use session::bundle;

use crate::arguments::{API_DEFAULT, Arguments};
use crate::contexts::Context;
use crate::failure::Failure;
use crate::output;
use isthmus_api::ApiError;
use isthmus_api::caller::cleaned;
use isthmus_api::client::{
    self, Cause, ClientError, Method, Options, Route, Security, is_confirmed,
};
use isthmus_api::endpoint::Request;
use serde::de::DeserializeOwned;
use serde_json::Value;
use session::Session;
use std::cell::{Cell, RefCell};
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

const SILENCE_MAX: Duration = Duration::from_secs(2);

/// A client of one cluster.
pub struct Client {
    cluster: client::Client,
    session: Option<RefCell<Session>>,
    /// Whether the user was told already that answers are unconfirmed.
    warned: Cell<bool>,
}

impl Client {
    /// A client of the cluster that the command line means: by `--api`, by a context, or at the default ports.
    ///
    /// # Errors
    /// When an address is wrong, there are none or too many, or the context is unusable.
    pub fn new(arguments: &Arguments) -> Result<Client, Failure> {
        let Some(session) = Session::chosen(arguments)? else {
            return Client::at(&arguments.api, None);
        };
        let addresses = match arguments.is_api_given {
            true => arguments.api.clone(),
            false => session.context.addresses(),
        };
        let mut client = Client::at(&addresses, Some(session.security()?))?;
        client.session = Some(RefCell::new(session));
        Ok(client)
    }

    /// A client of the default ports.
    pub fn local() -> Result<Client, Failure> {
        Client::at(
            &Vec::from_iter(API_DEFAULT.split(',').map(str::to_owned)),
            None,
        )
    }

    /// A client without a context that tries these addresses in this order.
    pub fn at(addresses: &[String], security: Option<Security>) -> Result<Client, Failure> {
        let cluster = client::Client::with_security(addresses, options(), security);
        Ok(Client {
            cluster: cluster.map_err(Failure::Usage)?,
            session: None,
            warned: Cell::new(false),
        })
    }

    /// Gives a new context the cluster's nodes and authority.
    pub fn teach(&self, context: &mut Context) {
        session::learn(context, &self.cluster);
    }

    fn keep_up(&self, is_after_change: bool) {
        if let Some(session) = &self.session {
            session.borrow_mut().keep_up(&self.cluster, is_after_change);
        }
    }

    /// Sends a request: a read to any node, and a change to one node after the other until it is applied once.
    ///
    /// # Errors
    /// When the cluster refuses, or no node answers.
    pub fn call<T: DeserializeOwned>(&self, request: &Request<T>) -> Result<T, Failure> {
        self.call_at(Route::AwakeFirst, request)
    }

    /// Like [`Client::call`], where it matters which node answers.
    pub fn call_at<T: DeserializeOwned>(
        &self,
        route: Route,
        request: &Request<T>,
    ) -> Result<T, Failure> {
        decode(self.send(route, request)?)
    }

    /// Like [`Client::call`], for an answer that is saved and not shown: its line breaks stay.
    pub fn call_exact<T: DeserializeOwned>(&self, request: &Request<T>) -> Result<T, Failure> {
        parse(self.send(Route::AwakeFirst, request)?)
    }

    /// Sends these reads at once, for a file: the answers are not made fit for a terminal.
    pub fn read_all<'a>(
        &self,
        requests: impl Iterator<Item = &'a Request<Value>>,
    ) -> Vec<Result<Value, Failure>> {
        let cluster = &self.cluster;
        let read = |path| cluster.read(path).map_err(|error| failure(&error));
        std::thread::scope(|scope| {
            let asked = Vec::from_iter(requests.map(|it| scope.spawn(move || read(&it.path))));
            let ended = asked.into_iter().map(|thread| thread.join());
            ended
                .map(|it| it.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
                .collect()
        })
    }

    /// The cluster's authority as PEM, from the node that answered last.
    pub fn authority(&self) -> Result<String, Failure> {
        let text = self
            .cluster
            .text_at_last(&isthmus_api::endpoints::get_authority().path);
        text.map_err(|error| failure(&error))
    }

    /// The cluster's client, for requests with streams. Pass their errors to [`failure`].
    pub fn for_streams(&self) -> &client::Client {
        &self.cluster
    }

    fn send<T>(&self, route: Route, request: &Request<T>) -> Result<Value, Failure> {
        let answer = self.cluster.call(route, request);
        let answer = answer.map_err(|error| failure(&error))?.json;
        match request.method {
            Method::GET if route == Route::LastOnly => {}
            // After an unconfirmed answer, the node that a context would learn from may be behind, or dead.
            Method::GET if is_confirmed(&answer) => self.keep_up(false),
            Method::GET if self.warned.replace(true) => {}
            Method::GET => output::complain(
                "warning: no node reaches a majority of kvdb's voters; this is one node's last \
                 known state and may be stale",
            ),
            _ => self.keep_up(true),
        }
        Ok(answer)
    }
}

fn options() -> Options {
    Options {
        program: "domain-ctl",
        caller: caller(),
        silence_max: SILENCE_MAX,
    }
}

/// Who asks, for the audit trail: the local user, behind `sudo` whoever called it, and the host.
fn caller() -> String {
    let names = ["SUDO_USER", "USER", "LOGNAME"].into_iter();
    let mut names = names.filter_map(|name| std::env::var(name).ok());
    let user = names.find(|name| !name.is_empty());
    let host = std::fs::read("/proc/sys/kernel/hostname").unwrap_or_default();
    let (user, host) = (user.unwrap_or_else(own_user), cleaned(&host));
    cleaned(format!("{user}@{host}").as_bytes())
}

/// The user of this process where its environment does not say it, as under cron: the name, or else the number.
fn own_user() -> String {
    let own = std::fs::metadata("/proc/self").map(|process| process.uid().to_string());
    let own = own.unwrap_or_default();
    let users = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    let named = users.lines().find_map(|line| {
        let mut fields = line.split(':');
        let (name, number) = (fields.next()?, fields.nth(1)?);
        (number == own).then(|| name.to_owned())
    });
    named.unwrap_or_else(|| format!("uid-{own}"))
}

/// Whether an address goes on after its port. Then an unknown path is the address's fault, and no sign of an older node.
fn has_path(address: &str) -> bool {
    address.split('/').nth(3).is_some()
}

fn decode<T: DeserializeOwned>(value: Value) -> Result<T, Failure> {
    parse(output::fit_to_show(value))
}

fn parse<T: DeserializeOwned>(value: Value) -> Result<T, Failure> {
    serde_json::from_value(value).map_err(|error| {
        Failure::Plain(format!(
            "error: domain-ctl can't parse the answer \
            ({error}); check that it is the same version as isthmusd"
        ))
    })
}

/// The first error that a node gave, else who was tried.
pub fn failure(error: &ClientError) -> Failure {
    let said = match error {
        ClientError::Refused(refusal) => Some(refusal.error.clone()),
        ClientError::Nobody(misses) => misses.iter().find_map(|miss| match &miss.cause {
            Cause::UnknownPath(_) if !has_path(&miss.address) => Some(older(&miss.address)),
            Cause::UnknownPath(refusal) | Cause::Unable(refusal) => Some(refusal.error.clone()),
            Cause::NoAnswer(_) | Cause::Foreign(_) => None,
        }),
    };
    let error = said.unwrap_or_else(|| {
        let why = error.to_string();
        let next = if why.contains("invalid peer certificate") {
            "if the authority was rotated, run domain-ctl login again with the new ca.pem"
        } else if why.contains("https://") {
            "check the nodes and the network; on a node, --context local uses loopback instead"
        } else {
            "start a node, or set the nodes' admin API addresses with --api or ISTHMUS_API"
        };
        ApiError::new("no node of the cluster answers")
            .because(why)
            .next(next)
    });
    decode(serde_json::json!(error)).map_or_else(|failure| failure, Failure::Refused)
}

fn older(address: &str) -> ApiError {
    ApiError::new(format!(
        "the isthmusd at {address} does not know this command"
    ))
    .because("it is older than this domain-ctl")
    .next("install the newer version on all nodes: docs/operate/upgrading.md")
}
