//! What `isthmusd` says before it runs a node, and that `run` says the same.

use isthmus_engine::NodeId;
use isthmus_transport::Authority;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

const CLUSTER: u64 = 255;

const SOUND: &str = r#"
node = "a1"
data_dir = "data"

[cluster]
name = "test"
id = "00000000000000ff"

[listen]
peer = "127.0.0.1:1"
api = "127.0.0.1:2"
nbd = "127.0.0.1:3"

[tls]
authority = "tls/ca.pem"
certificate = "tls/a1.pem"
key = "tls/a1-key.pem"

[[domain]]
id = 1
name = "site-a"
role = "data"

[[member]]
id = 1
name = "a1"
domain = "site-a"
peer_address = "127.0.0.1:1"
api_address = "127.0.0.1:2"
nbd_address = "127.0.0.1:3"
"#;

fn isthmusd(folder: &Path, arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_isthmusd"));
    command.args(arguments).current_dir(folder);
    command.output().unwrap()
}

/// Certificates of a1 and b1 of one cluster, and another cluster's authority; a file that is no folder.
fn prepared() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let tls = folder.path().join("tls");
    let authority = Authority::create(&tls, CLUSTER).unwrap();
    authority.issue(&tls, "a1", NodeId(1)).unwrap();
    authority.issue(&tls, "b1", NodeId(2)).unwrap();
    Authority::create(&folder.path().join("other"), CLUSTER).unwrap();
    fs::write(folder.path().join("file"), "no folder").unwrap();
    folder
}

#[test]
fn what_a_node_would_fail_with_at_once_is_found_by_the_check_of_its_file() {
    let folder = prepared();
    let check = |text: &str| {
        fs::write(folder.path().join("a1.toml"), text).unwrap();
        isthmusd(folder.path(), &["config", "check", "a1.toml"])
    };
    let sound = check(SOUND);
    assert!(sound.status.success(), "{sound:?}");
    for (from, to, words) in [
        ("tls/a1.pem", "tls/b1.pem", "b1.pem: is not the certificate"),
        ("a1-key.pem", "b1-key.pem", "b1-key.pem: does not match"),
        ("tls/ca.pem", "file", "file: holds no certificate"),
        (
            "tls/ca.pem",
            "tls/b1.pem",
            "was not issued by the authority",
        ),
        (
            "tls/ca.pem",
            "other/ca.pem",
            "was not issued by the authority",
        ),
        ("\"data\"\n\n", "\"\"\n\n", "data_dir: the path is empty"),
        ("\"data\"\n\n", "\"file/data\"\n\n", "file is no folder"),
        (
            "127.0.0.1:3\"\n\n[tls]",
            "127.0.0.1:2\"\n\n[tls]",
            "listen.nbd: 127.0.0.1:2 is taken",
        ),
        (
            "peer = \"127.0.0.1:1",
            "peer = \"127.0.0.1:0",
            "listen.peer: 127.0.0.1:0 has no port",
        ),
    ] {
        assert!(SOUND.contains(from), "{from}");
        let checked = check(&SOUND.replacen(from, to, 1));
        let said = String::from_utf8_lossy(&checked.stdout);
        assert_eq!(checked.status.code(), Some(1), "{to}: {said}");
        assert!(said.contains(words), "{to}: {said}");
        let ran = isthmusd(folder.path(), &["run", "--config", "a1.toml"]);
        let said = String::from_utf8_lossy(&ran.stderr);
        assert_eq!(ran.status.code(), Some(1), "{to}: {said}");
        assert!(said.contains(words), "{to}: {said}");
        assert!(!folder.path().join("data").exists(), "nothing was opened");
    }
}

#[test]
fn a_reader_that_went_away_is_no_fault_and_a_full_disk_is_one() {
    let folder = prepared();
    fs::write(folder.path().join("a1.toml"), SOUND).unwrap();
    for arguments in [
        &["config", "check", "a1.toml"][..],
        &["config", "reference"],
        &["metrics"],
    ] {
        let run = |stdout: std::process::Stdio| {
            let mut command = Command::new(env!("CARGO_BIN_EXE_isthmusd"));
            command.args(arguments).current_dir(folder.path());
            command.stdout(stdout).output().unwrap()
        };
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let unread = run(writer.into());
        assert_eq!((unread.status.code(), unread.stderr.len()), (Some(0), 0));
        let full = run(fs::File::options()
            .write(true)
            .open("/dev/full")
            .unwrap()
            .into());
        assert_eq!(full.status.code(), Some(1), "{arguments:?}");
    }
}

/// The commands below this one, as its help lists them.
fn commands(folder: &Path, path: &[&str]) -> Vec<String> {
    let help = isthmusd(folder, &[path, &["--help"]].concat());
    let help = String::from_utf8(help.stdout).unwrap();
    let Some((_, below)) = help.split_once("\nCommands:\n") else {
        let words = path.join(" ");
        assert!(
            help.contains(&format!("  isthmusd {words}")),
            "{words} has no example"
        );
        return Vec::new();
    };
    let lines = below.lines().take_while(|line| !line.is_empty());
    let names = lines.filter(|line| !line.starts_with("   "));
    let names = names.filter_map(|line| line.split_whitespace().next());
    names
        .filter(|name| *name != "help")
        .map(str::to_owned)
        .collect()
}

#[test]
fn each_commands_help_has_an_example() {
    let folder = Path::new(".");
    let first = commands(folder, &[]);
    assert!(first.len() >= 4, "{first:?}");
    for name in &first {
        for below in commands(folder, &[name]) {
            commands(folder, &[name, &below]);
        }
    }
}
