//! What `isthmusd` says of its own grammar.

use std::process::{Command, Output};

fn run(arguments: &[&str]) -> Output {
    let mut program = Command::new(env!("CARGO_BIN_EXE_isthmusd"));
    program.args(arguments).output().unwrap()
}

#[track_caller]
fn said(arguments: &[&str]) -> String {
    let output = run(arguments);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn completions_and_manual_pages_come_from_the_grammar() {
    for line in [["completion", "bash"], ["completion", "zsh"]] {
        let text = said(&line);
        for word in ["quickstart", "new-node", "log-format"] {
            assert!(text.contains(word), "{line:?}: {word}");
        }
    }
    let page = said(&["manual", "config", "new-node"]);
    assert!(page.contains(".TH") && page.contains("diskless"), "{page}");
    let wrong = run(&["manual", "explode"]);
    assert!(!wrong.status.success());
    let complaint = String::from_utf8(wrong.stderr).unwrap();
    assert!(complaint.contains("it has run, init"), "{complaint}");

    let folder = tempfile::tempdir().unwrap();
    said(&["manual", "--all", folder.path().to_str().unwrap()]);
    assert!(folder.path().join("isthmusd-config-new-node.1").is_file());
}
