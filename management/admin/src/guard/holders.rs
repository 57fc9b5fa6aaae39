//! Who calls over HTTPS: the holder of the token, or without one, of the client certificate.
//!
//! The node's own catalog decides, so that people get in while kvdb has no majority. If there is a majority, the node first catches up
//! with it for a credential that it does not know (it may be new) and for a change (it may have been revoked).

use super::caller::{Caller, CallingPeer, Refused};
use crate::access::{ClusterAccess, SHOWN_WITHIN};
use crate::credentials::shown_role;
use crate::server::Connection;
use crate::visitors::judgement::{Denied, Presented};
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use isthmus_api::endpoint::Endpoint;
use isthmus_api::endpoints;
use isthmus_catalog::{Catalog, CredentialKind};
use isthmusd_data_path::clock::now_ms;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// Unknown credentials cost kvdb at most one question in this time, however many there are.
const QUESTION_PERIOD: Duration = Duration::from_millis(50);

pub struct Holders {
    cluster: Arc<dyn ClusterAccess>,
    last_question: Mutex<Question>,
}

struct Question {
    asked: Instant,
    /// Whether a majority answered; none if the asker left before that was known.
    confirmed: Option<bool>,
}

impl Holders {
    pub fn new(cluster: Arc<dyn ClusterAccess>) -> Holders {
        let (asked, confirmed) = (Instant::now(), None);
        let last_question = Mutex::new(Question { asked, confirmed });
        Holders {
            cluster,
            last_question,
        }
    }

    pub(super) async fn identify(
        &self,
        head: &Parts,
        connection: &Connection,
    ) -> Result<Caller, Refused> {
        let presented = presented(head, connection).ok_or_else(|| Refused {
            status: StatusCode::UNAUTHORIZED,
            holder: None,
            why: "the request has no token or client certificate".to_owned(),
            next: "run domain-ctl login, or send the header authorization: Bearer TOKEN",
        })?;
        match judge(presented, &self.cluster.local()) {
            Err(Refused { holder: None, .. }) => match self.catch_up().await {
                true => judge(presented, &self.cluster.local()),
                // Not 401: the client is to try another node.
                false => Err(Refused {
                    status: StatusCode::SERVICE_UNAVAILABLE,
                    holder: None,
                    why: format!(
                        "this node does not know the {}, and reaches no majority to ask",
                        presented.kind
                    ),
                    next: "try another node, or run domain-ctl on the node itself",
                }),
            },
            Ok(caller) if !head.method.is_safe() => {
                connection.set_trusted(true);
                let _busy = connection.begin();
                match self.cluster.confirmed(SHOWN_WITHIN).await {
                    Ok(catalog) => judge(presented, &catalog),
                    Err(_) => Ok(caller),
                }
            }
            judged => judged,
        }
    }

    /// A peer's token counts on all routes for peers but the one for pairing, and an unused peer token only on that.
    pub(super) async fn identify_peer(
        &self,
        head: &Parts,
        connection: &Connection,
    ) -> Result<CallingPeer, Refused> {
        let is_paired = head.uri.path() != endpoints::peering_pair::PATH;
        let token = presented(head, connection).filter(|it| it.kind == CredentialKind::Token);
        let peer = token.map(|it| CallingPeer {
            token: it.fingerprint,
            is_paired,
        });
        let known = || {
            let catalog = self.cluster.local();
            peer.filter(|it| match is_paired {
                true => it.record(&catalog).is_some(),
                false => catalog.invitation(it.token, now_ms()).is_some(),
            })
        };
        let is_current = known().is_some() || peer.is_none() || self.catch_up().await;
        let (status, why, next) = match (known(), is_current, is_paired) {
            (Some(peer), ..) => return Ok(peer),
            (_, false, _) => (
                StatusCode::SERVICE_UNAVAILABLE,
                "this node does not know the token, and reaches no majority to ask",
                "try another node",
            ),
            (_, _, true) => (
                StatusCode::UNAUTHORIZED,
                "the caller is not a peer of this cluster, or was removed",
                "pair the two clusters again",
            ),
            (_, _, false) => (
                StatusCode::UNAUTHORIZED,
                "the peer token was used, has expired, or is not from this cluster",
                "create a new one with domain-ctl create peer-token",
            ),
        };
        Err(Refused {
            status,
            holder: None,
            why: why.to_owned(),
            next,
        })
    }

    /// A join token counts only on the route for joining. The catalog checks it again when the node is added.
    pub(super) async fn identify_joiner(
        &self,
        head: &Parts,
        connection: &Connection,
    ) -> Result<Presented, Refused> {
        let refused = |holder, why| Refused {
            next: "get a new token with domain-ctl create join-token",
            ..Refused::lapsed(holder, why)
        };
        let token = presented(head, connection).filter(|it| it.kind == CredentialKind::Token);
        let token =
            token.ok_or_else(|| refused(None, "the request has no join token".to_owned()))?;
        let is_known = || (self.cluster.local().joining.tokens).contains_key(&token.fingerprint);
        if !is_known() && !self.catch_up().await {
            return Err(Refused {
                status: StatusCode::SERVICE_UNAVAILABLE,
                holder: None,
                why: "this node does not know the token, and reaches no majority to ask".to_owned(),
                next: "try another node",
            });
        }
        if !is_known() {
            return Err(refused(
                None,
                "this cluster does not know the join token".to_owned(),
            ));
        }
        match token.judge(&self.cluster.local()) {
            Ok(_) => Ok(token),
            Err(Denied { holder, why, .. }) => Err(refused(holder, why)),
        }
    }

    /// Whether the node's catalog now holds all that was committed before this call.
    async fn catch_up(&self) -> bool {
        let arrived = Instant::now();
        let mut last = self.last_question.lock().await;
        if last.asked <= arrived || last.confirmed.is_none() {
            tokio::time::sleep_until(last.asked + QUESTION_PERIOD).await;
            (last.asked, last.confirmed) = (Instant::now(), None);
            last.confirmed = Some(self.cluster.confirmed(SHOWN_WITHIN).await.is_ok());
        }
        last.confirmed == Some(true)
    }
}

fn presented(head: &Parts, connection: &Connection) -> Option<Presented> {
    let from = connection.from;
    let Some(authorization) = head.headers.get(header::AUTHORIZATION) else {
        let certificate = connection.certificate.get()?;
        return Some(Presented::new(
            CredentialKind::Certificate,
            certificate,
            from,
        ));
    };
    let (scheme, token) = authorization.to_str().ok()?.split_once(' ')?;
    let token = Presented::new(CredentialKind::Token, token.trim().as_bytes(), from);
    scheme.eq_ignore_ascii_case("bearer").then_some(token)
}

fn judge(presented: Presented, catalog: &Catalog) -> Result<Caller, Refused> {
    let Presented {
        kind,
        fingerprint,
        from,
    } = presented;
    let credential = presented
        .judge(catalog)
        .map_err(|Denied { holder, why, .. }| Refused::lapsed(holder, why))?;
    let holder = &credential.holder;
    let role = credential.role.ok_or_else(|| Refused {
        status: StatusCode::FORBIDDEN,
        holder: Some(holder.clone()),
        why: match kind {
            CredentialKind::Token => format!("token {fingerprint} has no role: it only adds nodes"),
            CredentialKind::Certificate => {
                format!("certificate {fingerprint} has no role: it only opens volumes")
            }
        },
        next: "use a credential that was created with --role",
    })?;
    Ok(Caller {
        name: Some(holder.clone()),
        who: Some(format!("{holder} from {from} ({kind} {fingerprint})")),
        role: shown_role(role),
        expires_ms: Some(credential.expires_ms),
        presented: Some(presented),
    })
}
