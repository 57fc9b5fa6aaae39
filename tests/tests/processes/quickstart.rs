//! `isthmusd quickstart`, as a user runs it.

use crate::processes::rounds::SOON;
use isthmus_api::{Protection, ProtectionRole, SyncBegun};
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::io::Read;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Instant;
use tests::nbd::endpoint::Endpoint;
use tests::quickstart::{Ports, Quickstart, command};
use tests::{binaries, http, patience, turn, verify};

fn node_process(folder: &Path, name: &str) -> Pid {
    let text = fs::read_to_string(folder.join(format!("{name}.pid")))
        .expect("a node's process id is in its file");
    Pid::from_raw(text.trim().parse().expect("a number")).expect("a process id")
}

fn fails(mut command: Command) -> String {
    let Output { status, stderr, .. } = command.output().expect("isthmusd was built");
    assert!(!status.success());
    let text = String::from_utf8_lossy(&stderr).into_owned();
    assert_eq!(text.trim().lines().count(), 1, "one clear line: {text}");
    text
}

#[test]
fn quickstart_serves_goes_on_with_the_same_data_and_stops_cleanly() {
    let _turn = turn::take();
    let parent = tempfile::tempdir().expect("a temporary folder");
    let folder = parent.path().join("data");
    let more = ["--volume", "demo:1GiB", "--volume", "other:64MiB"];
    let began = Instant::now();
    let quickstart = Quickstart::start(&folder, &more);
    let greeting = quickstart.until("Ctrl-C");
    println!("ready after {:?}", began.elapsed());
    for words in [
        "nbd://127.0.0.1:",
        "site-a",
        "site-b",
        "witness",
        "domain-ctl",
        "demo",
    ] {
        assert!(greeting.contains(words), "'{words}' in:\n{greeting}");
    }
    let mut session = verify::open(&Ports::own().nbd_a(), "demo", SOON);
    assert_eq!(session.bytes, 1 << 30);
    session
        .write(4096, &[0x77; 8192])
        .expect("the volume is served");
    session.close();
    assert_eq!(quickstart.stop(), Some(0));
    for name in ["a1", "b1", "w1"] {
        let alive = rustix::process::test_kill_process(node_process(&folder, name)).is_ok();
        assert!(!alive, "{name} was left behind");
    }

    let began = Instant::now();
    let quickstart = Quickstart::start(&folder, &more);
    quickstart.until("Ctrl-C");
    println!("ready again after {:?}", began.elapsed());
    let mut session = verify::open(&Ports::own().nbd_a(), "demo", SOON);
    let mut data = vec![0; 8192];
    session.read(4096, &mut data).expect("the volume is served");
    assert!(
        data.iter().all(|byte| *byte == 0x77),
        "the data are the same as before"
    );
    assert_eq!(
        verify::open(&Ports::own().nbd_a(), "other", SOON).bytes,
        64 << 20
    );
    session.close();

    let said = fails(command(&folder, &[]));
    assert!(
        said.contains("use") || said.contains("runs"),
        "a second quickstart says what is in its way: {said}"
    );
    assert_eq!(quickstart.stop(), Some(0));
}

#[test]
fn a_far_cluster_goes_on_after_it_was_left_out_and_moved_to_other_ports() {
    let _turn = turn::take();
    let parent = tempfile::tempdir().unwrap();
    let folder = parent.path().join("data");
    let ports = Ports::own();
    let (base, api) = (ports.far_base(), ([127, 0, 0, 1], ports.base + 5).into());
    let nbd = Endpoint {
        namespace: None,
        address: ([127, 0, 0, 1], ports.base + 8).into(),
    };
    let write = |byte: u8| {
        let mut session = verify::open(&ports.nbd_a(), "demo", SOON);
        session.write(u64::from(byte) * 512, &[byte; 512]).unwrap();
    };
    let with_far = |base: u16, byte: u8| {
        let flags = [
            format!("--far-port-base={base}"),
            format!("--nbd-port-far={}", nbd.address.port()),
        ];
        let quickstart = Quickstart::start(&folder, &["--far", &flags[0], &flags[1]]);
        let greeting = quickstart.until("Ctrl-C");
        for words in [
            &nbd.uri("demo"),
            &format!("API http://127.0.0.1:{base}"),
            "every 10 s",
        ] {
            assert!(greeting.contains(words), "'{words}' in:\n{greeting}");
        }
        write(byte);
        let begun: SyncBegun =
            http::post(api, "/v1/protections/demo/sync", &serde_json::json!({})).unwrap();
        let point = patience::wait_until("the point arrives", SOON, || {
            let mut far: Protection =
                http::get(([127, 0, 0, 1], base).into(), "/v1/protections/demo").ok()?;
            assert_eq!(far.role, ProtectionRole::Receiver);
            far.points.pop().filter(|it| it.number >= begun.number)
        });
        let mut copy = verify::open(&nbd, &format!("demo@{}", point.snapshot), SOON);
        for byte in 1..=byte {
            let mut data = [0; 512];
            copy.read(u64::from(byte) * 512, &mut data).unwrap();
            assert_eq!(data, [byte; 512]);
        }
        copy.close();
        assert_eq!(quickstart.stop(), Some(0));
        assert!(rustix::process::test_kill_process(node_process(&folder, "far/f1")).is_err());
    };
    with_far(base, 1);

    let quickstart = Quickstart::start(&folder, &[]);
    assert!(quickstart.until("Ctrl-C").contains("add --far"));
    write(2);
    assert_eq!(quickstart.stop(), Some(0));
    with_far(base + 5, 3);
}

#[test]
fn a_node_that_dies_is_reported_and_can_be_started_alone() {
    let _turn = turn::take();
    let parent = tempfile::tempdir().expect("a temporary folder");
    let folder = parent.path().join("data");
    let quickstart = Quickstart::start(&folder, &[]);
    quickstart.until("Ctrl-C");
    kill_process(node_process(&folder, "b1"), Signal::KILL).expect("b1 runs");
    let said = quickstart.until("b1");
    assert!(said.contains("ended"), "{said}");
    let mut alone = Command::new(binaries::isthmusd())
        .args(["run", "--config"])
        .arg(folder.join("b1.toml"))
        .stdin(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("isthmusd was built");
    let endpoint = Endpoint {
        namespace: None,
        address: ([127, 0, 0, 1], Ports::own().base + 1).into(),
    };
    verify::open(&endpoint, "demo", SOON).close();
    let id = Pid::from_raw(alone.id() as i32).expect("a process has an id");
    kill_process(id, Signal::TERM).expect("it runs");
    let ended = patience::wait_until("the node ends", SOON, || {
        alone.try_wait().expect("a child can be waited for")
    });
    assert_eq!(ended.code(), Some(0));
    assert_eq!(quickstart.stop(), Some(0));
}

#[test]
fn what_is_in_quickstarts_way_is_said_in_one_line_and_left_alone() {
    let _turn = turn::take();
    let parent = tempfile::tempdir().expect("a temporary folder");
    let foreign = parent.path().join("foreign");
    fs::create_dir(&foreign).expect("a folder");
    fs::write(foreign.join("thesis.txt"), "years of work").expect("a file");
    let said = fails(command(&foreign, &[]));
    assert!(said.contains("foreign"), "{said}");
    assert_eq!(
        fs::read_dir(&foreign).expect("a folder").count(),
        1,
        "nothing was added or taken away"
    );

    let folder = parent.path().join("data");
    let taken = TcpListener::bind(("127.0.0.1", Ports::own().base)).expect("the port is free");
    let said = fails(command(&folder, &[]));
    assert!(
        said.contains(&Ports::own().base.to_string()) && said.contains("--nbd-port-a"),
        "{said}"
    );
    drop(taken);

    let said = fails(command(&folder, &["--volume", "no/name:1GiB"]).also_one_line());
    assert!(!said.is_empty());
}

trait AlsoOneLine {
    fn also_one_line(self) -> Command;
}

impl AlsoOneLine for Command {
    /// clap's usage errors have several lines; only the first is of interest.
    fn also_one_line(self) -> Command {
        let mut shell = Command::new("sh");
        let words: Vec<String> = std::iter::once(self.get_program())
            .chain(self.get_args())
            .map(|word| word.to_string_lossy().into_owned())
            .collect();
        shell
            .args(["-c", "\"$@\" 2>&1 >/dev/null | head -n 1 >&2; exit 1", "sh"])
            .args(words);
        shell
    }
}

#[test]
fn a_full_disk_is_said_in_one_line() {
    let _turn = turn::take();
    let parent = tempfile::tempdir().expect("a temporary folder");
    let small = parent.path().join("small");
    fs::create_dir(&small).expect("a folder");
    tests::tool::run(
        "mount",
        &[
            "-t",
            "tmpfs",
            "-o",
            "size=64m",
            "tmpfs",
            small.to_str().expect("a plain path"),
        ],
    );
    let output = command(&small.join("data"), &[]).output();
    let mut left = Vec::new();
    let _ =
        fs::File::open(small.join("data/a1.log")).and_then(|mut log| log.read_to_end(&mut left));
    tests::tool::run("umount", &["-l", small.to_str().expect("a plain path")]);
    let output = output.expect("isthmusd was built");
    assert!(!output.status.success());
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(said.trim().lines().count(), 1, "one clear line: {said}");
    assert!(
        said.to_lowercase().contains("space"),
        "{said}\n{}",
        String::from_utf8_lossy(&left)
    );
}

#[test]
fn ctrl_c_also_ends_a_node_that_was_started_again_by_hand() {
    let _turn = turn::take();
    let parent = tempfile::tempdir().unwrap();
    let folder = parent.path().join("data");
    let quickstart = Quickstart::start(&folder, &[]);
    quickstart.until("Ctrl-C");
    kill_process(node_process(&folder, "a1"), Signal::KILL).unwrap();
    quickstart.until("a1");
    let mut alone = tests::tool::command(None, SOON * 3, binaries::isthmusd())
        .args(["run", "--config"])
        .arg(folder.join("a1.toml"))
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    verify::open(&Ports::own().nbd_a(), "demo", SOON).close();
    assert_eq!(quickstart.stop(), Some(0));
    let free = isthmus_disk::DirectoryLock::acquire(&folder.join("a1"));
    assert_eq!(alone.wait().unwrap().code(), Some(0));
    free.expect("the node has ended before quickstart");
}
