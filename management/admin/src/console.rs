//! Serves the web page, whose files are in `management/admin/console` (decision 48). They hold nothing of the cluster but the addresses of its
//! nodes, so they need no credential; the page gets all else from the API.
//!
//! [`siblings`] lets the page go on at another node.

pub mod siblings;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use siblings::Siblings;
use std::sync::Arc;

macro_rules! files {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../console/", $name)))),*]
    };
}

const INDEX: &str = include_str!("../console/index.html");
/// Stands in [`INDEX`] for the addresses of the other nodes.
const SIBLINGS_MARK: &str = "{siblings}";
const FILES: &[(&str, &str)] = files![
    "actions.js",
    "activity.js",
    "advice.js",
    "api.js",
    "backups.js",
    "chart.js",
    "copies.js",
    "deleted.js",
    "dialog.js",
    "dom.js",
    "events.js",
    "far.js",
    "icon.svg",
    "inventory.js",
    "jobs.js",
    "links.js",
    "login.js",
    "machines.js",
    "main.js",
    "maintenance.js",
    "nodes.js",
    "outcome.js",
    "outside.js",
    "overview.js",
    "picture.js",
    "plans.js",
    "progress.js",
    "protection.js",
    "restore.js",
    "results.js",
    "schedules.js",
    "selection.js",
    "several.js",
    "state.js",
    "style.css",
    "table.js",
    "timeline.js",
    "usage.js",
    "volume.js",
    "volumes.js",
    "words.js",
];

/// The page at `/`, and what it loads.
pub fn router(siblings: Arc<Siblings>) -> Router {
    let index = Router::new().route("/", get(index));
    let all = FILES.iter().fold(index, |router, &(name, text)| {
        let serve = move || async move { file(name, text, "") };
        router.route(&format!("/console/{name}"), get(serve))
    });
    all.with_state(siblings)
}

async fn index(State(siblings): State<Arc<Siblings>>, headers: HeaderMap) -> Response {
    let origins = siblings.origins(&headers).await;
    // A content policy can't name an IPv6 address, only its port.
    let sources = origins
        .iter()
        .map(|it| match it.split_once('[').zip(it.split_once(']')) {
            Some(((scheme, _), (_, port))) => format!(" {scheme}*{port}"),
            None => format!(" {it}"),
        });
    let text = INDEX.replace(SIBLINGS_MARK, &origins.join(" "));
    // Otherwise the browser finds the modules one level of imports at a time.
    let modules = FILES.iter().filter(|(name, _)| name.ends_with(".js"));
    let preloads = modules.map(|(name, _)| format!("</console/{name}>; rel=modulepreload"));
    let preloads = [(header::LINK, preloads.collect::<Vec<_>>().join(", "))];
    file("index.html", (preloads, text), &sources.collect::<String>())
}

fn file(name: &str, text: impl IntoResponse, siblings: &str) -> Response {
    let kind = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    let policy = format!(
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'{siblings}; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"
    );
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CONTENT_SECURITY_POLICY, &policy),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::X_FRAME_OPTIONS, "DENY"),
        // After an upgrade, the page must match the API.
        (header::CACHE_CONTROL, "no-cache"),
    ];
    (headers, text).into_response()
}
