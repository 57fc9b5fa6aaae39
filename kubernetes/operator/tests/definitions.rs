//! The definitions that are deployed are those of the program.

use std::process::Command;

#[test]
fn the_manifests_hold_the_current_definitions() {
    let printed = Command::new(env!("CARGO_BIN_EXE_isthmus-operator"))
        .arg("crds")
        .output();
    let printed = String::from_utf8(printed.expect("it runs").stdout).expect("it prints text");
    assert!(
        include_str!("../../../deploy/kubernetes/crds.yaml") == printed,
        "run `isthmus-operator crds > deploy/kubernetes/crds.yaml`"
    );
}
