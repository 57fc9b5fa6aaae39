//! Configuration files as people save, edit and derive them.

use crate::processes::causes::until_said;
use crate::processes::rounds::SOON;
use std::fs;
use tests::cluster::{Cluster, Options};
use tests::{Node, binaries, tool};

/// `isthmusd config …` in the cluster's folder must end with this code, and say these words.
#[track_caller]
pub fn config(cluster: &Cluster, line: &str, code: i32, words: &str) -> String {
    let mut command = tool::command(None, SOON, binaries::isthmusd());
    command.arg("config").args(line.split(' '));
    let output = command.current_dir(cluster.folder()).output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{said}");
    assert!(said.contains(words), "{words}: {said}");
    said
}

pub fn edit(cluster: &Cluster, node: Node, from: &str, to: &str) {
    let file = cluster.folder().join(format!("{}.toml", node.name()));
    let text = fs::read_to_string(&file).unwrap();
    assert!(text.contains(from), "{from}: {text}");
    fs::write(file, text.replace(from, to)).unwrap();
}

#[test]
fn a_file_as_editors_save_it_is_read_or_its_fault_is_named() {
    let cluster = Cluster::lay_out(&Options::with_volume(16 << 20));
    let file = cluster.folder().join("a1.toml");
    let text = fs::read_to_string(&file).unwrap();
    let sound = config(&cluster, "check a1.toml", 0, "sound");
    let check = |bytes: &[u8], code, words: &str| {
        fs::write(&file, bytes).unwrap();
        config(&cluster, "check a1.toml", code, words);
    };
    for mark in ["", "\u{feff}"] {
        let text = format!("{mark}# Zürich\u{a0}1\n{text}").replace('\n', "\r\n");
        check(text.as_bytes(), 0, &sound);
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes: Vec<u8> = text.encode_utf16().flat_map(order).collect();
            check(&bytes, 0, &sound);
            check(&bytes[..bytes.len() - 1], 1, "save the file as UTF-8");
        }
    }
    check(b"\n# Z\xfcrich", 1, "line 2 is not UTF-8");
    for (text, words) in [
        (
            "\nnode =\u{a0}\"a1\"",
            "line 2: column 7 is a no-break space",
        ),
        ("node = “a1”", "line 1: column 8 is a typographic quote"),
        (
            "node\u{200b} = \"a1\"",
            "column 5 is an invisible character",
        ),
    ] {
        check(text.as_bytes(), 1, words);
    }
}

#[test]
fn a_node_that_listens_elsewhere_than_its_entry_says_is_warned_of_and_runs() {
    let mut cluster = Cluster::lay_out(&Options::with_volume(16 << 20));
    let peer = cluster.addresses(Node::A1).peer();
    let mut before = format!("peer = \"{peer}\"");
    for (listens, is_sound) in [
        (format!("0.0.0.0:{}", peer.port()), true),
        (format!("127.0.0.1:{}", peer.port()), false),
        (format!("{}:9550", peer.ip()), false),
    ] {
        let line = format!("peer = \"{listens}\"");
        edit(&cluster, Node::A1, &before, &line);
        before = line;
        let said = config(&cluster, "check a1.toml", 0, &listens);
        assert_eq!(said.contains("sound"), is_sound, "{said}");
        assert_eq!(said.contains("warning: listen.peer"), !is_sound, "{said}");
    }
    cluster.start_node(Node::A1);
    until_said(&cluster, Node::A1, "status", "there is no cluster yet");
}

#[test]
fn a_new_witness_can_have_the_address_of_the_one_that_it_replaces() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    cluster.kill(Node::W1);
    let old = cluster.addresses(Node::W1);
    let new = format!(
        "new-node --like b1.toml --name w2 --domain witness --peer {} --api {}",
        old.peer(),
        old.api()
    );
    for (more, code, words) in [
        ("--id 5", 1, "add --replaces w1"),
        ("--id 5 --replaces w9", 1, "is not a [[member]]"),
        ("--id 3 --replaces w1", 1, "have never been used"),
        ("--id 5 --replaces w1", 0, "w2.toml"),
    ] {
        config(&cluster, &format!("{new} {more}"), code, words);
    }
    cluster.start_made("w2", 5, Node::W1);
    until_said(&cluster, Node::A1, "get nodes", "w2");
    until_said(&cluster, Node::A1, "status", "domain-ctl remove node w1");
    cluster.until_done(&["remove", "node", "w1"], SOON);
    until_said(
        &cluster,
        Node::A1,
        "status",
        "voters a1, b1, w2 (answering: a1, b1, w2)",
    );
}
