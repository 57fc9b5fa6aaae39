//! A node's part in a rotation of the authority. Each step includes those before it, and may be repeated, so a node can die at any point.
//!
//! | Step | Authority's file | Certificate | Keys |
//! | --- | --- | --- | --- |
//! | Trusting | gains the new one | | the new one is fetched, if the old one is here |
//! | Reissuing | | from the new authority | |
//! | Retiring | only the new one | | the new one replaces the old one |
//! | Cancelled | as it was | | the new one is deleted |

use super::keeper::{InForce, Keeper};
use super::keyring::{HeldKey, present_path};
use super::{files, signing};
use anyhow::bail;
use isthmus_api::expiry::RotationRuntime;
use isthmus_catalog::{Catalog, Rotation, RotationStep};
use isthmus_control::rotation::{Plan, under_way};
use isthmus_transport::{Certificate, Identity};
use isthmusd_admin::certificates::call::Call;
use isthmusd_admin::certificates::key_id::key_id;
use std::sync::Arc;
use std::time::Duration;

const CONFIRMED_WITHIN: Duration = Duration::from_secs(1);
/// A key is kept for so long for a rotation that has not begun. The request that begins one takes less.
const UNCLAIMED_MAX: Duration = Duration::from_secs(15);

/// Does what the catalog asks of this node. Returns the key from which it must get a new certificate now.
pub(super) async fn follow(keeper: &Arc<Keeper>) -> Option<String> {
    if !has_work(keeper, &keeper.kvdb.catalog()) {
        keeper.state.lock().rotation = None;
        return None;
    }
    // A node that starts replays old rotations, whose authorities must not come back.
    let catalog = keeper.kvdb.confirm_within(CONFIRMED_WITHIN).await.ok()?;
    let Some(rotation) = under_way(&catalog) else {
        keeper.state.lock().rotation = None;
        if let Err(error) = keeper.on_disk(move |keeper| tidy(keeper, &catalog)).await {
            tracing::warn!(
                error = format!("{error:#}"),
                "can't tidy up after a rotation"
            );
        }
        return None;
    };
    let failure = take_step(keeper, rotation).await.err();
    let mut done = done_of(keeper, rotation);
    let key = Plan::of(rotation).key.map(str::to_owned);
    let reissue =
        key.filter(|_| rotation.step != RotationStep::Trusting && done.trusts && !done.is_reissued);
    let mut state = keeper.state.lock();
    let unrenewed = reissue
        .as_ref()
        .and(state.unrenewed.as_ref().or(state.unwritten.as_ref()));
    done.reason = (failure.map(|it| format!("{it:#}")).or(unrenewed.cloned())).unwrap_or_default();
    state.rotation = Some(done);
    reissue
}

fn has_work(keeper: &Keeper, catalog: &Catalog) -> bool {
    let in_force = keeper.in_force();
    let trusted = String::from_utf8_lossy(&in_force.identity.contents.authority);
    under_way(catalog).is_some()
        || cancelled(catalog).is_some_and(|it| trusted.contains(&addition(it)))
        || keeper.keys().0.iter().any(|it| is_stray(it, &in_force))
}

/// A key whose authority is trusted always stays: a restored snapshot of kvdb may have forgotten a rotation on which certificates depend.
fn is_stray(key: &HeldKey, in_force: &InForce) -> bool {
    key.is_next && in_force.known.iter().all(|it| key_id(it) != key.id)
}

fn cancelled(catalog: &Catalog) -> Option<&Rotation> {
    let last = catalog.access.rotation.as_ref();
    last.filter(|it| it.step == RotationStep::Cancelled)
}

/// What a rotation appends to the authority's file. Cancelling takes out exactly this, and so nothing that was there before.
fn addition(rotation: &Rotation) -> String {
    let (number, certificates) = (rotation.number, Plan::of(rotation).certificates);
    format!("\nAdded by rotation {number}\n{certificates}")
}

fn done_of(keeper: &Keeper, rotation: &Rotation) -> RotationRuntime {
    let (plan, in_force, keys) = (Plan::of(rotation), keeper.in_force(), keeper.keys());
    let new = Certificate::all_in(plan.certificates.as_bytes()).unwrap_or_default();
    let trusted = &in_force.identity.authorities;
    let mut alone = in_force.identity.contents.clone();
    alone.authority = plan.certificates.into();
    let (cluster, node) = (keeper.config.cluster.id.0, keeper.config.node_id());
    RotationRuntime {
        number: rotation.number,
        trusts: !new.is_empty() && new.iter().all(|it| trusted.contains(it)),
        has_key: plan.key.is_some_and(|key| keys.get(key).is_some()),
        needs_key: plan.key.is_some() && keys.present(&in_force.known).is_some(),
        is_reissued: plan.key.is_none_or(|key| key == in_force.issuer_key())
            && Identity::new(&keeper.files, alone, cluster, node)
                .is_ok_and(|it| it.vouches_for(&it.chain, cluster, node)),
        has_retired: *trusted == new
            && !keys
                .0
                .iter()
                .any(|it| it.is_next && Some(&*it.id) == plan.key),
        reason: String::new(),
    }
}

async fn take_step(keeper: &Arc<Keeper>, rotation: &Rotation) -> anyhow::Result<()> {
    let done = done_of(keeper, rotation);
    if !done.trusts {
        let added = addition(rotation);
        let work = move |keeper: &Keeper| {
            keeper.change("it trusts the new authority", |contents| {
                // Another node that shares the file may have been faster.
                if !String::from_utf8_lossy(&contents.authority).contains(&added) {
                    contents.authority.extend(added.bytes());
                }
            })
        };
        keeper.on_disk(work).await?;
    }
    let mut fetched = Ok(());
    if let Some(key) = Plan::of(rotation)
        .key
        .filter(|_| done.needs_key && !done.has_key)
    {
        fetched = fetch_key(keeper, key).await;
    }
    if rotation.step == RotationStep::Retiring && done.is_reissued && !done.has_retired {
        let rotation = rotation.clone();
        return keeper
            .on_disk(move |keeper| retire(keeper, Plan::of(&rotation)))
            .await;
    }
    fetched
}

async fn fetch_key(keeper: &Arc<Keeper>, id: &str) -> anyhow::Result<()> {
    let (keys, in_force) = (keeper.keys(), keeper.in_force());
    let old = keys.present(&in_force.known).map_or("", |it| &it.id);
    let proof = signing::proof(keeper, old, id)?;
    let peers = keeper.outlet.transport().map(|it| it.sessions());
    for peer in peers.unwrap_or_default() {
        let call = Call::HandOver {
            proof: proof.clone(),
        };
        if let Ok(pem) = signing::send(keeper, peer, call).await {
            let id = id.to_owned();
            let work = move |keeper: &Keeper| {
                let _lock = files::lock(&keeper.files.authority)?;
                keeper.keys().stage(&keeper.files.authority, &id, &pem)?;
                keeper.reread_keys()?;
                Ok(())
            };
            return keeper.on_disk(work).await;
        }
    }
    bail!("it reaches no node that has the new key")
}

/// The key goes first: `ca-key.pem` then always belongs to an authority in the file.
fn retire(keeper: &Keeper, plan: Plan<'_>) -> anyhow::Result<()> {
    let new = Certificate::all_in(plan.certificates.as_bytes())?;
    {
        let _lock = files::lock(&keeper.files.authority)?;
        let (keys, present) = (keeper.reread_keys()?, present_path(&keeper.files.authority));
        let next = keys
            .0
            .iter()
            .find(|it| it.is_next && Some(&*it.id) == plan.key);
        if let Some(next) = next {
            files::rename(&next.path, &present)?;
        } else if keys.present(&keeper.in_force().known).is_some() && keys.present(&new).is_none() {
            files::remove(&present)?;
        }
    }
    keeper.change("it no longer trusts the old authority", |contents| {
        contents.authority = plan.certificates.into();
    })
}

/// Undoes a cancelled rotation, and deletes the keys of authorities that never came.
fn tidy(keeper: &Keeper, catalog: &Catalog) -> anyhow::Result<()> {
    if let Some(added) = cancelled(catalog).map(addition) {
        keeper.change("the rotation was cancelled", |contents| {
            if let Ok(text) = std::str::from_utf8(&contents.authority) {
                contents.authority = text.replace(&added, "").into();
            }
        })?;
    }
    let _lock = files::lock(&keeper.files.authority)?;
    let in_force = keeper.in_force();
    for key in keeper
        .reread_keys()?
        .0
        .iter()
        .filter(|it| is_stray(it, &in_force))
    {
        let was_written = std::fs::metadata(&key.path)?.modified()?;
        let is_fresh = keeper.state.lock().prepared.elapsed() < UNCLAIMED_MAX
            || was_written.elapsed().is_ok_and(|age| age < UNCLAIMED_MAX);
        if !is_fresh {
            files::remove(&key.path)?;
        }
    }
    Ok(())
}
