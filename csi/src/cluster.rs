//! The cluster, by the admin API: the calls that the driver needs, and its words for what goes wrong.
//!
//! Everything here blocks, and ends within seconds.

use isthmus_api::client::{
    Cause, Client, ClientError, Method, Miss, Options, Refusal, Route, is_confirmed, segment,
};
use isthmus_api::{
    ChangePolicy, ClusterDomainsStatus, CreateVolume, DomainRole, ExpandVolume, Node, NodeList,
    NodeRuntime, PublishVolume, UnpublishVolume, Volume, VolumeCreated, VolumeDeleted, VolumeList,
};
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use std::fmt;
use std::time::Duration;

const SILENCE_MAX: Duration = Duration::from_secs(3);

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
        Ok(self.get(&format!("/v1/volumes/{}", segment(name)))?.0)
    }

    /// One volume, as a majority of kvdb's voters has it now.
    pub fn volume_confirmed(&self, name: &str) -> Result<Volume, Trouble> {
        self.get_confirmed(&format!("/v1/volumes/{}", segment(name)))
    }

    /// Succeeds if some node reaches a majority of kvdb's voters now.
    pub fn check_majority(&self) -> Result<(), Trouble> {
        // This answer does not grow with the number of volumes.
        let _: IgnoredAny = self.get_confirmed("/v1/clusterdomainupdates")?;
        Ok(())
    }

    fn get_confirmed<T: DeserializeOwned>(&self, path: &str) -> Result<T, Trouble> {
        match self.get(path)? {
            (answer, true) => Ok(answer),
            (_, false) => Err(Trouble::Unavailable(
                "no node reaches a majority of kvdb's voters; see domain-ctl status".to_owned(),
            )),
        }
    }

    /// All volumes in the order of their names.
    pub fn volumes(&self) -> Result<Vec<Volume>, Trouble> {
        let (list, _): (VolumeList, bool) = self.get("/v1/volumes")?;
        Ok(list.items)
    }

    /// All nodes.
    pub fn nodes(&self) -> Result<Vec<Node>, Trouble> {
        let (list, _): (NodeList, bool) = self.get("/v1/nodes")?;
        Ok(list.items)
    }

    /// The names of the domains that hold replicas.
    pub fn data_domains(&self) -> Result<Vec<String>, Trouble> {
        let (status, _): (ClusterDomainsStatus, bool) = self.get("/v1/clusterdomains")?;
        let data = status.domains.into_iter();
        Ok(data
            .filter(|domain| domain.role == DomainRole::Data)
            .map(|domain| domain.name)
            .collect())
    }

    /// What the node of the first address says about itself: the one on this machine.
    pub fn own_node(&self) -> Result<NodeRuntime, Trouble> {
        let answer = self.client.read_at_first("/v1/node");
        decode(answer.map_err(|error| trouble(error, |why| why))?)
    }

    /// Makes a volume.
    pub fn create(&self, wanted: &CreateVolume) -> Result<(), Trouble> {
        let _: VolumeCreated = self.change(Method::POST, "/v1/volumes", Some(wanted))?;
        Ok(())
    }

    /// Deletes a volume.
    pub fn delete(&self, name: &str) -> Result<(), Trouble> {
        let path = format!("/v1/volumes/{}", segment(name));
        let _: VolumeDeleted = self.change(Method::DELETE, &path, None::<&()>)?;
        Ok(())
    }

    /// Makes a volume larger.
    pub fn expand(&self, name: &str, bytes: u64) -> Result<Volume, Trouble> {
        self.change(
            Method::POST,
            &below(name, "expand"),
            Some(&ExpandVolume {
                bytes,
                reason: String::new(),
            }),
        )
    }

    /// Changes a volume's policy.
    pub fn set_policy(&self, name: &str, policy: &ChangePolicy) -> Result<Volume, Trouble> {
        self.change(Method::POST, &below(name, "policy"), Some(policy))
    }

    /// Lets a volume be opened at a node, and only there.
    pub fn publish(&self, name: &str, node: &str, read_only: bool) -> Result<Volume, Trouble> {
        let body = PublishVolume {
            node: node.to_owned(),
            read_only,
        };
        self.change(Method::POST, &below(name, "publish"), Some(&body))
    }

    /// Ends that, once it is proven that the node can serve the volume no more.
    pub fn unpublish(&self, name: &str, node: &str) -> Result<(), Trouble> {
        let body = UnpublishVolume {
            node: node.to_owned(),
        };
        let _: Volume = self.change(Method::POST, &below(name, "unpublish"), Some(&body))?;
        Ok(())
    }

    /// Reads: the first answer that a majority confirmed (then true), else the first unconfirmed one.
    fn get<T: DeserializeOwned>(&self, path: &str) -> Result<(T, bool), Trouble> {
        let answer = self
            .client
            .read(path)
            .map_err(|error| trouble(error, nobody))?;
        let confirmed = is_confirmed(&answer);
        Ok((decode(answer)?, confirmed))
    }

    /// Changes something once, however often it has to be tried.
    fn change<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&impl Serialize>,
    ) -> Result<T, Trouble> {
        let body = body
            .map(serde_json::to_string)
            .transpose()
            .map_err(|error| Trouble::Invalid(error.to_string()))?;
        let answer = self.client.change(Route::InTurn, method, path, body);
        decode(answer.map_err(|error| trouble(error, nobody))?)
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

fn decode<T: DeserializeOwned>(value: serde_json::Value) -> Result<T, Trouble> {
    serde_json::from_value(value).map_err(|error| {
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

fn below(name: &str, what: &str) -> String {
    format!("/v1/volumes/{}/{what}", segment(name))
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
