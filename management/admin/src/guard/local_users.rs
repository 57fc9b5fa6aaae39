//! Who calls on loopback, if `[api] local_users` is set: the user that owns the client's socket.

mod accounts;

use super::caller::{Caller, Refused};
use crate::input;
use crate::server::Connection;
use accounts::Account;
use axum::http::StatusCode;
use axum::http::request::Parts;
use isthmus_api::AccessRole;
use isthmus_api::caller::cleaned;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The users that may use the loopback API.
pub struct LocalUsers {
    /// Names, uids and `@groups`.
    listed: Vec<String>,
    /// The node's own user, and root if it is listed. They get in even if a directory service hangs.
    always: BTreeMap<u32, String>,
    /// A directory service that hangs holds one thread.
    lookup: Arc<Semaphore>,
}

impl LocalUsers {
    /// These, and the node's own user.
    pub fn new(listed: &[String]) -> Arc<LocalUsers> {
        let root = listed.iter().any(|it| it == "root").then_some(0);
        let always = root
            .into_iter()
            .chain([rustix::process::geteuid().as_raw()]);
        Arc::new(LocalUsers {
            listed: listed.to_vec(),
            always: always
                .map(|uid| (uid, name(uid, Account::of(uid).as_ref())))
                .collect(),
            lookup: Arc::new(Semaphore::new(1)),
        })
    }

    pub(super) async fn identify(
        self: &Arc<Self>,
        head: &Parts,
        connection: &Connection,
    ) -> Result<Caller, Refused> {
        let unknown = |why: String| Refused {
            status: StatusCode::FORBIDDEN,
            holder: None,
            why: format!("the node can't tell which local user is calling: {why}"),
            next: "use HTTPS, or see local_users in docs/operate/access.md",
        };
        let uid = connection.owner.clone().map_err(unknown)?;
        let (name, is_listed) = match self.always.get(&uid) {
            Some(name) => (name.clone(), true),
            None => {
                let turn = Arc::clone(&self.lookup).acquire_owned().await;
                let users = Arc::clone(self);
                let found = tokio::task::spawn_blocking(move || {
                    let _turn = turn;
                    users.look_up(uid)
                });
                found.await.map_err(|error| unknown(error.to_string()))?
            }
        };
        if !is_listed {
            return Err(Refused {
                status: StatusCode::FORBIDDEN,
                why: format!("{name} is not in this node's [api] local_users"),
                holder: Some(name),
                next: "use sudo, join a group that is listed there, or run domain-ctl login",
            });
        }
        Ok(Caller {
            // Behind sudo, only the claim says which person it was.
            who: Some(match input::caller(&head.headers).as_str() {
                "" => name.clone(),
                claim => format!("{name} (claims {claim})"),
            }),
            name: Some(name),
            role: AccessRole::Admin,
            expires_ms: None,
            presented: None,
        })
    }

    /// The user's name, and whether it is listed.
    fn look_up(&self, uid: u32) -> (String, bool) {
        let account = Account::of(uid);
        let means_it = |entry: &String| {
            entry.parse() == Ok(uid)
                || account
                    .as_ref()
                    .is_some_and(|it| match entry.strip_prefix('@') {
                        Some(group) => it.is_in(group),
                        None => it.name.as_bytes() == entry.as_bytes(),
                    })
        };
        (
            name(uid, account.as_ref()),
            self.listed.iter().any(means_it),
        )
    }
}

fn name(uid: u32, account: Option<&Account>) -> String {
    let name = account.map_or_else(|| uid.to_string(), |it| cleaned(it.name.as_bytes()));
    format!("local user {name}")
}
