//! A flattened clone whose replica at `b1` is in sync but empty, as version 0.3 could leave it.

use super::{CLONE, SNAPSHOT, SOON, VOLUME, archive, content, run};
use crate::Node;
use crate::cluster::Cluster;
use std::path::Path;

/// Writes `empty-clone.tar.xz`, in which [`CLONE`] should hold version 1 of [`content`].
///
/// # Panics
/// If the programs do not have that fault.
pub fn keep(to: &Path) {
    let mut cluster = Cluster::start(&archive::options(content::BYTES));
    content::write(&cluster, VOLUME, 1);
    run(
        &cluster,
        &format!("create snapshot {SNAPSHOT} --volume {VOLUME}"),
    );
    cluster.until_in_sync(SOON);
    cluster.stop_node(Node::B1);
    cluster.until_created(
        &["create", "volume", CLONE, "--from-snapshot", SNAPSHOT],
        SOON,
    );
    run(&cluster, &format!("flatten volume {CLONE} --wait"));
    content::check_at(&cluster, Node::A1, CLONE, &content::image(1));
    cluster.start_node(Node::B1);
    cluster.until_in_sync(SOON);
    let file = to.join("empty-clone.tar.xz");
    archive::pack(&mut cluster, &file, &[]);
    drop(cluster);

    let cluster = archive::Archive::unpack(&file).start();
    content::check_at(&cluster, Node::A1, CLONE, &content::image(1));
    content::check_at(&cluster, Node::B1, CLONE, &content::image(0));
}
