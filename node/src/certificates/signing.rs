//! What a node does with an authority's key, for itself and for its peers. The transport has proven who asks.

use super::call;
use super::files;
use super::keeper::Keeper;
use super::term::{Term, next_hosts};
use anyhow::{Context, ensure};
use bytes::Bytes;
use isthmus_api::timestamp::to_the_second;
use isthmus_catalog::RotationStep;
use isthmus_config::NodeRole;
use isthmus_control::rotation::{Plan, under_way};
use isthmus_engine::NodeId;
use isthmus_transport::certificates::ISSUED_MIN;
use isthmus_transport::{Authority, Certificate, NODE_LIFETIME};
use isthmusd_admin::certificates::call::{Call, Renewal, Reply};
use isthmusd_admin::certificates::key_id::key_id;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// What most nodes of a cluster may reply to a renewal.
pub(super) const NO_KEY: &str = "it does not have the authority's key";
/// Certificates in a chain at most.
const CHAIN_MAX: usize = 8;
/// Names that any node may have, and that none needs.
const LOOPBACK: [&str; 2] = ["localhost", "127.0.0.1"];

/// Answers a peer's call.
pub async fn answer(keeper: &Arc<Keeper>, peer: NodeId, request: &[u8]) -> Bytes {
    let call = (request.len() <= call::BYTES_MAX).then(|| serde_json::from_slice(request).ok());
    let reply = match call.flatten() {
        Some(call) => run(keeper, peer, call).await,
        None => Err("it does not understand the request".to_owned()),
    };
    serde_json::to_vec(&reply).unwrap_or_default().into()
}

/// Has a node answer a call: a peer, or this one.
pub async fn send(keeper: &Arc<Keeper>, node: NodeId, call: Call) -> Reply {
    match node == keeper.config.node_id() {
        true => run(keeper, node, call).await,
        false => call::ask(&keeper.outlet, node, &call).await,
    }
}

async fn run(keeper: &Arc<Keeper>, asker: NodeId, call: Call) -> Reply {
    let done = keeper.on_disk(move |keeper| {
        let catalog = keeper.kvdb.catalog();
        ensure!(
            !catalog.access.removed.contains(&asker),
            "{asker} was removed from the cluster"
        );
        ensure!(
            asker == keeper.config.node_id() || catalog.nodes.contains_key(&asker),
            "{asker} is not a member of the cluster"
        );
        match call {
            Call::Sign(wanted) => sign(keeper, asker, &wanted),
            Call::Prepare {
                authority,
                key,
                hosts,
                keep,
            } => prepare(keeper, &authority, key.as_deref(), &hosts, keep).map(|()| String::new()),
            Call::HandOver { proof } => hand_over(keeper, asker, &proof),
        }
    });
    done.await.map_err(|error| format!("{error:#}"))
}

/// The new certificate has the key and the names of the present one, which must be the asker's.
fn sign(keeper: &Keeper, asker: NodeId, wanted: &Renewal) -> anyhow::Result<String> {
    let (in_force, config) = (keeper.in_force(), &keeper.config);
    let authority = authority(keeper, &wanted.issuer_key)?;
    let chain = Certificate::all_in(wanted.present.as_bytes())?;
    ensure!(
        chain.len() <= CHAIN_MAX
            && (in_force.identity).vouches_for(&chain, config.cluster.id.0, asker),
        "the certificate to renew is not that of {asker}"
    );
    let (present, catalog) = (&chain[0], keeper.kvdb.catalog());
    let is_reissue = under_way(&catalog).is_some_and(|it| {
        it.step != RotationStep::Trusting && Plan::of(it).key == Some(&wanted.issuer_key)
    });
    ensure!(
        is_reissue || present.is_signed_by(authority.certificate()),
        "it does not issue from that authority yet"
    );
    let (mut hosts, mut lifetime) = (wanted.hosts.clone(), wanted.lifetime_seconds);
    if asker != config.node_id() {
        let from = keeper
            .outlet
            .transport()
            .and_then(|it| it.remote_address(asker));
        hosts.retain(|host| may_gain(host, from.map(|it| it.ip())));
        let longest = NODE_LIFETIME.as_secs().max(Term::of(present).seconds());
        lifetime = lifetime.min(longest.max(config.tls.lifetime_seconds.unwrap_or(0)));
    }
    hosts.extend(next_hosts(present, None));
    hosts.retain(|host| authority.certificate().permits(host));
    let lifetime = Duration::from_secs(lifetime);
    Ok(authority.certify_node(asker, &present.public_key, &hosts, lifetime)?)
}

/// With any other name, a node could pose as another machine to clients.
fn may_gain(host: &str, from: Option<IpAddr>) -> bool {
    LOOPBACK.contains(&host) || from.is_some_and(|it| it.to_canonical().to_string() == host)
}

fn authority(keeper: &Keeper, key: &str) -> anyhow::Result<Authority> {
    // A key that the operator has taken away must sign nothing more.
    let keys = keeper.reread_keys()?;
    let key = keys.get(key).context(NO_KEY)?;
    let now = keeper.now().feared;
    ensure!(now >= ISSUED_MIN.as_secs(), "its clock is not set");
    let (known, cluster) = (&keeper.in_force().known, keeper.config.cluster.id.0);
    Ok(Authority::new(known, key.pem.as_bytes(), cluster)?.at(now))
}

fn prepare(
    keeper: &Keeper,
    pem: &str,
    key: Option<&str>,
    hosts: &[String],
    keep: bool,
) -> anyhow::Result<()> {
    let (in_force, config, now) = (keeper.in_force(), &keeper.config, keeper.now().feared);
    let Some(key) = key else { return Ok(()) };
    let known = Certificate::all_in(pem.as_bytes())?;
    let authority = Authority::new(&known, key.as_bytes(), config.cluster.id.0);
    let authority = authority.context("the key")?.at(now);
    let end = authority.certificate().end_seconds;
    ensure!(
        now < end,
        "the authority expired at {}",
        to_the_second(end * 1000)
    );
    let (own, mut trial) = (in_force.own(), in_force.identity.contents.clone());
    // Clients may depend on any other name, so a rotation must not drop it.
    let is_kept = |host: &&String| {
        !LOOPBACK.contains(&host.as_str()) || authority.certificate().permits(host)
    };
    let hosts = &Vec::from_iter(hosts.iter().filter(is_kept).cloned());
    trial.authority = pem.into();
    trial.certificate =
        (authority.certify_node(config.node_id(), &own.public_key, hosts, NODE_LIFETIME)?).into();
    keeper
        .examine(trial)
        .context("the authority can't issue a usable certificate")?;
    if keep {
        let _lock = files::lock(&keeper.files.authority)?;
        let keys = keeper.reread_keys()?;
        ensure!(
            keys.present(&in_force.known).is_some()
                || config.role_of(config.this_member()) == NodeRole::Data,
            "it is not meant to have the authority's key"
        );
        keeper.state.lock().prepared = Instant::now();
        keys.stage(
            &keeper.files.authority,
            &key_id(authority.certificate()),
            key,
        )?;
        keeper.reread_keys()?;
    }
    Ok(())
}

/// Shows that this node has the key named `old`, to whoever has the key named `new`: a certificate that expires at once.
pub(super) fn proof(keeper: &Keeper, old: &str, new: &str) -> anyhow::Result<String> {
    let (node, in_force) = (keeper.config.node_id(), keeper.in_force());
    let (key, hosts) = (&in_force.own().public_key, [claim(node, new)]);
    Ok(authority(keeper, old)?.certify_node(node, key, &hosts, Duration::ZERO)?)
}

/// A host name, because no node signs one at another's wish. It would sign any client's name.
fn claim(node: NodeId, key: &str) -> String {
    format!("{node}.{key}.invalid")
}

fn is_proof(pem: &str, claim: &str, authorities: &[Certificate]) -> bool {
    Certificate::all_in(pem.as_bytes()).is_ok_and(|all| {
        all[0].names.iter().any(|it| it == claim)
            && authorities.iter().any(|it| all[0].is_signed_by(it))
    })
}

fn hand_over(keeper: &Keeper, asker: NodeId, proof: &str) -> anyhow::Result<String> {
    let (catalog, keys) = (keeper.kvdb.catalog(), keeper.keys());
    let key = under_way(&catalog).and_then(|it| keys.get(Plan::of(it).key?));
    let key = key.context("it does not have the new key")?;
    ensure!(
        is_proof(proof, &claim(asker, &key.id), &keeper.in_force().known),
        "{asker} has not shown that it has the old key"
    );
    tracing::info!(
        node = catalog.node_name(asker),
        "handing over the new authority's key"
    );
    Ok(key.pem.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_old_key_proves_a_claim_and_only_for_one_node() {
        let [old, other] = [(); 2].map(|()| {
            let (pem, key) = Authority::generate("test", 0).unwrap();
            Authority::new(
                &Certificate::all_in(pem.as_bytes()).unwrap(),
                key.as_bytes(),
                7,
            )
            .unwrap()
        });
        let (trusted, key) = ([old.certificate().clone()], "0".repeat(32));
        for (signer, node, counts) in [
            (&old, u32::MAX, true),
            (&old, 2, false),
            (&other, u32::MAX, false),
        ] {
            let proof = signer.certify_node(
                NodeId(node),
                &trusted[0].public_key,
                &[claim(NodeId(node), &key)],
                Duration::ZERO,
            );
            assert_eq!(
                is_proof(&proof.unwrap(), &claim(NodeId(u32::MAX), &key), &trusted),
                counts
            );
        }
    }

    #[test]
    fn a_peer_gains_only_loopback_and_the_address_that_it_calls_from() {
        let from = "::ffff:10.0.3.10".parse().ok();
        for (host, gains) in [
            ("10.0.3.10", true),
            ("localhost", true),
            ("10.0.1.10", false),
            ("a1.example.com", false),
            ("n1.0000000000000007.isthmus", false),
        ] {
            assert_eq!(may_gain(host, from), gains, "{host}");
        }
    }
}
