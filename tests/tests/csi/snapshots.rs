//! Snapshots, clones, group snapshots and changed blocks. Calls are repeated at a second controller.

use crate::csi::requests::{
    MIB, delete_volume, deletion, fill, filling, from_source, map, snapshot, strings, take,
};
use crate::csi::used::Used;
use isthmus_api::{DeletedVolumeList, SnapshotList};
use isthmus_csi_interface::v1::group_controller_client::GroupControllerClient;
use isthmus_csi_interface::v1::snapshot_metadata_client::SnapshotMetadataClient;
use isthmus_csi_interface::v1::*;
use std::fs;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::tool::run;
use tonic::Code;

struct Rig {
    driver: Driver,
    other: Driver,
    cluster: Cluster,
}

impl Rig {
    fn start() -> Rig {
        let cluster = Cluster::start(&Options::with_volume(1 << 20));
        Rig {
            driver: Driver::start(&cluster, Node::A1),
            other: Driver::start(&cluster, Node::B1),
            cluster,
        }
    }

    fn raw(&self, name: &str) -> Used {
        Used::new(&self.cluster, Node::A1, name, csi::block())
    }

    /// Creates the volume at one controller, and finds it at the other.
    fn create(&self, request: &CreateVolumeRequest) {
        let [first, second] = [&self.driver, &self.other]
            .map(|it| it.done(it.controller().create_volume(request.clone())));
        assert_eq!(first, second);
        assert_eq!(
            first.volume.unwrap().content_source,
            request.volume_content_source
        );
    }

    fn refuses(&self, code: Code, request: CreateVolumeRequest) -> String {
        self.driver
            .refused(code, self.driver.controller().create_volume(request))
    }

    fn snapshots(&self) -> Vec<String> {
        let list: SnapshotList = self.cluster.get(&["get", "snapshots"]).unwrap();
        list.items.into_iter().map(|it| it.name).collect()
    }

    /// The blocks that hold data, or that changed since `base`, from this offset on.
    fn blocks(&self, base: Option<&str>, id: &str, starting_offset: i64) -> Result<Vec<i64>, Code> {
        let mut client = SnapshotMetadataClient::new(self.driver.channel());
        let (id, max_results, mut all) = (id.to_owned(), 1, Vec::new());
        let listed = self.driver.run(async {
            if let Some(base) = base {
                let request = GetMetadataDeltaRequest {
                    base_snapshot_id: base.to_owned(),
                    target_snapshot_id: id,
                    starting_offset,
                    max_results,
                };
                let mut stream = client.get_metadata_delta(request).await?.into_inner();
                while let Some(message) = stream.message().await? {
                    all.push(message.block_metadata);
                }
            } else {
                let request = GetMetadataAllocatedRequest {
                    snapshot_id: id,
                    starting_offset,
                    max_results,
                };
                let mut stream = client.get_metadata_allocated(request).await?.into_inner();
                while let Some(message) = stream.message().await? {
                    assert_eq!(message.volume_capacity_bytes, 64 * MIB);
                    all.push(message.block_metadata);
                }
            }
            Ok::<_, tonic::Status>(())
        });
        listed.map_err(|it| it.code())?;
        assert!(all.iter().all(|it| it.len() <= 1), "max_results counts");
        Ok(all
            .iter()
            .flatten()
            .flat_map(|it| it.byte_offset / 4096..(it.byte_offset + it.size_bytes) / 4096)
            .collect())
    }
}

#[test]
fn a_snapshot_outlives_its_volume_and_is_listed_cloned_and_deleted() {
    let rig = Rig::start();
    let (cluster, driver) = (&rig.cluster, &rig.driver);
    rig.raw("db").create(driver, 8 * MIB);
    fill(cluster, "db", 3, 1);
    let first = take(driver, "one", "db", &[]);
    assert_eq!(
        (&*first.snapshot_id, first.size_bytes, first.ready_to_use),
        ("db@one", 8 * MIB, true)
    );
    fill(cluster, "db", 3, 2);
    assert_eq!(take(&rig.other, "one", "db", &[]), first);
    take(driver, "two", "db", &[]);
    take(driver, "Three!", "demo", &[]);
    for (code, request) in [
        (Code::AlreadyExists, snapshot("one", "demo", &[])),
        (Code::NotFound, snapshot("four", "missing", &[])),
        (Code::InvalidArgument, snapshot("", "db", &[])),
        (Code::InvalidArgument, snapshot("four", "", &[])),
        (
            Code::InvalidArgument,
            snapshot("four", "db", &[("freeze", "please")]),
        ),
        (
            Code::FailedPrecondition,
            snapshot("four", "db", &[("repository", "missing")]),
        ),
    ] {
        driver.refused(code, driver.controller().create_snapshot(request));
    }

    let mut request = ListSnapshotsRequest {
        max_entries: 1,
        source_volume_id: "db".to_owned(),
        ..Default::default()
    };
    for (id, is_last) in [("db@one", false), ("db@two", true)] {
        let page = driver.done(driver.controller().list_snapshots(request.clone()));
        assert_eq!(
            Vec::from_iter(
                page.entries
                    .iter()
                    .map(|it| &it.snapshot.as_ref().unwrap().snapshot_id)
            ),
            [id]
        );
        assert_eq!(page.next_token.is_empty(), is_last);
        request.starting_token = page.next_token;
    }

    let copy = from_source(&rig.raw("copy"), "db", 8 * MIB);
    rig.create(&copy);
    assert_eq!(filling(cluster, "copy", 3), 2);
    assert_eq!(rig.snapshots().len(), 3, "the clone's own snapshot is gone");
    rig.refuses(
        Code::AlreadyExists,
        from_source(&rig.raw("copy"), "db@one", 8 * MIB),
    );
    rig.refuses(
        Code::AlreadyExists,
        CreateVolumeRequest {
            volume_content_source: None,
            ..copy
        },
    );
    rig.refuses(
        Code::AlreadyExists,
        from_source(&rig.raw("demo"), "db@one", 8 * MIB),
    );
    rig.refuses(
        Code::OutOfRange,
        from_source(&rig.raw("new"), "db@one", MIB),
    );
    rig.refuses(
        Code::NotFound,
        from_source(&rig.raw("new"), "demo@one", 8 * MIB),
    );
    let parameters = map(&[("blockSize", "512")]);
    rig.refuses(
        Code::InvalidArgument,
        CreateVolumeRequest {
            parameters,
            ..from_source(&rig.raw("new"), "db@one", 8 * MIB)
        },
    );
    assert!(cluster.volume("new").is_none());

    delete_volume(driver, "db");
    let deleted: DeletedVolumeList = cluster.get(&["get", "volumes", "--deleted"]).unwrap();
    assert_eq!(deleted.items[0].held_snapshots, ["one", "two"]);
    assert_eq!(take(driver, "one", "db", &[]), first);
    let parameters = map(&[("onPeerLoss", "suspend")]);
    rig.create(&CreateVolumeRequest {
        parameters,
        ..from_source(&rig.raw("back"), "db@one", 16 * MIB)
    });
    assert_eq!(
        [filling(cluster, "back", 3), filling(cluster, "back", 4000)],
        [1, 0]
    );

    cluster.done(&["hold", "snapshot", "one"]);
    driver.refused(
        Code::FailedPrecondition,
        driver.controller().delete_snapshot(deletion("db@one")),
    );
    cluster.done(&["release", "snapshot", "one"]);
    for id in ["db@one", "db@one", "demo@two", "no id"] {
        driver.done(driver.controller().delete_snapshot(deletion(id)));
    }
    assert_eq!(rig.snapshots()[0], "two");
    assert_eq!(filling(cluster, "back", 3), 1);
}

#[test]
fn a_larger_clone_of_a_file_system_is_mounted_beside_its_original() {
    let rig = Rig::start();
    for fs_type in ["xfs", "ext4"] {
        let [original, clone] = ["original", "clone"].map(|it| {
            Used::new(
                &rig.cluster,
                Node::A1,
                &format!("{it}-{fs_type}"),
                csi::mounted(fs_type),
            )
        });
        original.create(&rig.driver, 320 * MIB);
        original.up(&rig.driver);
        fs::write(original.target.join("file"), "before").unwrap();
        run("sync", &["-f", original.target.to_str().unwrap()]);
        rig.create(&from_source(&clone, &original.id, 640 * MIB));
        fs::write(original.target.join("file"), "after").unwrap();
        clone.up(&rig.driver);
        assert_eq!(
            fs::read_to_string(clone.target.join("file")).unwrap(),
            "before"
        );
        assert!(clone.bytes(&rig.driver) > 500 * MIB, "{fs_type} has grown");
        clone.down(&rig.driver);
        original.down(&rig.driver);
    }
}

#[test]
fn a_group_snapshot_is_taken_and_deleted_whole() {
    let rig = Rig::start();
    let (cluster, driver) = (&rig.cluster, &rig.driver);
    rig.raw("log").create(driver, MIB);
    fill(cluster, "log", 0, 7);
    let client = |driver: &Driver| GroupControllerClient::new(driver.channel());
    let request = |volumes: &[&str]| CreateVolumeGroupSnapshotRequest {
        name: "both".to_owned(),
        source_volume_ids: strings(volumes),
        ..Default::default()
    };
    let group = driver.done(client(driver).create_volume_group_snapshot(request(&["log", "demo"])));
    assert_eq!(
        rig.other
            .done(client(&rig.other).create_volume_group_snapshot(request(&["demo", "log"]))),
        group
    );
    driver.refused(
        Code::AlreadyExists,
        client(driver).create_volume_group_snapshot(request(&["log"])),
    );
    let group = group.group_snapshot.unwrap();
    let ids = Vec::from_iter(group.snapshots.iter().map(|it| it.snapshot_id.clone()));
    assert_eq!(ids, ["demo@both", "log@both"]);
    assert!(
        group
            .snapshots
            .iter()
            .all(|it| it.ready_to_use && it.group_snapshot_id == "both")
    );

    fill(cluster, "log", 0, 8);
    rig.create(&from_source(&rig.raw("old-log"), "log@both", MIB));
    assert_eq!(filling(cluster, "old-log", 0), 7);
    let get = GetVolumeGroupSnapshotRequest {
        group_snapshot_id: "both".to_owned(),
        snapshot_ids: ids.clone(),
    };
    assert_eq!(
        driver
            .done(client(driver).get_volume_group_snapshot(get.clone()))
            .group_snapshot,
        Some(group)
    );
    let delete = |ids: &[String]| DeleteVolumeGroupSnapshotRequest {
        group_snapshot_id: "both".to_owned(),
        snapshot_ids: ids.to_vec(),
    };
    driver.refused(
        Code::InvalidArgument,
        client(driver).delete_volume_group_snapshot(delete(&ids[..1])),
    );
    driver.done(driver.controller().delete_snapshot(deletion("log@both")));
    assert_eq!(rig.snapshots(), ["both"]);
    for _ in 0..2 {
        driver.done(client(driver).delete_volume_group_snapshot(delete(&ids)));
    }
    driver.refused(
        Code::NotFound,
        client(driver).get_volume_group_snapshot(get),
    );
}

#[test]
fn changed_blocks_are_complete_for_clones_and_for_deleted_volumes() {
    let rig = Rig::start();
    let (cluster, driver) = (&rig.cluster, &rig.driver);
    rig.raw("db").create(driver, 64 * MIB);
    for block in [1, 2, 900, 16000] {
        fill(cluster, "db", block, 1);
    }
    take(driver, "old", "db", &[]);
    fill(cluster, "db", 5, 2);
    let uri = format!("nbd://{}/db", cluster.addresses(Node::A1).nbd());
    run(
        "qemu-io",
        &["-f", "raw", "-c", "write -z -u 3686400 4096", &uri],
    );
    take(driver, "new", "db", &[]);
    rig.create(&from_source(&rig.raw("copy"), "db@old", 64 * MIB));
    fill(cluster, "copy", 7, 3);
    take(driver, "cloned", "copy", &[]);
    delete_volume(driver, "db");

    assert_eq!(rig.blocks(None, "db@new", 0), Ok(vec![1, 2, 5, 16000]));
    assert_eq!(
        rig.blocks(None, "db@new", 2 * 4096 + 1),
        Ok(vec![2, 5, 16000])
    );
    assert_eq!(
        rig.blocks(None, "copy@cloned", 0),
        Ok(vec![1, 2, 7, 900, 16000])
    );
    assert_eq!(rig.blocks(Some("db@old"), "db@new", 0), Ok(vec![5, 900]));
    assert_eq!(rig.blocks(None, "db@new", 64 * MIB), Ok(vec![]));
    assert_eq!(
        rig.blocks(None, "db@new", 64 * MIB + 1),
        Err(Code::OutOfRange)
    );
    assert_eq!(rig.blocks(None, "db@none", 0), Err(Code::NotFound));
    assert_eq!(
        rig.blocks(Some("db@new"), "db@old", 0),
        Err(Code::InvalidArgument)
    );
    assert_eq!(
        rig.blocks(Some("db@old"), "copy@cloned", 0),
        Err(Code::InvalidArgument)
    );
}
