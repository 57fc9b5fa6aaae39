//! Each mutation has a transcript that breaks a rule with it, and none without (which `seeds` checks).

use isthmus_mutation::Mutation;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

#[test]
fn a_rule_broken_on_purpose_is_seen_in_its_transcript() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
    let mut missing: BTreeSet<String> = Mutation::ALL.map(Mutation::name).into();
    let mut lost = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_none_or(|extension| extension != "txt") {
            continue;
        }
        let text = fs::read_to_string(&path).unwrap();
        for name in text
            .lines()
            .filter_map(|line| line.strip_prefix("# mutation: "))
        {
            let output = Command::new(env!("CARGO_BIN_EXE_simulation"))
                .arg("replay")
                .arg(&path)
                .args(["--mutation", name])
                .output()
                .unwrap();
            let said = [output.stdout, output.stderr].concat();
            let said = String::from_utf8_lossy(&said);
            missing.remove(name);
            if !said.contains("BROKE A RULE") && !said.contains("panicked at") {
                lost.push(name.to_owned());
            }
        }
    }
    assert!(missing.is_empty(), "no transcript shows {missing:?}");
    assert!(
        lost.is_empty(),
        "no rule breaks any more in the transcripts of {lost:?}: write them again with `cargo run --profile quick -p simulation --features mutations -- mutations --write simulation/scenarios --only NAME`"
    );
}
