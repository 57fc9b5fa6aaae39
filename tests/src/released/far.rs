//! A pair with two far points of [`content`], and the messages that its clusters exchanged.

mod proxy;

use super::archive::{self, Archive};
use super::{VOLUME, content, run};
use crate::Node;
use crate::cluster::Options;
use crate::pair::Pair;
use std::fs;
use std::path::Path;

/// The protection of [`VOLUME`].
pub const PROTECTION: &str = "shop";
const ARCHIVES: [&str; 2] = ["near.tar.xz", "far.tar.xz"];

/// Writes both clusters' archives, and `peering.jsonl`.
pub fn keep(to: &Path) {
    let mut pair = Pair::start_apart(&archive::options(content::BYTES));
    let (sender, exchanges) = std::sync::mpsc::channel();
    let [near, far] = [&pair.near, &pair.far].map(|it| proxy::start(it, sender.clone()));
    pair.join(&["--address", &far], &["--own-address", &near]);
    content::write(&pair.near, VOLUME, 1);
    run(
        &pair.near,
        &format!(
            "create protection {PROTECTION} --peer far --cron @yearly --keep-remote 10 --volume {VOLUME}"
        ),
    );
    pair.near
        .done(&["sync", "protection", PROTECTION, "--wait"]);
    content::write(&pair.near, VOLUME, 2);
    pair.near
        .done(&["sync", "protection", PROTECTION, "--wait"]);
    pair.far.done(&["verify", "protection", PROTECTION]);
    let lines = String::from_iter(exchanges.try_iter().map(|it| format!("{it}\n")));
    fs::write(to.join("peering.jsonl"), lines).expect("it is writable");
    for (cluster, name) in [&mut pair.near, &mut pair.far].into_iter().zip(ARCHIVES) {
        // The peer trusts only this authority.
        archive::pack(cluster, &to.join(name), &["tls/ca.pem", "tls/ca-key.pem"]);
    }
}

/// Starts the pair recorded in this folder, and tells each end the other's new addresses. They keep their tokens.
#[must_use]
pub fn start(folder: &Path) -> Pair {
    let archives = ARCHIVES.map(|name| Archive::unpack(&folder.join(name)));
    let [near, far] = [0, 1].map(|end| {
        archives[end].launch(&Options {
            https: true,
            is_second: end == 1,
            ..archives[end].options()
        })
    });
    for (cluster, archive, peer, name) in [
        (&near, &archives[0], &far, "far"),
        (&far, &archives[1], &near, "near"),
    ] {
        cluster.until_ready(&archive.options());
        let addresses = Node::DATA.map(|node| format!("https://{}", peer.addresses(node).https()));
        cluster.done(&["set", "peer", name, "--address", &addresses.join(",")]);
    }
    Pair { near, far }
}
