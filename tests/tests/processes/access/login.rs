//! An operator's own machine.

use super::*;
use isthmus_api::Identity;
use isthmus_api::authority::anchors;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};
use tests::binaries;

const CONTEXTS: &str = ".config/isthmus/contexts.toml";

/// A shell whose home is the cluster's folder, with the nodes' addresses in `$A1` and `$B1`.
fn shell(cluster: &Cluster, line: &str) -> Command {
    let programs = binaries::domain_ctl().with_file_name("");
    let mut shell = tool::command(None, SOON, "sh");
    shell
        .args(["-c", line])
        .current_dir(cluster.folder())
        .env_clear()
        .env("PATH", format!("{}:/usr/bin:/bin", programs.display()))
        .env("HOME", cluster.folder())
        .env("A1", url(cluster, Node::A1, ""))
        .env("B1", url(cluster, Node::B1, ""));
    shell
}

#[track_caller]
fn run(cluster: &Cluster, line: &str, code: i32, words: &str) -> String {
    let output = shell(cluster, line).output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(
        output.status.code() == Some(code) && said.contains(words),
        "{line}: {said}"
    );
    said
}

fn with_token() -> (Cluster, String) {
    let cluster = start("");
    let token = token(&cluster, "oncall --role admin");
    fs::write(cluster.folder().join("token"), format!("{token}\r\n")).unwrap();
    (cluster, token)
}

#[test]
fn a_token_goes_only_to_a_verified_server_and_into_a_private_file() {
    let (cluster, token) = with_token();
    let login = |more: &str, code, words: &str| {
        run(
            &cluster,
            &format!("domain-ctl login $A1 {more} < token"),
            code,
            words,
        )
    };
    let identity: Identity = cluster.get(&["whoami"]).unwrap();
    let fingerprint = &identity.authority_fingerprints[0];
    Authority::create(&cluster.folder().join("other"), 5).unwrap();
    login("--authority other/ca.pem", 1, "invalid peer certificate");
    login(
        &format!("--fingerprint {}", sha256(b"")),
        1,
        "no authority with",
    );
    login("", 1, fingerprint);
    login(
        "--authority tls/ca.pem --token wrong",
        1,
        "does not know the token",
    );
    let file = cluster.folder().join(CONTEXTS);
    assert!(!file.exists());

    let shown = at_a_terminal(&cluster, [("[y/N] ", "y"), ("Token: ", &token)]);
    assert!(
        shown.contains("Logged in") && !shown.contains(&token),
        "{shown}"
    );
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    login(
        &format!("--fingerprint {fingerprint} --token-file -"),
        0,
        "as oncall",
    );
    certificate(&cluster, "backup", Some("viewer"));
    let second = "--context second --authority tls/ca.pem --certificate backup.pem";
    login(
        &format!("{second} --key tls/a1-key.pem"),
        1,
        "not usable as the key",
    );
    login(&format!("{second} --key backup.key"), 0, "as backup");
    for (line, code, words) in [
        (
            "cd / && domain-ctl delete volume demo",
            1,
            "needs the role admin",
        ),
        ("ISTHMUS_TOKEN_FILE=token domain-ctl whoami", 0, "oncall"),
        (
            "ISTHMUS_API=wrong domain-ctl whoami --context test",
            0,
            "oncall",
        ),
        (
            "domain-ctl context use test && domain-ctl whoami --api $B1",
            0,
            "oncall",
        ),
        ("domain-ctl context -o json", 0, "second"),
    ] {
        assert!(!run(&cluster, line, code, words).contains(&token));
    }

    let plain = TcpListener::bind("127.0.0.1:0").unwrap();
    let at = plain.local_addr().unwrap();
    run(
        &cluster,
        &format!("domain-ctl whoami --api https://{at}"),
        2,
        "not logged in",
    );
    run(
        &cluster,
        &format!("domain-ctl whoami --api http://{at},$A1"),
        0,
        "oncall",
    );
    plain.set_nonblocking(true).unwrap();
    let mut head = BufReader::new(plain.accept().unwrap().0)
        .lines()
        .map_while(Result::ok);
    assert!(!head.any(|it| it.contains(&token)));

    run(&cluster, "domain-ctl logout", 0, "Using context local");
    assert!(!fs::read_to_string(&file).unwrap().contains(&token));
    fs::write(&file, "broken").unwrap();
    run(
        &cluster,
        "domain-ctl whoami --api $A1",
        1,
        "not valid at line 1",
    );
    let loopback = cluster.addresses(Node::A1).api();
    run(
        &cluster,
        &format!("ISTHMUS_API=http://{loopback} domain-ctl whoami"),
        0,
        "admin",
    );
    let line = "ISTHMUS_AUTHORITY=tls/ca.pem ISTHMUS_TOKEN_FILE=token domain-ctl whoami --api $A1";
    run(&cluster, line, 0, "oncall");
}

/// Logs in by answering these questions. Returns all that the terminal showed.
fn at_a_terminal(cluster: &Cluster, dialogue: [(&str, &str); 2]) -> String {
    let mut shell = shell(cluster, "script -qec 'domain-ctl login $A1' /dev/null");
    let mut terminal = shell
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let (mut screen, mut shown) = (terminal.stdout.take().unwrap(), String::new());
    for (question, answer) in dialogue {
        let mut byte = [0];
        while !shown.ends_with(question) && screen.read_exact(&mut byte).is_ok() {
            shown.push(byte[0].into());
        }
        writeln!(terminal.stdin.as_ref().unwrap(), "{answer}").expect(&shown);
    }
    screen.read_to_string(&mut shown).unwrap();
    terminal.wait().unwrap();
    shown
}

#[test]
fn a_context_outlives_its_login_site_its_authority_and_the_majority() {
    let (mut cluster, _) = with_token();
    let line = "domain-ctl login $A1 --authority tls/ca.pem --token-file token";
    run(&cluster, line, 0, &url(&cluster, Node::B1, ""));
    cluster.kill(Node::A1);
    run(
        &cluster,
        "domain-ctl deactivate clusterdomain site-a --wait",
        0,
        "",
    );
    in_the_trail(&cluster, "oncall from", "site-a");

    let new = cluster.folder().join("new");
    Authority::create(&new, CLUSTER_ID).unwrap();
    issue(&cluster, &new, Node::B1);
    run(
        &cluster,
        "cat new/ca.pem >> tls/ca.pem && domain-ctl whoami",
        0,
        "oncall",
    );
    // To offer a certificate is not to be certified by it.
    let offered = anchors(&fs::read_to_string(new.join("ca.pem")).unwrap()).remove(0);
    let line = format!(
        "domain-ctl login $B1 --fingerprint {} < token",
        offered.fingerprint
    );
    run(&cluster, &line, 1, "invalid peer certificate");

    cluster.kill_at_once(&[Node::B1, Node::W1]);
    run(&cluster, "cp new/* tls", 0, "");
    cluster.start_node(Node::B1);
    cluster.until_done(&["whoami"], SOON);
    run(&cluster, "domain-ctl get volumes", 0, "demo");
    run(&cluster, "domain-ctl whoami", 0, "oncall");
    let saved = fs::read_to_string(cluster.folder().join(CONTEXTS)).unwrap();
    assert_eq!(anchors(&saved), [offered]);
}
