//! A device's way to its volume: through this machine's node, and through the site's other nodes while that one is down.
//!
//! It never connects to another site, so deactivating this one stops its I/O.

use crate::cluster::Cluster;
use isthmus_api::{CertificateFiles, Node};
use isthmus_attach::route::{Forwarding, Place, Places, Route, Standing};
use isthmus_attach::tls::TlsFiles;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

const REFRESH_EVERY: Duration = Duration::from_secs(60);
/// While the API or a node does not answer.
const RETRY_EVERY: Duration = Duration::from_secs(5);

/// The route to `export`, beginning at the node `own`. A thread keeps its addresses current.
pub fn through_site(cluster: Cluster, own: Place, export: String) -> io::Result<Route> {
    let files = cluster
        .local_node()
        .ok()
        .and_then(|it| it.certificate_files);
    let tls = files.clone().map(|it| TlsFiles {
        authority: it.authority.into(),
        certificate: it.certificate.into(),
        key: it.key.into(),
    });
    let known: Places = Arc::new(Mutex::new(vec![own]));
    let places = Arc::downgrade(&known);
    thread::Builder::new()
        .name("places".to_owned())
        .spawn(move || {
            while let Some(places) = places.upgrade() {
                let nodes = cluster.nodes().unwrap_or_default();
                let is_complete = learn(&mut places.lock(), &nodes, files.as_ref());
                thread::sleep(if is_complete {
                    REFRESH_EVERY
                } else {
                    RETRY_EVERY
                });
            }
        })?;
    let tell = |standing| {
        if let Standing::Connected(node) = standing {
            tracing::info!("connected to {node}");
        }
    };
    Ok(Route::new(export, tls, known, Box::new(tell)).returning_to_first())
}

/// Replaces all places but the first. Returns whether every node's address is known. A node that is down keeps its old one.
fn learn(places: &mut Vec<Place>, nodes: &[Node], files: Option<&CertificateFiles>) -> bool {
    let Some(own) = nodes.iter().find(|it| it.name == places[0].node) else {
        return false;
    };
    let (old, mut is_complete) = (places.split_off(1), true);
    for node in nodes
        .iter()
        .filter(|it| it.domain == own.domain && it.id != own.id)
    {
        let secured = node.nbds_address.clone().zip(files).map(|(address, it)| {
            (
                address,
                Some(format!("n{}.{}.isthmus", node.id, it.cluster)),
            )
        });
        let way = node
            .plain_nbd_from(own)
            .map(|address| (address, None))
            .or(secured);
        let place = way.map(|(address, tls_name)| Place {
            node: node.name.clone(),
            address,
            tls_name,
            holds_replica: false,
            forwarding: Forwarding::Never,
        });
        let place = place.or_else(|| old.iter().find(|it| it.node == node.name).cloned());
        is_complete &= place.is_some() || node.answers;
        places.extend(place);
    }
    is_complete
}
