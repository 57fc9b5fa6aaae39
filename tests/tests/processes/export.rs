//! A snapshot leaves as a stream, and comes back as a volume or not at all.

use crate::processes::rounds::SOON;
use isthmus_api::{JobList, JobState, ObservedVolume, SnapshotList};
use std::io::{Read, Write};
use std::process::{Child, Command, Stdio};
use tests::cluster::{Cluster, Options};
use tests::patience::wait_until;
use tests::{Node, verify};

const MIB: u64 = 1 << 20;
const BYTES: u64 = 64 * MIB;

fn start(cluster: &Cluster, nodes: &[Node], line: &str) -> Child {
    let api = Vec::from_iter(
        nodes
            .iter()
            .map(|it| format!("http://{}", cluster.addresses(*it).api())),
    );
    let mut command = Command::new(tests::binaries::domain_ctl());
    command
        .args(["--api", &api.join(",")])
        .args(line.split(' '));
    let piped = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    piped.spawn().unwrap()
}

/// Standard output, or standard error if the command fails.
fn end(child: Child) -> Result<Vec<u8>, String> {
    let output = child.wait_with_output().unwrap();
    match output.status.code() {
        Some(0) => Ok(output.stdout),
        _ => Err(String::from_utf8(output.stderr).unwrap()),
    }
}

pub fn export(cluster: &Cluster, arguments: &str) -> Vec<u8> {
    end(start(
        cluster,
        &[Node::W1, Node::A1],
        &format!("export snapshot {arguments}"),
    ))
    .unwrap()
}

pub fn import(cluster: &Cluster, arguments: &str, stream: &[u8]) -> Result<Vec<u8>, String> {
    let mut child = start(cluster, &[Node::B1], &format!("import volume {arguments}"));
    // A command that is refused does not read all of it.
    let _ = child.stdin.take().unwrap().write_all(stream);
    end(child)
}

/// Fills each of these MiB with data that can't be compressed.
fn write(cluster: &Cluster, volume: &str, places: impl IntoIterator<Item = u64>, mut state: u64) {
    let mut session = verify::open(&cluster.nbd(Node::A1), volume, SOON);
    for place in places {
        let mut data = vec![0; MIB as usize];
        for word in data.as_chunks_mut::<8>().0 {
            state = state.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
            *word = (state ^ state >> 29).to_le_bytes();
        }
        session.write(place * MIB, &data).unwrap();
    }
    session.close();
}

#[track_caller]
fn assert_same(cluster: &Cluster, volume: &str, snapshot: &str) {
    let [one, other] = [volume, snapshot].map(|it| cluster.nbd(Node::A1).uri(it));
    let session = verify::open(&cluster.nbd(Node::A1), volume, SOON);
    tests::tool::run(
        "qemu-img",
        &["compare", "-f", "raw", "-F", "raw", &one, &other],
    );
    session.close();
}

fn until_jobs_have_ended(cluster: &Cluster) -> Vec<JobState> {
    wait_until("all jobs have ended, and nothing is held", SOON, || {
        let (jobs, snapshots): (JobList, SnapshotList) = (
            cluster.get(&["get", "jobs"])?,
            cluster.get(&["get", "snapshots"])?,
        );
        let is_over = jobs.items.iter().all(|it| it.ended_ms.is_some())
            && snapshots.items.iter().all(|it| it.holds.is_empty());
        is_over.then(|| jobs.items.iter().map(|it| it.state).collect())
    })
}

#[test]
fn full_and_incremental_streams_reproduce_a_volume_and_bad_ones_change_nothing() {
    let cluster = Cluster::start(&Options::with_volume(4096).and_volume(
        "db",
        BYTES,
        &["--on-peer-loss", "suspend"],
    ));
    cluster.done(&["label", "volume", "db", "app=shop"]);
    write(&cluster, "db", [0, 1, 7, 40], 1);
    cluster.done(&["create", "snapshot", "one", "--volume", "db"]);
    write(&cluster, "db", [1, 63], 2);
    tests::tool::run(
        "qemu-io",
        &[
            "-f",
            "raw",
            "-d",
            "unmap",
            &cluster.nbd(Node::A1).uri("db"),
            "-c",
            "discard 7M 1M",
        ],
    );
    cluster.done(&["create", "snapshot", "two", "--volume", "db"]);
    let (full, changes) = (export(&cluster, "one"), export(&cluster, "two --from one"));
    assert_eq!([&full, &changes].map(|it| it.len() as u64 / MIB), [4, 2]);

    let mut damaged = full.clone();
    damaged[3 * MIB as usize] ^= 1;
    for (arguments, stream, error) in [
        ("copy", &full[..full.len() - 1], "is truncated"),
        ("copy", &damaged, "is damaged at byte"),
        ("copy", &changes, "there is no such volume"),
        ("db", &full, "--in-place"),
        (
            "db --in-place --force",
            &full[..3 * MIB as usize],
            "is truncated",
        ),
    ] {
        let said = import(&cluster, arguments, stream).unwrap_err();
        assert!(said.contains(error), "{said}");
    }
    assert!(
        cluster
            .refused(&["describe", "volume", "copy"])
            .contains("not found")
    );
    assert_same(&cluster, "db", "db@two");

    import(&cluster, "copy", &full).unwrap();
    assert_same(&cluster, "copy", "db@one");
    let copy = wait_until("the copy is measured", SOON, || {
        let shown: ObservedVolume = cluster.get(&["describe", "volume", "copy"])?;
        (shown.volume.used_bytes == Some(4 * MIB)).then_some(shown.volume)
    });
    assert_eq!(
        (copy.on_peer_loss, copy.labels.len(), copy.snapshots),
        (isthmus_api::OnPeerLoss::Suspend, 0, 1)
    );

    write(&cluster, "copy", [20], 3);
    let said = import(&cluster, "copy --force", &changes).unwrap_err();
    assert!(said.contains("was written since snapshot one-2"), "{said}");
    cluster.done(&["restore", "volume", "copy", "--snapshot", "one-2"]);
    import(&cluster, "copy", &changes).unwrap();
    assert_same(&cluster, "copy", "db@two");

    import(&cluster, "copy --in-place --force", &full).unwrap();
    assert_same(&cluster, "copy", "db@one");
    until_jobs_have_ended(&cluster);
}

#[test]
fn transfers_survive_a_dead_primary_and_leave_nothing_behind_when_their_own_node_dies() {
    let mut cluster = Cluster::start(
        &Options::with_volume(4096)
            .and_volume("db", BYTES, &[])
            .with_workers(&[Node::B1]),
    );
    write(&cluster, "db", 0..48, 1);
    cluster.done(&["create", "snapshot", "one", "--volume", "db"]);

    // A node without a replica reads from its peers.
    let worker = format!("--api=http://{}", cluster.worker(0).addresses.api());
    let at_worker = |line: &str| {
        let mut command = Command::new(tests::binaries::domain_ctl());
        let piped = command
            .arg(&worker)
            .args(line.split(' '))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        piped.stderr(Stdio::piped()).spawn().unwrap()
    };
    let full = end(at_worker("export snapshot one")).unwrap();
    let (head, tail) = full.split_at(full.len() / 2);

    // A killed client leaves no hold.
    let mut first = vec![0; MIB as usize];
    let mut killed = start(&cluster, &[Node::A1], "export snapshot one");
    killed
        .stdout
        .as_mut()
        .unwrap()
        .read_exact(&mut first)
        .unwrap();
    assert!(
        cluster
            .refused(&["delete", "snapshot", "one"])
            .contains("export-job-2")
    );
    killed.kill().unwrap();
    killed.wait().unwrap();
    assert_eq!(
        until_jobs_have_ended(&cluster),
        [JobState::Succeeded, JobState::Failed]
    );

    // One node is the primary of the first import, and the worker of the second and of an export.
    let mut surviving = at_worker("import volume kept");
    surviving.stdin.as_mut().unwrap().write_all(head).unwrap();
    let shown: ObservedVolume = cluster.get(&["describe", "volume", "kept"]).unwrap();
    assert!(
        cluster
            .domain_ctl(&["status"])
            .out
            .contains("being imported")
    );
    let (dying, other) = match shown.volume.primary.unwrap().as_str() {
        "a1" => (Node::A1, Node::B1),
        _ => (Node::B1, Node::A1),
    };
    let mut orphaned = start(&cluster, &[dying], "import volume lost");
    orphaned.stdin.as_mut().unwrap().write_all(head).unwrap();
    let mut resumed = start(&cluster, &[dying, other], "export snapshot one");
    resumed
        .stdout
        .as_mut()
        .unwrap()
        .read_exact(&mut first)
        .unwrap();
    cluster.kill(dying);
    let again = [first, end(resumed).unwrap()].concat();
    cluster.start_node(dying);

    surviving.stdin.take().unwrap().write_all(tail).unwrap();
    end(surviving).unwrap();
    assert!(
        end(orphaned)
            .unwrap_err()
            .contains("volume lost was not imported")
    );
    assert!(
        cluster
            .refused(&["describe", "volume", "lost"])
            .contains("not found")
    );
    import(&cluster, "again", &again).unwrap();
    until_jobs_have_ended(&cluster);
    cluster.until_in_sync(SOON);
    for volume in ["kept", "again"] {
        assert_same(&cluster, volume, "db@one");
    }
}
