//! Admission webhooks whose server is part of the application.
//!
//! While that server is stopped, a webhook that must answer would refuse every request, even the one that starts it. So it gets the
//! `failurePolicy` Ignore, and an annotation keeps its name. It gets Fail back once it was started and its Service has a ready endpoint.

use crate::kinds::Kind;
use crate::object::{Object, items, text};
use crate::selection::{Selection, is_skipped};
use crate::store;
use isthmus_resources::{Cluster, Error};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// On a configuration: the webhooks that had the policy Fail, separated by commas.
const RELAXED: &str = "isthmus.dev/relaxed-webhooks";
/// On a configuration: the application was started, or its server was seen to be down. An endpoint is then no leftover.
pub(crate) const AWAITS_SERVER: &str = "isthmus.dev/awaits-server";

/// Before the application stops: lets requests pass without its webhooks.
///
/// # Errors
/// If a configuration can't be written.
pub async fn relax(cluster: &Cluster, selection: &Selection) -> Result<(), Error> {
    edit_own(cluster, selection, &|configuration| {
        relax_in(configuration, selection);
        configuration.remove_annotation(AWAITS_SERVER);
    })
    .await
}

/// When the application starts: allows [`restore`] to make its webhooks strict again.
///
/// # Errors
/// If a configuration can't be written.
pub async fn expect_servers(cluster: &Cluster, selection: &Selection) -> Result<(), Error> {
    edit_own(cluster, selection, &|configuration| {
        if configuration.annotation(RELAXED).is_some() {
            configuration.annotate(AWAITS_SERVER, "true");
        }
    })
    .await
}

/// Restores each started webhook whose server is up. Returns the others, each with its server's namespace.
///
/// # Errors
/// If endpoints can't be read, or a configuration can't be written.
pub async fn restore(cluster: &Cluster) -> Result<Vec<(String, String)>, Error> {
    let mut waiting = Vec::new();
    for configuration in configurations(cluster).await? {
        if configuration.annotation(RELAXED).is_none() {
            continue;
        }
        let (relaxed, mut down) = (relaxed(&configuration), BTreeSet::new());
        for webhook in configuration.items(&["webhooks"]) {
            let (name, service) = (text(&webhook["name"]), &webhook["clientConfig"]["service"]);
            if relaxed.contains(name) && !service.is_null() && !is_up(cluster, service).await? {
                waiting.push((name.to_owned(), text(&service["namespace"]).to_owned()));
                down.insert(name.to_owned());
            }
        }
        let change = |it: &mut Object| {
            if it.is_marked(AWAITS_SERVER) {
                restore_in(it, &down);
            } else if down == relaxed {
                // The server has stopped, so whoever brings it up means it to run.
                it.annotate(AWAITS_SERVER, "true");
            }
            Ok(())
        };
        store::edit(cluster, &configuration, &change).await?;
    }
    Ok(waiting)
}

/// Returns whether any policy has changed.
pub(crate) fn relax_in(configuration: &mut Object, selection: &Selection) -> bool {
    let (mut names, mut has_changed) = (relaxed(configuration), false);
    for webhook in configuration.items_mut(&["webhooks"]) {
        let is_own = (webhook.get("clientConfig")).is_some_and(|it| is_served_by(it, selection));
        if is_own
            && webhook.insert("failurePolicy".to_owned(), json!("Ignore")) != Some(json!("Ignore"))
        {
            names.extend(webhook.get("name").map(|it| text(it).to_owned()));
            has_changed = true;
        }
    }
    set_relaxed(configuration, &names);
    has_changed
}

fn restore_in(configuration: &mut Object, down: &BTreeSet<String>) {
    let relaxed = relaxed(configuration);
    for webhook in configuration.items_mut(&["webhooks"]) {
        let name = webhook.get("name").map_or("", text);
        if relaxed.contains(name) && !down.contains(name) {
            webhook.insert("failurePolicy".to_owned(), json!("Fail"));
        }
    }
    set_relaxed(configuration, &(&relaxed & down));
}

fn relaxed(configuration: &Object) -> BTreeSet<String> {
    let names = configuration.annotation(RELAXED).unwrap_or_default();
    names.split_terminator(',').map(str::to_owned).collect()
}

fn set_relaxed(configuration: &mut Object, names: &BTreeSet<String>) {
    if names.is_empty() {
        configuration.remove_annotation(RELAXED);
        configuration.remove_annotation(AWAITS_SERVER);
    } else {
        configuration.annotate(RELAXED, &Vec::from_iter(names.iter().cloned()).join(","));
    }
}

fn is_served_by(client: &Value, selection: &Selection) -> bool {
    selection.has_namespace(text(&client["service"]["namespace"]))
}

async fn is_up(cluster: &Cluster, service: &Value) -> Result<bool, Error> {
    let namespaces = [text(&service["namespace"]).to_owned()];
    let slices = store::list(cluster, &Kind::endpoint_slice(), &namespaces).await?;
    let own = (slices.iter())
        .filter(|it| it.label("kubernetes.io/service-name") == service["name"].as_str());
    // An endpoint without the condition counts as ready.
    Ok(own
        .flat_map(|it| items(&it.body["endpoints"]))
        .any(|it| it["conditions"]["ready"] != false))
}

async fn edit_own(
    cluster: &Cluster,
    selection: &Selection,
    change: &(dyn Fn(&mut Object) + Sync),
) -> Result<(), Error> {
    for configuration in configurations(cluster).await? {
        let mut webhooks = configuration.items(&["webhooks"]).iter();
        if !is_skipped(&configuration)
            && webhooks.any(|it| is_served_by(&it["clientConfig"], selection))
        {
            let edit = |it: &mut Object| {
                change(it);
                Ok(())
            };
            store::edit(cluster, &configuration, &edit).await?;
        }
    }
    Ok(())
}

/// None for somebody whose rights end at a namespace.
async fn configurations(cluster: &Cluster) -> Result<Vec<Object>, Error> {
    let mut all = Vec::new();
    for kind in Kind::webhook_configurations() {
        match store::list(cluster, &kind, &[]).await {
            Err(error) if error.code() == Some(403) => {}
            found => all.extend(found?),
        }
    }
    Ok(all)
}
