//! Handlers that begin, hasten and cancel a rotation of the certificate authority.

use crate::access::DECIDED_WITHIN;
use crate::certificates::call;
use crate::certificates::expiry;
use crate::certificates::key_id::key_id;
use crate::context::{Api, earlier, propose};
use crate::errors::HttpError;
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::facts::Facts;
use isthmus_advice::problems;
use isthmus_api::expiry::{RotateAuthority, Rotation, RotationStep, SteerRotation};
use isthmus_api::{ApiError, endpoints};
use isthmus_catalog::{self as stored, Access, AccessCommand, Command, DomainRole, Level};
use isthmus_control::rotation::{Plan, Wait, under_way};
use isthmus_engine::NodeId;
use isthmus_transport::{Authority, Certificate};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::task::JoinSet;

/// Enough for a `domain-ctl` that is running to learn the new authority.
const PAUSE_SECONDS: u64 = 10;
const PAUSE_SECONDS_MAX: u64 = 365 * 86_400;
/// As many as fit into the certificate with which a new authority is tried.
const TRIED_HOSTS_MAX: usize = 128;
/// Room for the lines before the certificates.
const PLAN_BYTES: usize = 128;

impl Handler for endpoints::rotate_authority {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause(&self.body.reason)?;
        let facts = confirmed(&api).await?;
        if earlier(&facts.catalog, call.id).is_some() {
            return shown(&facts);
        }
        check_turn(&facts)?;
        let last = facts.catalog.access.rotation.as_ref();
        let number = last.map_or(1, |it| it.number.saturating_add(1));
        let new = NewAuthority::of(&self.body, &facts, number)?;
        let checked = api
            .cluster
            .about_certificates(facts.this_node, new.call(&facts, false))
            .await;
        checked.map_err(|why| HttpError::field("authority", why))?;
        let holders = if new.key.is_some() {
            holders(&facts)?
        } else {
            Vec::new()
        };
        let plan = Plan {
            key: new.key.as_ref().map(|(id, _)| id.as_str()),
            pause_until_ms: facts.agreed_ms() + pause_seconds(&self.body, &facts)? * 1000,
            certificates: &new.certificates,
        };
        let authority = plan.text();
        if self.body.dry_run {
            let (step, since_ms) = (stored::RotationStep::Trusting, facts.now_ms);
            let silent = facts.catalog.nodes.keys().filter(|it| !facts.answers(**it));
            return Ok(Rotation {
                step: RotationStep::Planned,
                signers: holders.iter().map(|it| facts.node_name(*it)).collect(),
                waits_for: silent
                    .map(|it| expiry::wait(&facts, plan, *it, Wait::Silent))
                    .collect(),
                ..expiry::rotation(
                    &facts,
                    &stored::Rotation {
                        number,
                        authority,
                        step,
                        since_ms,
                    },
                )
            });
        }
        // The key is durable before the catalog names it, so the rotation does not depend on this node.
        let mut asked = JoinSet::new();
        for node in holders {
            let (cluster, call) = (Arc::clone(&api.cluster), new.call(&facts, true));
            asked.spawn(async move { (node, cluster.about_certificates(node, call).await) });
        }
        for (node, reply) in asked.join_all().await {
            reply.map_err(|why| {
                let what = format!(
                    "{} can't store the new authority's key",
                    facts.node_name(node)
                );
                HttpError::conflict(
                    ApiError::new(what)
                        .because(why)
                        .next("correct that, and try again; nothing has changed"),
                )
            })?;
        }
        let command = AccessCommand::BeginRotation { authority };
        propose(&api, call.id, cause, Command::Access(command)).await?;
        shown(&confirmed(&api).await?)
    }
}

impl Handler for endpoints::continue_rotation {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        steer(&api, &call, self.body, stored::RotationStep::Reissuing).await
    }
}

impl Handler for endpoints::cancel_rotation {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        steer(&api, &call, self.body, stored::RotationStep::Cancelled).await
    }
}

/// Ends the first step.
async fn steer(
    api: &Api,
    call: &Call,
    wanted: SteerRotation,
    to: stored::RotationStep,
) -> Result<Rotation, HttpError> {
    let (id, cause) = (call.id, call.cause(&wanted.reason)?);
    let facts = confirmed(api).await?;
    if earlier(&facts.catalog, id).is_some() {
        return shown(&facts);
    }
    let rotation = under_way(&facts.catalog).ok_or_else(no_rotation)?;
    let is_first_step = rotation.step == stored::RotationStep::Trusting;
    if to == stored::RotationStep::Cancelled {
        let mut done = problems::answering(&facts).filter_map(|(_, it)| it.rotation.as_ref());
        // An operator may have replaced a certificate early.
        if !is_first_step || done.any(|it| it.number == rotation.number && it.is_reissued) {
            let error = ApiError::new("the rotation can no longer be cancelled")
                .because("nodes already get their certificates from the new authority")
                .next("let it finish: domain-ctl rotate authority --continue --wait");
            return Err(HttpError::conflict(error));
        }
    } else if !is_first_step {
        return shown(&facts);
    } else if let Some(wait) = expiry::rotation(&facts, rotation).waits_for.first() {
        let error = ApiError::new(format!("the rotation still waits for {}", wait.node));
        let next = if wait.next.is_empty() {
            "try again in a moment"
        } else {
            &wait.next
        };
        return Err(HttpError::conflict(error.because(&wait.reason).next(next)));
    }
    let number = rotation.number;
    let command = AccessCommand::AdvanceRotation { number, to };
    propose(api, id, cause, Command::Access(command)).await?;
    shown(&confirmed(api).await?)
}

/// The authority to change to.
struct NewAuthority {
    /// As PEM, and nothing else: this goes into the catalog.
    certificates: String,
    /// Its key's name, and the key.
    key: Option<(String, String)>,
}

impl NewAuthority {
    fn of(wanted: &RotateAuthority, facts: &Facts, number: u32) -> Result<NewAuthority, HttpError> {
        let wrong = |why: &dyn std::fmt::Display| HttpError::field("authority", why.to_string());
        let (cluster, now) = (facts.catalog.cluster_id, facts.agreed_ms() / 1000);
        let (pem, key) = match (&wanted.authority, &wanted.authority_key) {
            (None, Some(_)) => return Err(wrong(&"a key needs its authority's certificate")),
            (Some(pem), key) => (pem.clone(), key.clone()),
            (None, None) => {
                // Clients look an issuer up by its name, so each has its own.
                let name = format!("Isthmus cluster {cluster:016x} rotation {number}");
                let (pem, key) = Authority::generate(&name, now).map_err(|it| wrong(&it))?;
                (pem, Some(key))
            }
        };
        let all = Certificate::all_in(pem.as_bytes()).map_err(|it| wrong(&it))?;
        let certificates: String = all.iter().map(Certificate::pem).collect();
        if certificates.len() + PLAN_BYTES > Access::AUTHORITY_BYTES_MAX {
            return Err(wrong(
                &"it is too long: give only the authority and those above it",
            ));
        }
        if !all.iter().all(|it| it.is_authority && it.end_seconds > now) {
            return Err(wrong(
                &"each of its certificates must be current, and have CA:TRUE",
            ));
        }
        isthmus_transport::check_authorities(&all, cluster).map_err(|it| wrong(&it))?;
        let ids = Vec::from_iter(all.iter().map(|it| format!("{:.12}", it.sha256())));
        let signer = key
            .as_ref()
            .map(|key| Authority::new(&all, key.as_bytes(), cluster));
        let signer = signer
            .transpose()
            .map_err(|it| HttpError::field("authority_key", it.to_string()))?;
        let id = signer.map(|it| key_id(it.certificate()));
        let mut nodes = problems::answering(facts).peekable();
        let is_in_use = nodes.peek().is_some()
            && nodes.all(|(_, said)| {
                said.trusted_keys.len() == all.len()
                    && said.authorities.iter().all(|(_, it)| ids.contains(&it.id))
                    && id
                        .as_ref()
                        .is_none_or(|id| said.issuer_keys.first() == Some(id))
            });
        if is_in_use {
            return Err(wrong(&"the cluster already uses it"));
        }
        Ok(NewAuthority {
            certificates,
            key: id.zip(key),
        })
    }

    fn call(&self, facts: &Facts, keep: bool) -> call::Call {
        let hosts: BTreeSet<&String> = problems::answering(facts)
            .flat_map(|(_, it)| &it.own.hosts)
            .collect();
        call::Call::Prepare {
            authority: self.certificates.clone(),
            key: self.key.as_ref().map(|(_, pem)| pem.clone()),
            hosts: hosts.into_iter().take(TRIED_HOSTS_MAX).cloned().collect(),
            keep,
        }
    }
}

fn check_turn(facts: &Facts) -> Result<(), HttpError> {
    if facts.catalog.level == Level::FIRST {
        let error = ApiError::new("this cluster can't rotate its authority yet")
            .because("it is still at level 1")
            .next("install this version on all nodes, then run domain-ctl upgrade finish");
        return Err(HttpError::conflict(error));
    }
    if under_way(&facts.catalog).is_some() {
        let error = ApiError::new("the authority is already being rotated");
        return Err(HttpError::conflict(
            error.next("see domain-ctl get certificates"),
        ));
    }
    Ok(())
}

/// Who gets the new key at once: those that answer and have the old one, or the data nodes if nobody has it.
fn holders(facts: &Facts) -> Result<Vec<NodeId>, HttpError> {
    let holders = problems::answering(facts).filter(|(_, said)| said.has_present_key);
    let holders = Vec::from_iter(holders.map(|(id, _)| id));
    if !holders.is_empty() {
        return Ok(holders);
    }
    let catalog = &facts.catalog;
    if let Some((_, silent)) = catalog.nodes.iter().find(|(id, _)| !facts.answers(**id)) {
        let name = &silent.name;
        let error = ApiError::new("no node that answers has the authority's key")
            .because(format!("{name} may have it, and does not answer"))
            .next(format!(
                "start {name}, or if it is lost for good: domain-ctl remove node {name}"
            ));
        return Err(HttpError::conflict(error));
    }
    let data = catalog.nodes.iter().filter(|(_, node)| {
        let domain = catalog.domains.get(&node.domain);
        !node.is_diskless && domain.is_some_and(|it| it.role == DomainRole::Data)
    });
    Ok(data.map(|(id, _)| *id).collect())
}

fn pause_seconds(wanted: &RotateAuthority, facts: &Facts) -> Result<u64, HttpError> {
    let clients = expiry::nbd_clients(facts);
    match wanted.pause_seconds {
        Some(seconds @ 0..=PAUSE_SECONDS_MAX) => Ok(seconds),
        Some(_) => Err(HttpError::field("pause_seconds", "a pause lasts at most 365 days")),
        None if clients.is_empty() || wanted.dry_run => Ok(PAUSE_SECONDS),
        None => Err(HttpError::conflict(
            ApiError::new("clients of NBD over TLS need time to get the new authority")
                .because(format!("without it, these could not reconnect: {:.500}", clients.join(", ")))
                .next("add --pause 7d, give them the new ca.pem, then run domain-ctl rotate authority --continue"),
        )),
    }
}

async fn confirmed(api: &Api) -> Result<Facts, HttpError> {
    let (catalog, facts) = tokio::join!(
        api.cluster.confirmed(DECIDED_WITHIN),
        gather::facts_of_nodes(api.cluster.as_ref())
    );
    Ok(Facts {
        catalog: catalog?,
        ..facts
    })
}

fn shown(facts: &Facts) -> Result<Rotation, HttpError> {
    let record = facts
        .catalog
        .access
        .rotation
        .as_ref()
        .ok_or_else(no_rotation)?;
    Ok(expiry::rotation(facts, record))
}

fn no_rotation() -> HttpError {
    HttpError::conflict(
        ApiError::new("the authority is not being rotated").next("see domain-ctl get certificates"),
    )
}
