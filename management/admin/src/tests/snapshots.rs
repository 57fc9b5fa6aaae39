//! Snapshots, clones, restores and changed blocks, with stand-ins for the primaries.

use super::*;
use isthmus_api::{ChangedRange, ImagesRuntime, NodeProblem, NodeProblemKind, Progress};
use isthmus_catalog::{Cut, SnapshotCommand};
use isthmus_engine::{Position, SnapshotId};

const A1: ReplicaId = ReplicaId {
    node: NodeId(1),
    incarnation: Incarnation(1),
};

/// As a node that holds these. Its one changed range has its number as length, to tell who has answered.
pub fn answer(node: NodeId, mut held: Vec<HeldImage>, question: ImageQuestion) -> ImageAnswer {
    match question {
        ImageQuestion::Held(volumes) => {
            held.retain(|it| volumes.contains(&it.volume));
            ImageAnswer::Held(held)
        }
        ImageQuestion::Changes { to, offset, .. } if held.iter().any(|it| it.snapshot == to) => {
            let range = ChangedRange {
                offset,
                length: u64::from(node.0),
                zero: false,
            };
            ImageAnswer::Changes {
                ranges: vec![range],
                next: None,
            }
        }
        ImageQuestion::Changes { .. } | ImageQuestion::RestoreBytes { .. } => {
            ImageAnswer::Unable("it lacks it".to_owned())
        }
    }
}

/// Takes a snapshot of idle volumes, which both replicas of each then hold.
pub async fn take(memory: &Arc<Memory>, name: &str, volumes: &[&str]) -> SnapshotId {
    let (status, said) = ask(
        memory,
        "/v1/snapshots",
        json!({"name": name, "volumes": volumes}),
    )
    .await;
    assert_eq!(
        (status, &said["state"]),
        (StatusCode::ACCEPTED, &json!("Taking")),
        "{said}"
    );
    cut(memory, name)
}

pub async fn delete(memory: &Arc<Memory>, path: &str) -> (StatusCode, Value) {
    let id = id(next_number(memory));
    let request = Request::delete(path)
        .header("host", "[::1]")
        .header("isthmus-request-id", id);
    send(memory, request.body(Body::empty()).unwrap()).await
}

fn next_number(memory: &Memory) -> u32 {
    1000 + u32::try_from(memory.local().revision).unwrap()
}

async fn ask(memory: &Arc<Memory>, path: &str, body: Value) -> (StatusCode, Value) {
    post(memory, path, &id(next_number(memory)), body).await
}

fn commit(memory: &Memory, command: SnapshotCommand) {
    let number = next_number(memory).into();
    let answer = apply(
        &mut memory.catalog.lock(),
        number,
        Command::Snapshot(command),
    );
    assert_eq!(answer, Answer::Done);
}

fn set_primary(memory: &Memory, volume: VolumeId, primary: Option<ReplicaId>) {
    let mut record = memory.local().volumes[&volume].clone();
    record.primary = primary;
    memory.catalog.lock().volumes.insert(volume, record);
}

fn cut(memory: &Memory, name: &str) -> SnapshotId {
    let catalog = memory.local();
    let (snapshot, record) = catalog.snapshots.named(name).unwrap();
    let members = record.members.keys().map(|id| (*id, &catalog.volumes[id]));
    for (volume, record) in members.clone() {
        set_primary(memory, volume, Some(A1));
        let cut = Cut {
            position: Position::default(),
            bytes: record.bytes,
        };
        commit(
            memory,
            SnapshotCommand::NoteCut {
                snapshot,
                volume,
                primary: A1,
                epoch: record.epoch,
                cut,
            },
        );
    }
    for (volume, record) in members {
        commit(
            memory,
            SnapshotCommand::NoteHeld {
                snapshot,
                volume,
                primary: A1,
                epoch: record.epoch,
            },
        );
        set_primary(memory, volume, record.primary);
        for node in &record.replicas {
            let image = HeldImage {
                volume,
                snapshot,
                is_whole: true,
                sizes: Some((8192, 4096)),
                bad_offset: None,
            };
            memory.images.lock().entry(*node).or_default().push(image);
        }
    }
    snapshot
}

/// The volumes db (1) and wal (2).
async fn with_two() -> Arc<Memory> {
    let memory = Memory::new();
    memory.catalog.lock().level = Level::NEWEST;
    for name in ["db", "wal"] {
        ask(
            &memory,
            "/v1/volumes",
            json!({"name": name, "bytes": 1 << 30}),
        )
        .await;
    }
    memory
}

fn says(memory: &Memory, node: u32, replica: VolumeRuntime) {
    let mut observations = memory.observations.lock();
    let said = observations.get_mut(&NodeId(node)).unwrap();
    said.runtime.as_mut().unwrap().volumes = vec![replica];
}

fn loses(memory: &Memory, node: u32, snapshot: SnapshotId) {
    let mut images = memory.images.lock();
    images
        .get_mut(&NodeId(node))
        .unwrap()
        .retain(|it| it.snapshot != snapshot);
}

#[track_caller]
fn assert_refused((status, said): (StatusCode, Value), wanted: u16, words: &str) {
    assert!(
        status == wanted && said.to_string().contains(words),
        "{status} {said}"
    );
}

#[tokio::test]
async fn a_snapshot_is_refused_with_nothing_changed_and_a_repeat_tells_how_it_ended() {
    let memory = with_two().await;
    let create = async |name, volumes: &[&str]| {
        post(
            &memory,
            "/v1/snapshots",
            &id(7),
            json!({"name": name, "volumes": volumes}),
        )
        .await
    };
    let revision = memory.local().revision;
    assert_refused(create("a@b", &["db"]).await, 400, "name is not valid");
    assert_refused(create("s", &[]).await, 400, "at least one");
    assert_refused(create("s", &["db", "none"]).await, 404, "volume none");
    let full = NodeProblem {
        node: "b1".to_owned(),
        kind: NodeProblemKind::Space,
        reason: "nearly full".to_owned(),
        next: String::new(),
    };
    memory.objections.lock().insert(NodeId(2), vec![full]);
    assert_refused(create("s", &["db"]).await, 409, "node b1: nearly full");
    assert_eq!(memory.local().revision, revision);

    memory.objections.lock().clear();
    assert_eq!(create("s", &["db"]).await.0, StatusCode::ACCEPTED);
    let snapshot = memory.local().snapshots.named("s").unwrap().0;
    commit(
        &memory,
        SnapshotCommand::Fail {
            snapshot,
            why: "no primary".to_owned(),
        },
    );
    assert_refused(create("s", &["db"]).await, 409, "no primary");
    assert_eq!(get(&memory, "/v1/snapshots/s").await.1["state"], "Failed");
}

#[tokio::test]
async fn each_replica_is_shown_with_what_it_has_and_only_a_whole_snapshot_is_cloned() {
    let memory = with_two().await;
    let snapshot = take(&memory, "both", &["db", "wal"]).await;
    take(&memory, "one", &["wal"]).await;
    let shown = async || {
        let said = get(&memory, "/v1/snapshots?volume=db").await.1;
        assert_eq!(said["items"].as_array().unwrap().len(), 1);
        let item = &said["items"][0];
        json!([
            item["volumes"][0]["replicas"][1]["state"],
            item["used_bytes"],
            item["reason"]
        ])
    };
    assert_eq!(shown().await, json!(["Held", 16384, ""]));

    let clone = async |name, volume: Option<&str>| {
        let body = json!({"name": name, "from_snapshot": "both", "from_volume": volume});
        ask(&memory, "/v1/volumes", body).await
    };
    assert_refused(clone("c", None).await, 400, "one of db, wal");
    assert_eq!(clone("c", Some("db")).await.0, StatusCode::CREATED);
    loses(&memory, 2, snapshot);
    assert_eq!(
        shown().await,
        json!(["Missing", 16384, "the replica of volume db on b1 lacks it"])
    );
    assert_refused(clone("d", Some("db")).await, 409, "missing on b1");
    memory.silence(2);
    assert_eq!(
        shown().await,
        json!(["Unknown", 16384, "b1 does not answer"])
    );

    let gone = delete(&memory, "/v1/snapshots/both").await.1;
    assert_eq!(
        gone,
        json!({"name": "both", "volumes": ["wal"], "clones": ["c"]})
    );
    delete(&memory, "/v1/volumes/db").await;
    let origin = json!({"volume": "db", "volume_deleted": true, "snapshot": null});
    assert_eq!(get(&memory, "/v1/volumes/c").await.1["origin"], origin);
    // a1 has not heard of the deletion yet.
    let reclaiming = async || get(&memory, "/v1/snapshots").await.1["reclaiming"].clone();
    assert_eq!(reclaiming().await[0]["volume"], "wal");
    loses(&memory, 1, snapshot);
    assert_eq!(reclaiming().await, json!([]));
}

#[tokio::test]
async fn a_restore_needs_force_against_a_client_and_says_how_it_goes() {
    let memory = with_two().await;
    let (db, to) = (VolumeId(1), take(&memory, "s", &["db"]).await);
    take(&memory, "other", &["wal"]).await;
    set_primary(&memory, db, Some(A1));
    let serving = VolumeRuntime {
        role: VolumeRole::Primary,
        ..idle(db)
    };
    says(
        &memory,
        1,
        VolumeRuntime {
            clients: 1,
            ..serving.clone()
        },
    );
    let restore = async |snapshot, force| {
        ask(
            &memory,
            "/v1/volumes/db/restore",
            json!({"snapshot": snapshot, "force": force}),
        )
        .await
    };
    assert_refused(restore("other", true).await, 400, "does not cover db");
    assert_refused(restore("s", false).await, 409, "--force");
    let begun = restore("s", true).await.1;
    cut(&memory, begun["before"].as_str().unwrap());

    let images = Some(ImagesRuntime {
        restoring: Some(Progress {
            total_bytes: 4096,
            ..Progress::default()
        }),
        ..ImagesRuntime::default()
    });
    says(&memory, 1, VolumeRuntime { images, ..serving });
    let volume = get(&memory, "/v1/volumes/db").await.1;
    assert_eq!(volume["restore"]["progress"]["total_bytes"], 4096);
    assert_eq!(
        (&volume["nbd"], &volume["snapshots"]),
        (&json!([]), &json!(2))
    );
    for path in ["/v1/status", "/v1/volumes/db/explain"] {
        assert!(
            get(&memory, path)
                .await
                .1
                .to_string()
                .contains("being restored"),
            "{path}"
        );
    }
    // The failure turns the restore back, and the way back succeeds.
    for failure in [Some("a bad block".to_owned()), None] {
        let record = memory.local().volumes[&db].clone();
        commit(
            &memory,
            SnapshotCommand::EndRestore {
                volume: db,
                primary: A1,
                epoch: record.epoch,
                to: if failure.is_some() {
                    to
                } else {
                    record.restore.unwrap().before
                },
                since_ms: begun["since_ms"].as_u64().unwrap(),
                failure,
            },
        );
    }
    let last = &get(&memory, "/v1/volumes/db").await.1["last_restore"];
    assert_eq!(last["since_ms"], begun["since_ms"]);
    assert!(last["failure"].as_str().unwrap().ends_with("a bad block"));
}

#[tokio::test]
async fn changed_blocks_come_from_the_nearest_replica_that_has_them() {
    let memory = with_two().await;
    take(&memory, "old", &["db"]).await;
    let new = take(&memory, "new", &["db"]).await;
    let changes =
        async |query| get(&memory, &format!("/v1/volumes/db/changed-blocks?{query}")).await;
    let range = |node| json!([{"offset": 8192, "length": node, "zero": false}]);
    let page = "to=new&from=old&offset=8192";
    assert_eq!(changes(page).await.1["ranges"], range(1));
    assert_eq!(changes("to=new&from=new").await.1["ranges"], json!([]));
    assert_refused(changes("to=old&from=new").await, 400, "swap");
    assert_refused(changes("to=new&offset=1").await, 400, "4096");
    loses(&memory, 1, new);
    assert_eq!(changes(page).await.1["ranges"], range(2));
    memory.silence(2);
    assert_refused(changes(page).await, 409, "b1: it does not answer");
}

#[tokio::test]
async fn a_holds_owner_is_stored_from_level_four_and_ignored_below() {
    let owner = json!({"kind": "script", "name": "a/b"});
    for (level, shown) in [(Level::THIRD, Value::Null), (Level::FOURTH, owner)] {
        let memory = with_volume().await;
        memory.catalog.lock().level = level;
        take(&memory, "monday", &["demo"]).await;
        let hold = |owner: &str| {
            let request = Request::post(
                isthmus_api::endpoints::hold_snapshot("monday", &Default::default()).path,
            )
            .header("host", "[::1]")
            .header("content-type", "application/json")
            .header("isthmus-owner", owner);
            send(&memory, request.body(Body::from("{}")).unwrap())
        };
        assert_eq!(hold("name=a").await.1["code"], "invalid");
        let long = format!("kind={}", "x".repeat(513));
        assert_eq!(hold(&long).await.1["code"], "invalid");
        let (status, held) = hold("kind=script&name=a%2Fb").await;
        assert_eq!(
            (status, &held["holds"][0]["owner"]),
            (StatusCode::OK, &shown)
        );
    }
}

#[tokio::test]
async fn a_hold_that_the_next_backup_would_end_is_refused() {
    let memory = with_volume().await;
    memory.catalog.lock().level = Level::THIRD;
    take(&memory, "monday", &["demo"]).await;
    take(&memory, "own", &["demo"]).await;
    let (snapshot, _) = memory.local().snapshots.named("monday").unwrap();
    let request = isthmus_catalog::Request {
        id: isthmus_catalog::RequestId {
            client: 0xbb,
            number: 1,
        },
        cause: isthmus_catalog::Cause {
            who: "the backup jobs".to_owned(),
            why: String::new(),
            at_ms: 0,
        },
        command: Command::Snapshot(SnapshotCommand::Hold {
            snapshot,
            tag: "backup".to_owned(),
        }),
    };
    _ = memory.catalog.lock().apply(&request);
    for (name, status) in [("monday", StatusCode::CONFLICT), ("own", StatusCode::OK)] {
        let path = isthmus_api::endpoints::hold_snapshot(name, &Default::default()).path;
        let answer = post(
            &memory,
            &path,
            "00000000000000aa-1",
            json!({"tag": "backup"}),
        )
        .await;
        assert_eq!(answer.0, status, "{answer:?}");
    }
}

#[tokio::test]
async fn a_name_that_is_not_utf8_is_refused_with_a_code() {
    let (_, error) = get(&with_volume().await, "/v1/snapshots/%ff").await;
    assert_eq!(error["code"], "invalid");
}
