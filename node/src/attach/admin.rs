//! What attaching needs of the admin API.

use super::home::Home;
use super::patience::Setback;
use super::unit;
use isthmus_api::client::{Cause, Client, ClientError, Options, Route};
use isthmus_api::endpoint::Request;
use isthmus_api::text::visible;
use isthmus_api::{AttachVolume, ConfirmHandOver, DetachVolume, Node, Volume, endpoints};
use serde::de::DeserializeOwned;
use std::time::Duration;

const SILENCE_MAX: Duration = Duration::from_secs(3);

/// A client.
pub struct Admin {
    client: Client,
    /// A node is known to live here, so one that does not answer may be starting.
    is_expected: bool,
}

impl Admin {
    pub fn new(home: &Home) -> anyhow::Result<Admin> {
        let options = Options {
            program: "isthmusd",
            caller: "isthmusd attach".to_owned(),
            silence_max: SILENCE_MAX,
        };
        Ok(Admin {
            client: Client::new(&home.api, options).map_err(anyhow::Error::msg)?,
            is_expected: home.configured.is_some() || unit::is_running_this(),
        })
    }

    /// The name of the first node that answers.
    pub fn own_node(&self) -> Result<String, Setback> {
        let request = endpoints::get_own_node();
        let first = self.call(Route::FirstOnly, &request);
        Ok(first.or_else(|_| self.call(Route::InTurn, &request))?.name)
    }

    pub fn volume(&self, name: &str) -> Result<Volume, Setback> {
        Ok(self
            .call(Route::InTurn, &endpoints::get_volume(name))?
            .volume)
    }

    /// The volume as a majority of kvdb's voters has it now; none if no node can tell.
    pub fn confirmed_volume(&self, name: &str) -> Option<Volume> {
        let answer = self
            .call(Route::AwakeFirst, &endpoints::get_volume(name))
            .ok()?;
        answer.observed.confirmed.then_some(answer.volume)
    }

    pub fn confirm_hand_over(&self, name: &str, id: &str) -> Result<(), Setback> {
        let request = endpoints::confirm_hand_over(name, &ConfirmHandOver { id: id.to_owned() });
        self.call(Route::AwakeFirst, &request).map(drop)
    }

    pub fn nodes(&self) -> Result<Vec<Node>, Setback> {
        Ok(self.call(Route::InTurn, &endpoints::list_nodes())?.items)
    }

    pub fn attach(&self, name: &str, wanted: &AttachVolume) -> Result<Volume, Setback> {
        let request = endpoints::attach_volume(name, wanted);
        Ok(self.call(Route::AwakeFirst, &request)?.volume)
    }

    pub fn detach(&self, name: &str, id: &str, force: bool) -> Result<Volume, Setback> {
        let id = id.to_owned();
        let request = endpoints::detach_volume(name, &DetachVolume { id, force });
        Ok(self.call(Route::AwakeFirst, &request)?.volume)
    }

    fn call<T: DeserializeOwned>(&self, route: Route, request: &Request<T>) -> Result<T, Setback> {
        let answer = self.client.call(route, request);
        let answer = answer.map_err(|error| self.setback(&error))?;
        answer.parse().map_err(|error| {
            Setback::Final(format!(
                "can't parse the node's response ({error}): check that it runs this version"
            ))
        })
    }

    fn setback(&self, error: &ClientError) -> Setback {
        let misses = match error {
            ClientError::Refused(refusal) => {
                let words = visible(&refusal.error.to_string());
                return match refusal.error.retry_after_seconds {
                    Some(_) => Setback::NotYet(words),
                    None => Setback::Final(words),
                };
            }
            ClientError::Nobody(misses) => misses,
        };
        if misses
            .iter()
            .any(|miss| matches!(miss.cause, Cause::UnknownPath(_)))
        {
            return Setback::Final(
                "the node runs a version that can't attach volumes: upgrade the cluster first"
                    .to_owned(),
            );
        }
        if let Some(refusal) = error.refusal() {
            return Setback::NotYet(visible(&refusal.error.to_string()));
        }
        let misses: Vec<String> = misses.iter().map(ToString::to_string).collect();
        let words = format!(
            "this machine's node does not answer ({}): start it",
            visible(&misses.join(", "))
        );
        match self.is_expected {
            true => Setback::NotYet(words),
            false => Setback::Final(format!("{words}, or name it with --config or --api")),
        }
    }
}
