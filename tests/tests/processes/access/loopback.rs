//! Local users and web pages.

use super::*;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::process::CommandExt;

#[test]
fn loopback_is_for_the_listed_users_and_for_no_foreign_page() {
    let cluster = start("[api]\nlocal_users = [\"daemon\", \"@bin\", \"54321\", \"@missing\"]\n");
    let own = format!("http://{}", cluster.addresses(Node::A1).api());
    let whoami = format!("{own}/v1/whoami");
    for (uid, name, status) in [
        (0, "root", 200),
        (1, "daemon", 200),
        (2, "bin", 200),
        (54321, "54321", 200),
        (54322, "54322", 403),
        (65534, "nobody", 403),
    ] {
        let mut curl = tool::command(None, SOON, "curl");
        let said = answer(curl.uid(uid).gid(uid).args(["-q", &whoami]));
        assert!(
            said.0 == status && said.1.contains(&format!("local user {name}")),
            "{said:?}"
        );
    }
    in_the_trail(&cluster, "local user nobody", "local_users");
    in_the_trail(&cluster, "local user root (claims ", "volume demo");

    let mut stranger = TcpStream::connect(cluster.addresses(Node::A1).api()).unwrap();
    let head = format!("GET / HTTP/1.1\r\nx: {}\r\n\r\n", "x".repeat(380_000));
    let sent = stranger.write_all(head.as_bytes());
    let answered = sent.and_then(|()| stranger.read_exact(&mut [0]));
    answered.expect_err("so much is not read before it is known who sends it");

    for (header, status) in [
        (format!("origin: {own}").as_str(), 200),
        ("sec-fetch-site: same-origin", 200),
        ("sec-fetch-site: none", 200),
        (format!("origin: {own}1").as_str(), 403),
        ("origin: null", 403),
        ("sec-fetch-site: same-site", 403),
        ("sec-fetch-site: cross-site", 403),
        ("host: example.org", 403),
    ] {
        assert_eq!(
            curl(&cluster, &whoami, &["-H", header]).0,
            status,
            "{header}"
        );
    }
    assert_eq!(
        curl(
            &cluster,
            &format!("{own}/v1/upgrade/finish"),
            &["-X", "POST"]
        )
        .0,
        415
    );
}
