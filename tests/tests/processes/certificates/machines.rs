//! A cluster as it is installed: each node has its own files and serves HTTPS, and only data nodes have the authority's key.

use crate::processes::configuration::edit;
use crate::processes::rounds::SOON;
use isthmus_api::expiry::{CertificateList, CertificateStatus};
use std::fs;
use std::path::PathBuf;
use tests::cluster::{Cluster, Options};
use tests::{Node, http, tool};

/// Starts it, with more keys under `[tls]` for some nodes. Its first certificates name no host, as those of the first release.
pub fn start(options: &Options, tls: &[(Node, &str)]) -> Cluster {
    let mut cluster = Cluster::lay_out(options);
    for node in Node::ALL {
        let name = node.name();
        fs::create_dir(file(&cluster, node, "")).unwrap();
        let mut names = vec![
            "ca.pem".to_owned(),
            format!("{name}.pem"),
            format!("{name}-key.pem"),
        ];
        names.extend((node != Node::W1).then(|| "ca-key.pem".to_owned()));
        for name in names {
            fs::copy(
                cluster.folder().join("tls").join(&name),
                file(&cluster, node, &name),
            )
            .unwrap();
        }
        edit(&cluster, node, "\"tls/", &format!("\"{name}-tls/"));
        let more = tls.iter().find(|it| it.0 == node).map_or("", |it| it.1);
        let https = format!(
            "https = \"{}:9443\"\n[tls]\n{more}",
            cluster.addresses(node).api().ip()
        );
        edit(&cluster, node, "[tls]", &https);
        cluster.start_node(node);
    }
    cluster.until_ready(options);
    cluster
}

pub fn file(cluster: &Cluster, node: Node, name: &str) -> PathBuf {
    cluster.folder().join(format!("{}-tls/{name}", node.name()))
}

pub fn read(cluster: &Cluster, node: Node, name: &str) -> String {
    fs::read_to_string(file(cluster, node, name)).unwrap()
}

pub fn list(cluster: &Cluster) -> Option<CertificateList> {
    cluster.get(&["get", "certificates"])
}

pub fn certificate(cluster: &Cluster, node: Node) -> Option<CertificateStatus> {
    list(cluster)?
        .items
        .into_iter()
        .find(|it| it.name == node.name())
}

/// Whether curl accepts the node by its address, trusting this file alone.
pub fn is_verified(cluster: &Cluster, node: Node, authority: &str) -> bool {
    let url = format!("https://{}:9443/ca.pem", cluster.addresses(node).api().ip());
    let mut curl = tool::command(None, SOON, "curl");
    curl.args(["-q", "-sf", "--noproxy", "*", "--cacert", authority, &url]);
    curl.current_dir(cluster.folder())
        .output()
        .unwrap()
        .status
        .success()
}

/// The values of a node's series that begin so.
pub fn metric(cluster: &Cluster, node: Node, begin: &str) -> Vec<f64> {
    let page = http::text(cluster.addresses(node).api(), "/metrics").unwrap();
    let lines = page.lines().filter(|it| it.starts_with(begin));
    lines
        .map(|it| it.rsplit(' ').next().unwrap().parse().unwrap())
        .collect()
}
