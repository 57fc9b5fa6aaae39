//! The cluster, by the admin API: the calls that the driver needs, and its words for what goes wrong.
//!
//! Everything here blocks, and ends within seconds.

use crate::capabilities::Access;
use crate::waiting;
use isthmus_api::client::{
    Answer, Cause, Client, ClientError, Miss, Options, Refusal, Route, is_confirmed,
};
use isthmus_api::endpoint::Request;
use isthmus_api::{
    ChangePolicy, CreateVolume, DeleteVolumeQuery, DetachVolume, DomainRole, ExpandVolume, Job,
    LabelQuery, LabelVolume, NewVolume, Node, NodeRuntime, PublishVolume, UnpublishVolume, Volume,
    WorkOwner, endpoints,
};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt;
use std::time::Duration;

const SILENCE_MAX: Duration = Duration::from_secs(3);
/// How long a read is repeated. A node gives up after a second, which may be too short for kvdb to elect a leader.
const ELECTION_MAX: Duration = Duration::from_secs(3);

/// Why the cluster did not do what it was asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// There is no such thing.
    Unknown(String),
    /// The request makes no sense.
    Invalid(String),
    /// Not in the state that it is in.
    Conflict {
        /// Why, and what to do.
        reason: String,
        /// After how many seconds time itself will have solved it.
        retry_after_seconds: Option<u64>,
    },
    /// The cluster's version does not have it.
    Outdated(String),
    /// No node could answer.
    Unavailable(String),
}

impl fmt::Display for Trouble {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Trouble::Unknown(text)
            | Trouble::Invalid(text)
            | Trouble::Outdated(text)
            | Trouble::Unavailable(text) => out.write_str(text),
            Trouble::Conflict {
                reason,
                retry_after_seconds: None,
            } => out.write_str(reason),
            Trouble::Conflict {
                reason,
                retry_after_seconds: Some(seconds),
            } => write!(out, "{reason} ({seconds} s left until then)"),
        }
    }
}

/// A client of one cluster. Shared by all calls.
#[derive(Debug)]
pub struct Cluster {
    client: Client,
}

impl Cluster {
    /// A client that tries these addresses in this order.
    ///
    /// # Errors
    /// When an address is not `http://HOST:PORT`, or there are none or too many.
    pub fn new(addresses: &[String]) -> Result<Cluster, String> {
        let options = Options {
            program: "isthmus-csi",
            caller: "isthmus-csi".to_owned(),
            silence_max: SILENCE_MAX,
        };
        Client::new(addresses, options).map(|client| Cluster { client })
    }

    /// The addresses, for a process that asks the same cluster.
    pub fn addresses(&self) -> &[String] {
        self.client.addresses()
    }

    /// One volume.
    pub fn volume(&self, name: &str) -> Result<Volume, Trouble> {
        Ok(self.call(&endpoints::get_volume(name))?.volume)
    }

    /// One volume, as a majority of kvdb's voters has it now.
    pub fn volume_confirmed(&self, name: &str) -> Result<Volume, Trouble> {
        Ok(self.confirmed(&endpoints::get_volume(name))?.volume)
    }

    /// Succeeds if some node reaches a majority of kvdb's voters now.
    pub fn check_majority(&self) -> Result<(), Trouble> {
        // This answer does not grow with the number of volumes.
        let answer = (self.client).call(Route::InTurn, &endpoints::list_domain_updates());
        require_confirmed(answer.map_err(|error| trouble(error, nobody))?).map(drop)
    }

    /// All volumes in the order of their names.
    pub fn volumes(&self) -> Result<Vec<Volume>, Trouble> {
        Ok(self.call(&endpoints::list_volumes())?.items)
    }

    /// All nodes.
    pub fn nodes(&self) -> Result<Vec<Node>, Trouble> {
        Ok(self.call(&endpoints::list_nodes())?.items)
    }

    /// The names of the domains that hold replicas.
    pub fn data_domains(&self) -> Result<Vec<String>, Trouble> {
        let status = self.call(&endpoints::list_domains())?;
        let data = status.domains.into_iter();
        Ok(data
            .filter(|domain| domain.role == DomainRole::Data)
            .map(|domain| domain.name)
            .collect())
    }

    /// What the node of the first address says about itself: the one on this machine.
    pub fn own_node(&self) -> Result<NodeRuntime, Trouble> {
        let answer = (self.client).call(Route::FirstOnly, &endpoints::get_own_node());
        decode(answer.map_err(|error| trouble(error, |why| why))?)
    }

    /// The runtime state of the first node that answers.
    pub fn local_node(&self) -> Result<NodeRuntime, Trouble> {
        self.call(&endpoints::get_own_node())
    }

    /// Makes a volume.
    pub fn create(&self, wanted: &CreateVolume) -> Result<(), Trouble> {
        let wanted = NewVolume::Empty(wanted.clone());
        self.call(&endpoints::create_volume(&wanted)).map(drop)
    }

    /// Deletes a volume.
    pub fn delete(&self, name: &str) -> Result<(), Trouble> {
        let request = endpoints::delete_volume(name, &DeleteVolumeQuery::default());
        self.call(&request).map(drop)
    }

    /// Makes a volume larger.
    pub fn expand(&self, name: &str, bytes: u64) -> Result<Volume, Trouble> {
        let reason = String::new();
        let request = endpoints::expand_volume(name, &ExpandVolume { bytes, reason });
        Ok(self.call(&request)?.volume)
    }

    /// Changes a volume's policy.
    pub fn set_policy(&self, name: &str, policy: &ChangePolicy) -> Result<Volume, Trouble> {
        Ok(self.call(&endpoints::change_policy(name, policy))?.volume)
    }

    /// Lets a volume be opened at a node: only there, or at all nodes that share it.
    pub fn publish(
        &self,
        name: &str,
        node: &str,
        access: &Access,
        owner: String,
    ) -> Result<Volume, Trouble> {
        let publish = |owner| {
            let body = PublishVolume {
                node: node.to_owned(),
                read_only: access.read_only,
                shared: access.shared,
                owner,
            };
            Ok(self.call(&endpoints::publish_volume(name, &body))?.volume)
        };
        match publish(Some(owner)) {
            // Version 0.3 refuses the field.
            Err(Trouble::Invalid(_)) => publish(None),
            published => published,
        }
    }

    /// Ends that, once it is proven that the node can serve the volume no more.
    pub fn unpublish(&self, name: &str, node: &str) -> Result<(), Trouble> {
        let body = UnpublishVolume {
            node: node.to_owned(),
        };
        self.call(&endpoints::unpublish_volume(name, &body))
            .map(drop)
    }

    /// Ends an attachment, even while the volume has clients.
    pub fn detach(&self, name: &str, attachment: &str) -> Result<(), Trouble> {
        let body = DetachVolume {
            id: attachment.to_owned(),
            force: true,
        };
        optional(self.call(&endpoints::detach_volume(name, &body))).map(drop)
    }

    /// Sets labels of a volume, and removes those without a value.
    pub fn label<'a>(
        &self,
        name: &str,
        labels: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
    ) -> Result<(), Trouble> {
        let labels = labels
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value.map(str::to_owned)));
        let body = LabelVolume {
            labels: labels.collect(),
            reason: String::new(),
        };
        self.call(&endpoints::label_volume(name, &body)).map(drop)
    }

    /// The values of a label by volume, as this machine's node knows them.
    pub fn own_labels(&self, key: &str) -> Result<BTreeMap<String, String>, Trouble> {
        let request = endpoints::list_labels(&LabelQuery {
            key: key.to_owned(),
        });
        let answer = self.client.call(Route::FirstOnly, &request);
        Ok(decode(answer.map_err(|error| trouble(error, |why| why))?)?.values)
    }

    /// The newest job of this owner, if the cluster still lists it.
    pub fn job(&self, owner: &WorkOwner) -> Result<Option<Job>, Trouble> {
        let jobs = self.confirmed(&endpoints::list_jobs())?.items;
        Ok(jobs.into_iter().rfind(|it| it.is_for(owner)))
    }

    /// Makes any request.
    pub fn call<T: DeserializeOwned>(&self, request: &Request<T>) -> Result<T, Trouble> {
        decode(self.send(request, |_| true)?)
    }

    /// Makes a request whose answer a majority of kvdb's voters must confirm.
    pub fn confirmed<T: DeserializeOwned>(&self, request: &Request<T>) -> Result<T, Trouble> {
        require_confirmed(self.send(request, |it| is_confirmed(&it.json))?)
    }

    /// Repeats a read during an election, until its answer `suffices`.
    fn send<T>(
        &self,
        request: &Request<T>,
        suffices: impl Fn(&Answer<T>) -> bool,
    ) -> Result<Answer<T>, Trouble> {
        let ask = || Ok::<_, Infallible>(self.client.call(Route::InTurn, request));
        let Ok(answer) = waiting::until(ELECTION_MAX, ask, |answer| match answer {
            _ if request.method != "GET" => true,
            Ok(answer) => suffices(answer),
            Err(ClientError::Refused(_)) => true,
            Err(ClientError::Nobody(misses)) => {
                !misses.iter().any(|it| matches!(it.cause, Cause::Unable(_)))
            }
        });
        answer.map_err(|error| trouble(error, nobody))
    }
}

fn require_confirmed<T: DeserializeOwned>(answer: Answer<T>) -> Result<T, Trouble> {
    match is_confirmed(&answer.json) {
        true => decode(answer),
        false => Err(Trouble::Unavailable(
            "no node reaches a majority of kvdb's voters; see domain-ctl status".to_owned(),
        )),
    }
}

/// None for an object that does not exist.
pub fn optional<T>(result: Result<T, Trouble>) -> Result<Option<T>, Trouble> {
    match result {
        Err(Trouble::Unknown(_)) => Ok(None),
        other => other.map(Some),
    }
}

/// What an error means. `unavailable` makes the message from why each node could not.
fn trouble(error: ClientError, unavailable: fn(String) -> String) -> Trouble {
    let misses = match error {
        ClientError::Refused(refusal) => return refused(&refusal),
        ClientError::Nobody(misses) => misses,
    };
    let mut each = Vec::new();
    for miss @ Miss { address, cause } in &misses {
        each.push(match cause {
            Cause::UnknownPath(Refusal { error, .. }) => {
                return Trouble::Outdated(format!(
                    "{error}; this isthmusd is older than isthmus-csi: update the cluster's nodes"
                ));
            }
            Cause::Foreign(status) => format!(
                "{address}: HTTP status {}; is this the address of an isthmusd admin API?",
                status.as_u16()
            ),
            Cause::NoAnswer(_) | Cause::Unable(_) => miss.to_string(),
        });
    }
    Trouble::Unavailable(unavailable(each.join(", ")))
}

fn refused(refusal: &Refusal) -> Trouble {
    let reason = refusal.error.to_string();
    match refusal.status.as_u16() {
        404 => Trouble::Unknown(reason),
        409 => Trouble::Conflict {
            reason,
            retry_after_seconds: refusal.error.retry_after_seconds,
        },
        _ => Trouble::Invalid(reason),
    }
}

fn decode<T: DeserializeOwned>(answer: Answer<T>) -> Result<T, Trouble> {
    answer.parse().map_err(|error| {
        Trouble::Outdated(format!(
            "can't parse the cluster's response ({error}); check that isthmus-csi and isthmusd are the same version"
        ))
    })
}

fn nobody(why: String) -> String {
    format!(
        "no node of the cluster could handle the request: {why}; start a node, or give the nodes' admin API addresses with --api"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(status: u16, text: &str) -> Refusal {
        Refusal {
            status: status.try_into().unwrap(),
            error: serde_json::from_str(text).unwrap(),
        }
    }

    #[test]
    fn a_conflict_says_how_many_seconds_are_left() {
        let text = r#"{"error":"volume x is published to a1","reason":"a1 may still serve it","next":"wait","retry_after_seconds":4}"#;
        let trouble = refused(&refusal(409, text));
        assert_eq!(
            trouble.to_string(),
            "volume x is published to a1: a1 may still serve it; wait (4 s left until then)"
        );
    }

    #[test]
    fn a_path_that_the_cluster_does_not_have_is_no_missing_volume() {
        let text = r#"{"error":"there is no /v1/volumes/x/publish in this API"}"#;
        let older = ClientError::Nobody(vec![Miss {
            address: String::new(),
            cause: Cause::UnknownPath(refusal(404, text)),
        }]);
        assert!(matches!(trouble(older, nobody), Trouble::Outdated(_)));
        let text = r#"{"error":"volume x not found"}"#;
        assert!(matches!(refused(&refusal(404, text)), Trouble::Unknown(_)));
    }
}
