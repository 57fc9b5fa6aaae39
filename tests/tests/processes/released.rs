//! What the first release left behind works with this version.

use crate::rounds::SOON;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use tests::patience::wait_until;
use tests::released::{self, REGION_SECTORS, VOLUME, interface};
use tests::{Node, binaries, load, verify};

fn kept(name: &str) -> PathBuf {
    binaries::workspace()
        .join("tests/released/e5612b3")
        .join(name)
}

#[test]
fn data_directories_of_the_first_release_killed_at_work_open_whole() {
    let mut cluster = released::open_data(&kept("data.tar.xz"));
    let history = released::history();
    for node in Node::DATA {
        let mut session = verify::open(&cluster.nbd(node), VOLUME, SOON);
        verify::check(&mut session, &mut load::lock(&history), 0..REGION_SECTORS);
        session.close();
    }
    let updates = cluster.updates().expect("the API answers").items;
    assert_eq!(updates.len(), 2, "its past is there: {updates:?}");
    // What is written now is read by the release that wrote it first, until the level rises.
    let status = cluster.status().expect("the API answers");
    assert_eq!((status.level, status.level_newest), (1, 3));
    cluster.done(&["upgrade", "finish"]);
    // From here on each start says more of the node.
    cluster.stop_node(Node::B1);
    cluster.start_node(Node::B1);
    cluster.until_in_sync(SOON);
    let level = wait_until("all know it", SOON, || cluster.status());
    assert_eq!(level.level, 2);
}

#[test]
fn nothing_is_gone_that_people_write_against_the_first_release() {
    let isthmusd = binaries::isthmusd();
    let programs = isthmusd.parent().expect("a program lies in a folder");
    let openapi = binaries::workspace().join("node/src/api/openapi.json");
    let openapi = fs::read_to_string(openapi).expect("the API's description");
    let today = interface::interface(programs, &openapi);
    let released = read(&kept("interface.txt"));
    assert!(released.len() > 500, "{} lines", released.len());
    let gone: Vec<&String> = released.difference(&today).collect();
    assert!(gone.is_empty(), "gone: {gone:#?}");
}

fn read(file: &Path) -> BTreeSet<String> {
    let text = fs::read_to_string(file).expect("what was released is in the tree");
    text.lines().map(str::to_owned).collect()
}
