//! Who may make which request (decision 44). Every request passes here before its body is read.
//!
//! In the order of the checks: [`browser`] (no foreign web page), [`local_users`] or [`holders`] (who the caller is), [`roles`] (what the
//! request needs).

pub mod browser;
pub mod caller;
mod holders;
pub mod local_users;
mod roles;

use crate::access::ClusterAccess;
use crate::errors::HttpError;
use crate::guard::caller::{Caller, Refused};
use crate::input::{self, AUTHENTICATED_HEADER};
use crate::server::Connection;
use crate::visitors::denials::Denials;
use crate::visitors::judgement::{Denied, Presented};
use axum::Extension;
use axum::body::{Body, Bytes};
use axum::extract::{ConnectInfo, Request, State};
use axum::http::HeaderValue;
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::Response;
use holders::Holders;
use isthmus_api::endpoint::Endpoint;
use isthmus_api::{AccessRole, ApiError, endpoints};
use local_users::LocalUsers;
use std::path::PathBuf;
use std::sync::Arc;

/// Whom a listener admits.
pub enum Audience {
    /// Every user of this machine, as admin.
    Machine,
    /// These users of this machine, as admins.
    Users(Arc<LocalUsers>),
    /// Holders of credentials, in their roles.
    Holders,
}

/// One listener's way into the API.
pub struct Entrance {
    /// Whom it admits.
    pub audience: Audience,
    /// Where it reports the others.
    pub denials: Denials,
    /// The file of the cluster's certificate authority.
    pub authority: PathBuf,
}

/// The state of [`admit`] and [`admit_body`].
pub struct Guard {
    cluster: Arc<dyn ClusterAccess>,
    audience: Audience,
    denials: Denials,
    holders: Holders,
}

/// Lets a request pass if its caller may make it. However long the response is, it ends when the credential does.
///
/// # Errors
/// 401 without a valid credential, 403 without the right, 503 if this node can't tell.
pub async fn admit(
    State(guard): State<Arc<Guard>>,
    ConnectInfo(connection): ConnectInfo<Connection>,
    request: Request,
    next: Next,
) -> Result<Response, HttpError> {
    let (mut head, mut body) = request.into_parts();
    head.headers.remove(AUTHENTICATED_HEADER);
    if !matches!(guard.audience, Audience::Holders) {
        browser::check_host(&head.headers)?;
    }
    connection.end_when(None);
    if head.uri.path() == endpoints::join_cluster::PATH && roles::is_for_peers(&head) {
        let found = guard.holders.identify_joiner(&head, &connection).await;
        connection.set_trusted(found.is_ok());
        let token = found.map_err(|refused| guard.refuse(&head, &connection, refused))?;
        head.extensions.insert(token);
        let response = next.run(Request::from_parts(head, body)).await;
        guard.note_refused_join(token, &response);
        return Ok(response);
    }
    if roles::is_for_peers(&head) {
        let found = guard.holders.identify_peer(&head, &connection).await;
        connection.set_trusted(found.is_ok());
        let peer = found.map_err(|refused| guard.refuse(&head, &connection, refused))?;
        head.extensions.insert(peer);
        let response = next.run(Request::from_parts(head, body)).await;
        let has_lapsed = move || peer.record(&guard.cluster.local()).is_none();
        connection.end_when(peer.is_paired.then(|| Arc::new(has_lapsed) as _));
        return Ok(response);
    }
    let judged = guard.judge(&head, &connection).await;
    match judged.map_err(|refused| guard.refuse(&head, &connection, refused))? {
        None => body = Body::empty(),
        Some(caller) => {
            if let Some(Ok(who)) = caller.who.as_deref().map(HeaderValue::from_str) {
                head.headers.insert(AUTHENTICATED_HEADER, who);
            }
            head.extensions.insert(caller);
        }
    }
    if roles::is_described(&head) {
        browser::check_not_a_form(&head)?;
    }
    let caller = head.extensions.get::<Caller>();
    let holder = caller.filter(|it| it.presented.is_some()).cloned();
    let response = next.run(Request::from_parts(head, body)).await;
    if let Some(holder) = holder {
        let has_lapsed = move || holder.lapse(&guard.cluster.local()).is_some();
        connection.end_when(Some(Arc::new(has_lapsed)));
    }
    Ok(response)
}

/// Lets only admins accept the loss of data, on whichever path.
///
/// # Errors
/// 401 if the credential has ended since the request began; 403; 400 or 415 for a body that can't be judged.
pub async fn admit_body(
    State(guard): State<Arc<Guard>>,
    ConnectInfo(connection): ConnectInfo<Connection>,
    caller: Option<Extension<Caller>>,
    head: Parts,
    bytes: Bytes,
    next: Next,
) -> Result<Response, HttpError> {
    #[derive(serde::Deserialize)]
    struct Flags {
        #[serde(default)]
        accept_data_loss: bool,
    }
    // The body may have taken seconds to arrive.
    if let Some(Extension(caller)) = &caller
        && let Some(why) = caller.lapse(&guard.cluster.local())
    {
        let refused = Refused::lapsed(caller.name.clone(), why);
        return Err(guard.refuse(&head, &connection, refused));
    }
    if let Some(Extension(caller)) = caller
        && let Err(refused) = caller.check(AccessRole::Admin, "accepting data loss")
        && !bytes.is_empty()
        // Their handlers never accept it, and their patches have other content types.
        && !input::is_kubernetes_path(head.uri.path())
        && input::body::<Flags>(&head.headers, &bytes)?.accept_data_loss
    {
        return Err(guard.refuse(&head, &connection, refused));
    }
    Ok(next.run(Request::from_parts(head, bytes.into())).await)
}

impl Guard {
    /// The guard of one listener.
    pub fn new(
        cluster: Arc<dyn ClusterAccess>,
        audience: Audience,
        denials: Denials,
    ) -> Arc<Guard> {
        let holders = Holders::new(Arc::clone(&cluster));
        Arc::new(Guard {
            cluster,
            audience,
            denials,
            holders,
        })
    }

    /// The caller; none if the request is open to anyone.
    async fn judge(
        &self,
        head: &Parts,
        connection: &Connection,
    ) -> Result<Option<Caller>, Refused> {
        let scheme = match self.audience {
            Audience::Machine | Audience::Users(_) => "http",
            Audience::Holders => "https",
        };
        if head.extensions.get::<browser::FromSibling>().is_none() {
            browser::check_origin(&head.headers, scheme)?;
        }
        let Some(needed) = roles::needed(head) else {
            return Ok(None);
        };
        let caller = match &self.audience {
            Audience::Machine => Ok(Caller {
                name: None,
                who: None,
                role: AccessRole::Admin,
                expires_ms: None,
                presented: None,
            }),
            Audience::Users(users) => users.identify(head, connection).await,
            Audience::Holders => self.holders.identify(head, connection).await,
        };
        connection.set_trusted(caller.is_ok());
        let caller = caller?;
        caller.check(needed, "this request")?;
        Ok(Some(caller))
    }

    /// A second use of a token is the main sign of its theft.
    fn note_refused_join(&self, token: Presented, response: &Response) {
        let error = response.extensions().get::<ApiError>();
        if let Some(error) = error.filter(|_| response.status().is_client_error()) {
            let catalog = self.cluster.local();
            let credential = catalog.access.credentials.get(&token.fingerprint);
            let denied = Denied {
                holder: credential.map(|it| it.holder.clone()),
                from: token.from,
                why: error.error.clone(),
            };
            self.denials
                .note(format!("POST {}", endpoints::join_cluster::PATH), denied);
        }
    }

    fn refuse(&self, head: &Parts, connection: &Connection, refused: Refused) -> HttpError {
        let Refused {
            status,
            holder,
            why,
            next,
        } = refused;
        let error = ApiError::new("access denied").because(&why).next(next);
        let what = format!("{:.10} {:.200}", head.method.as_str(), head.uri.path());
        let from = connection.from;
        self.denials.note(what, Denied { holder, from, why });
        HttpError { status, error }
    }
}
