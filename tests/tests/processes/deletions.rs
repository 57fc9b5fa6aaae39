//! Deleted volumes can be brought back, until their time is over or their room is needed.

use crate::processes::rounds::{DEMO, SOON};
use isthmus_api::{DeletedVolumeList, VolumeList};
use tests::cluster::{Cluster, Options};
use tests::nbd::Session;
use tests::patience::wait_until;
use tests::{Node, verify};

fn write(cluster: &Cluster, name: &str, byte: u8) {
    let mut session = verify::open(&cluster.nbd(Node::A1), name, SOON);
    session.write(0, &[byte; 4096]).expect("it is served");
    session.close();
}

fn read(cluster: &Cluster, node: Node, name: &str) -> u8 {
    let (mut session, mut block) = (verify::open(&cluster.nbd(node), name, SOON), [0; 4096]);
    session.read(0, &mut block).expect("it is served");
    session.close();
    assert_eq!(block, [block[0]; 4096]);
    block[0]
}

fn deleted(cluster: &Cluster) -> Vec<u64> {
    let list: DeletedVolumeList = wait_until("they are listed", SOON, || {
        cluster.get(&["get", "volumes", "--deleted"])
    });
    list.items.iter().map(|volume| volume.id).collect()
}

fn until_kept(cluster: &Cluster, ids: &[u64]) {
    wait_until("the others are erased", SOON, || {
        (deleted(cluster) == ids).then_some(())
    });
}

fn selected(cluster: &Cluster, selector: &str) -> Vec<String> {
    let list: VolumeList = wait_until("they are listed", SOON, || {
        cluster.get(&["get", "volumes", "-l", selector])
    });
    list.items.into_iter().map(|volume| volume.name).collect()
}

#[test]
fn a_deleted_volume_comes_back_at_the_other_site_after_a_restart_and_a_failover() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    cluster.done(&["label", "volume", DEMO, "app=shop"]);
    for byte in [1, 2] {
        write(&cluster, DEMO, byte);
        cluster.until_in_sync(SOON);
        cluster.until_done(&["delete", "volume", DEMO], SOON);
        assert!(cluster.volume(DEMO).is_none());
        wait_until("nobody can open it", SOON, || {
            Session::open(&cluster.nbd(Node::A1), DEMO).err()
        });
        cluster.done(&["create", "volume", DEMO, "--size", "16MiB"]);
        assert_eq!(read(&cluster, Node::A1, DEMO), 0);
    }
    assert_eq!(deleted(&cluster), [1, 2]);

    cluster.kill(Node::B1);
    cluster.start_node(Node::B1);
    cluster.until_in_sync(SOON);
    cluster.kill(Node::A1);
    cluster.deactivate(Node::A1);

    let said = cluster.refused(&["undelete", "volume", DEMO]);
    assert!(said.contains("choose one with --id"), "{said}");
    let said = cluster.refused(&["undelete", "volume", DEMO, "--id", "1"]);
    assert!(said.contains("with --as"), "{said}");
    cluster.done(&["undelete", "volume", DEMO, "--id", "1", "--as", "first"]);
    cluster.done(&["undelete", "volume", DEMO, "--as", "second"]);
    let bytes = ["first", "second", DEMO].map(|name| read(&cluster, Node::B1, name));
    assert_eq!(bytes, [1, 2, 0]);
    assert_eq!(selected(&cluster, "app=shop"), ["first"]);
    assert_eq!(selected(&cluster, "!app"), [DEMO, "second"]);
}

#[test]
fn deleted_volumes_are_erased_on_request_in_time_and_for_room() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20).on_lossy_disks(2 << 30));
    for name in ["kept", "brief", "twice", "now"] {
        cluster.done(&["create", "volume", name, "--size", "4MiB"]);
    }
    cluster.done(&["delete", "volume", "kept"]);
    cluster.done(&["delete", "volume", "brief", "--keep", "1s"]);
    cluster.done(&["delete", "volume", "twice"]);
    cluster.done(&["delete", "volume", "twice", "--now"]);
    cluster.done(&["delete", "volume", "now", "--now"]);
    until_kept(&cluster, &[2]);
    let folders = |node| {
        let paths = cluster.disk(node).paths();
        Vec::from_iter((1..=5).filter(|id| {
            paths
                .iter()
                .any(|path| path.starts_with(&format!("volumes/{id}/")))
        }))
    };
    let until_left = |ids: &[u64]| {
        wait_until("their files are gone", SOON, || {
            Node::DATA
                .into_iter()
                .all(|node| folders(node) == ids)
                .then_some(())
        });
    };
    until_left(&[1, 2]);

    cluster.disk(Node::B1).set_free(16 << 20);
    until_kept(&cluster, &[]);
    until_left(&[1]);
    let events = cluster.done(&["get", "events"]);
    assert!(events.contains("the disk of b1 is nearly full"), "{events}");
}
