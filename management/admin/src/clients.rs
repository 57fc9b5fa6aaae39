//! Handlers about NBD clients: who is connected, and signing a certificate for one.

use crate::context::Api;
use crate::errors::HttpError;
use crate::handler::{Call, Handler, IdCheck, Reply};
use crate::visitors::errand::{Errand, Outcome};
use crate::{gather, login};
use isthmus_api::{ApiError, CreateCredential, NbdClientList, SignedCertificate, endpoints};
use std::sync::Arc;

/// Of a public key's PEM form: an RSA key of 8,192 bits takes less than half.
const KEY_BYTES_MAX: usize = 4096;

impl Handler for endpoints::list_clients {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let facts = gather::facts_of_nodes(api.cluster.as_ref()).await;
        if let Some(name) = &self.query.volume {
            facts.volume_named(name)?;
        }
        let all = facts.catalog.nodes.iter();
        let servers = all.filter_map(|(id, it)| it.nbd_address.is_some().then_some(*id));
        let asked = servers.clone().filter(|it| facts.answers(*it)).collect();
        let errand = Errand::Clients(self.query.volume);
        let mut outcomes = api.cluster.errand(asked, errand).await;
        let (mut items, mut unknown_at) = (Vec::new(), Vec::new());
        for node in servers {
            match outcomes.remove(&node) {
                Some(Outcome::Clients(clients)) => items.extend(clients),
                _ => unknown_at.push(facts.node_name(node)),
            }
        }
        items.sort_by(|one, other| {
            (&one.volume, one.since_ms).cmp(&(&other.volume, other.since_ms))
        });
        let omitted = items.len().saturating_sub(NbdClientList::ITEMS_MAX) as u64;
        items.truncate(NbdClientList::ITEMS_MAX);
        Ok(NbdClientList {
            items,
            omitted,
            unknown_at,
            observed: facts.observed(),
        })
    }
}

/// It changes nothing, so it can be repeated: the caller registers the one certificate that it has kept.
impl Handler for endpoints::sign_certificate {
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let key = &self.body.public_key;
        if key.len() > KEY_BYTES_MAX || rcgen::SubjectPublicKeyInfo::from_pem(key).is_err() {
            let problem = "use a PEM public key: P-256, P-384, Ed25519 or RSA";
            return Err(HttpError::field("public_key", problem));
        }
        if !(1..=CreateCredential::LIFETIME_SECONDS_MAX).contains(&self.body.lifetime_seconds) {
            let problem = "a certificate lasts from 1 second to 3650 days";
            return Err(HttpError::field("lifetime_seconds", problem));
        }
        let facts = gather::facts_of_nodes(api.cluster.as_ref()).await;
        let mut nodes = Vec::from_iter(facts.catalog.nodes.keys().copied());
        nodes.sort_by_key(|node| *node != facts.this_node);
        let errand = Errand::Sign(self.name, self.body);
        let mut reasons = Vec::new();
        for node in nodes {
            let asked = Vec::from_iter(facts.answers(node).then_some(node));
            let mut outcomes = api.cluster.errand(asked, errand.clone()).await;
            let why = match outcomes.remove(&node) {
                Some(Outcome::Signed(certificate)) => {
                    return Ok(SignedCertificate {
                        certificate,
                        authority: login::authority(&api)?,
                    });
                }
                Some(Outcome::Unable(why)) => why,
                Some(Outcome::Clients(_)) | None => "no answer".to_owned(),
            };
            reasons.push(format!("{}: {why}", facts.node_name(node)));
        }
        let error = ApiError::new("no node can sign a certificate")
            .because(reasons.join("; "))
            .next("start a node that has the authority's ca-key.pem, or get the certificate from your own authority and register it with domain-ctl create certificate --existing FILE");
        Err(HttpError::conflict(error))
    }
}
