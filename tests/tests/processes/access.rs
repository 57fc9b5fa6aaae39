//! Who may use the admin API, shown with curl and `domain-ctl`: the `roles`, `refusals` of bad credentials, their `expiry`, `login`, and `loopback`.

mod expiry;
mod login;
mod loopback;
mod refusals;
mod roles;

use crate::processes::rounds::SOON;
use isthmus_api::credentials::sha256;
use isthmus_api::{Credential, EventList};
use isthmus_engine::NodeId;
use isthmus_transport::{Authority, NODE_LIFETIME};
use serde_json::json;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use tests::cluster::config::CLUSTER_ID;
use tests::cluster::{Cluster, Options};
use tests::patience::wait_until;
use tests::{Node, http, tool};

const JSON: &str = "content-type: application/json";

/// A cluster whose nodes serve HTTPS, with more in their configuration.
pub fn start(more: &str) -> Cluster {
    let options = Options::with_volume(1 << 20).with_configuration(more);
    let mut cluster = Cluster::lay_out(&options);
    let tls = cluster.folder().join("tls");
    for node in Node::ALL {
        let file = cluster.folder().join(format!("{}.toml", node.name()));
        let listen = format!("[listen]\nhttps = \"{}\"", address(&cluster, node));
        let text = fs::read_to_string(&file).unwrap();
        fs::write(file, text.replace("[listen]", &listen)).unwrap();
        for end in [".pem", "-key.pem"] {
            fs::remove_file(tls.join(format!("{}{end}", node.name()))).unwrap();
        }
        issue(&cluster, &tls, node);
        cluster.start_node(node);
    }
    cluster.until_ready(&options);
    cluster
}

fn issue(cluster: &Cluster, folder: &Path, node: Node) {
    let (id, hosts) = (
        NodeId(node.index() as u32 + 1),
        [address(cluster, node).ip().to_string()],
    );
    let authority = Authority::load(folder, CLUSTER_ID).unwrap();
    authority
        .issue_for(folder, node.name(), id, &hosts, NODE_LIFETIME)
        .unwrap();
}

fn address(cluster: &Cluster, node: Node) -> SocketAddr {
    SocketAddr::new(cluster.addresses(node).api().ip(), 9443)
}

pub fn url(cluster: &Cluster, node: Node, path: &str) -> String {
    format!("https://{}{path}", address(cluster, node))
}

pub fn token(cluster: &Cluster, arguments: &str) -> String {
    let words = ["create", "token"].into_iter().chain(arguments.split(' '));
    cluster.done(&words.collect::<Vec<_>>()).trim().to_owned()
}

/// Registers `NAME.pem`, whose key is `NAME.key`, and returns its digest.
fn certificate(cluster: &Cluster, name: &str, role: Option<&str>) -> String {
    let made = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
    let file = cluster.folder().join(name);
    fs::write(file.with_extension("pem"), made.cert.pem()).unwrap();
    fs::write(file.with_extension("key"), made.signing_key.serialize_pem()).unwrap();
    let digest = sha256(made.cert.der());
    register(cluster, name, role, &digest);
    digest
}

fn register(cluster: &Cluster, name: &str, role: Option<&str>, digest: &str) {
    let wanted = json!({"name": name, "kind": "certificate", "sha256": digest, "role": role, "volumes": ["demo"], "lifetime_seconds": 3600});
    http::post::<Credential>(
        cluster.addresses(Node::A1).api(),
        "/v1/credentials",
        &wanted,
    )
    .unwrap();
}

/// The status and the body.
pub fn curl(cluster: &Cluster, url: &str, arguments: &[&str]) -> (u16, String) {
    let mut curl = tool::command(None, SOON, "curl");
    curl.args(["-q", "--cacert", "tls/ca.pem"])
        .current_dir(cluster.folder());
    answer(curl.arg(url).args(arguments))
}

fn answer(curl: &mut std::process::Command) -> (u16, String) {
    let output = curl
        .args(["-sS", "--noproxy", "*", "-w", "\n%{http_code}"])
        .output()
        .unwrap();
    let text = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
    let (body, status) = text.rsplit_once('\n').unwrap();
    (status.parse().unwrap(), body.to_owned())
}

/// Waits for an event by `who` whose subject and reason have these words.
#[track_caller]
pub fn in_the_trail(cluster: &Cluster, who: &str, words: &str) {
    wait_until(&format!("{who}: {words}"), SOON, || {
        let list: EventList = cluster.get(&["get", "events"])?;
        assert_eq!(list.broken_at, None);
        let mut theirs = list.items.into_iter().filter(|it| it.who.starts_with(who));
        theirs.find(|it| format!("{}: {}", it.what, it.why).contains(words))
    });
}
