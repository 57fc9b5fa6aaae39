//! The other places where this cluster serves the page. A page from one of them may call this node, and so outlives its own.
//!
//! Over HTTPS these are the nodes' HTTPS addresses. On loopback they are only the nodes on this machine: the loopback port of a node
//! elsewhere may belong to anyone here.

use crate::access::ClusterAccess;
use crate::guard::browser::{self, FromSibling};
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use isthmus_advice::observation::Observations;
use isthmus_catalog::{Catalog, NodeRecord};
use isthmus_engine::NodeId;
use isthmusd_data_path::pages::Span;
use parking_lot::Mutex;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Strangers can make this node ask the others for their addresses, but no more often than this.
const ASK_PERIOD: Duration = Duration::from_secs(10);
/// A dead node delays the page by no more than this.
const ANSWER_WITHIN: Duration = Duration::from_millis(150);
/// Keeps the content policy within what proxies accept as a header.
const ORIGINS_MAX: usize = 48;
const HEADERS_ALLOWED: &str = "authorization, content-type, isthmus-request-id, isthmus-caller";

/// The siblings of one listener.
pub struct Siblings {
    cluster: Arc<dyn ClusterAccess>,
    is_https: bool,
    asked: Mutex<Option<Instant>>,
}

/// Answers a sibling's preflight, and lets its page read the answers. The guard still judges who calls.
pub async fn admit(
    State(siblings): State<Arc<Siblings>>,
    mut request: Request,
    next: Next,
) -> Response {
    let Some(origin) = request.headers().get(header::ORIGIN).cloned() else {
        return next.run(request).await;
    };
    let headers = request.headers().clone();
    let known = siblings.origins(&headers).await;
    if !known.iter().any(|it| *it == origin) {
        return next.run(request).await;
    }
    let mut response = if request.method() == Method::OPTIONS {
        let allowed = [
            (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, POST, DELETE"),
            (header::ACCESS_CONTROL_ALLOW_HEADERS, HEADERS_ALLOWED),
            (header::ACCESS_CONTROL_MAX_AGE, "600"),
        ];
        (StatusCode::NO_CONTENT, allowed).into_response()
    } else {
        request.extensions_mut().insert(FromSibling);
        next.run(request).await
    };
    let (headers, text) = (response.headers_mut(), HeaderValue::from_static);
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, text("true"));
    headers.append(header::VARY, text("origin"));
    response
}

impl Siblings {
    /// Of a listener with or without TLS.
    pub fn new(cluster: Arc<dyn ClusterAccess>, is_https: bool) -> Arc<Siblings> {
        let asked = Mutex::new(None);
        Arc::new(Siblings {
            cluster,
            is_https,
            asked,
        })
    }

    /// Their origins, which are safe to put into a header or an attribute.
    pub async fn origins(&self, headers: &HeaderMap) -> Vec<String> {
        let (catalog, host) = (self.cluster.local(), browser::host(headers));
        let mut origins = if self.is_https {
            self.ask_now_and_then().await;
            over_https(&catalog, &self.cluster.heard(), host)
        } else {
            on_loopback(&catalog, self.cluster.this_node())
        };
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".:/-[]".contains(&byte);
        origins.retain(|origin| origin.bytes().all(is_plain));
        origins.truncate(ORIGINS_MAX);
        origins
    }

    async fn ask_now_and_then(&self) {
        {
            let mut asked = self.asked.lock();
            if asked.is_some_and(|at| at.elapsed() < ASK_PERIOD) {
                return;
            }
            *asked = Some(Instant::now());
        }
        let cluster = Arc::clone(&self.cluster);
        let asking = tokio::spawn(async move { cluster.observe_some(Span::NONE).await });
        // If it takes longer, it still serves the next request.
        let _ = tokio::time::timeout(ANSWER_WITHIN, asking).await;
    }
}

fn over_https(catalog: &Catalog, heard: &Observations, host: &str) -> Vec<String> {
    let port = host.rsplit_once(':').and_then(|it| it.1.parse().ok());
    let (mut origins, mut aliases) = (Vec::new(), Vec::new());
    for (id, record) in catalog.nodes.iter().filter(|(_, it)| !it.is_diskless) {
        match heard.get(id).and_then(|it| it.runtime.as_ref()) {
            Some(said) => {
                origins.extend(said.https_url.clone());
                aliases.extend(said.https_aliases.iter().cloned());
            }
            // It may have died before this node heard from it, with its page still open. Nodes usually share their port.
            None => origins.extend(peer_address(record).map(|peer| {
                let address = SocketAddr::new(peer.ip(), port.unwrap_or(443));
                format!("https://{address}")
            })),
        }
    }
    let as_browsers_write = |url: String| url.strip_suffix(":443").unwrap_or(&url).to_owned();
    origins.extend(aliases);
    origins.into_iter().map(as_browsers_write).collect()
}

fn on_loopback(catalog: &Catalog, this_node: NodeId) -> Vec<String> {
    let own = catalog.nodes.get(&this_node).and_then(peer_address);
    let is_here =
        |peer: SocketAddr| peer.ip().is_loopback() || own.is_some_and(|it| it.ip() == peer.ip());
    let here = (catalog.nodes.values()).filter(|it| peer_address(it).is_some_and(is_here));
    let apis = here.filter_map(|record| record.api_address.parse::<SocketAddr>().ok());
    let apis: Vec<SocketAddr> = apis.filter(|api| api.ip().is_loopback()).collect();
    let named = apis.iter().filter(|api| api.ip() == Ipv4Addr::LOCALHOST);
    let named = named.map(|api| format!("http://localhost:{}", api.port()));
    let numbered = apis.iter().map(|api| format!("http://{api}"));
    numbered.chain(named).collect()
}

fn peer_address(record: &NodeRecord) -> Option<SocketAddr> {
    record.peer_address.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{formed, heard, runtime};

    fn with_peers(addresses: [&str; 3]) -> Catalog {
        let mut catalog = formed();
        for (id, address) in (1..).zip(addresses) {
            catalog.nodes.get_mut(&NodeId(id)).unwrap().peer_address = address.to_owned();
        }
        catalog
    }

    #[test]
    fn the_loopback_port_of_a_node_on_another_machine_is_no_sibling() {
        let catalog = with_peers(["10.0.1.10:9540", "10.0.2.10:9540", "10.0.1.10:9541"]);
        assert_eq!(
            on_loopback(&catalog, NodeId(1)).join(" "),
            "http://127.0.0.1:9440 http://127.0.0.1:9442 http://localhost:9440 http://localhost:9442"
        );
    }

    #[test]
    fn over_https_a_node_counts_by_what_it_said_or_else_by_its_address() {
        let catalog = with_peers(["10.0.1.10:9540", "10.0.2.10:9540", "[fd00::3]:9540"]);
        let mut a1 = runtime(1);
        a1.https_url = Some("https://10.0.1.10:443".to_owned());
        a1.https_aliases = vec!["https://a1.example.com:443".to_owned()];
        let said = [(NodeId(1), heard(a1)), (NodeId(2), heard(runtime(2)))];
        assert_eq!(
            over_https(&catalog, &said.into(), "10.0.2.10:9443").join(" "),
            "https://10.0.1.10 https://[fd00::3]:9443 https://a1.example.com"
        );
    }
}
