//! Each mutation has a transcript that breaks a rule with it, and none without.

use crate::seeds::run_all;
use simulation::scenario::Scenario;
use std::fs;
use std::path::{Path, PathBuf};

pub fn transcripts_in(folder: &str) -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let mut files: Vec<PathBuf> = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "txt"))
        .collect();
    files.sort();
    files
}

#[test]
fn what_failed_once_breaks_no_rule() {
    let scenarios: Vec<(String, Scenario)> = transcripts_in("scenarios")
        .iter()
        .map(|path| {
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            let scenario = Scenario::parse(&fs::read_to_string(path).unwrap());
            let scenario = scenario.unwrap_or_else(|error| panic!("{name}: {error}"));
            (name, scenario)
        })
        .collect();
    assert!(!scenarios.is_empty(), "there are transcripts");
    run_all(&scenarios);
}

fn trace_of(path: &str) -> String {
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_simulation"))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .args(["replay", path, "--trace"])
        .output()
        .unwrap();
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn of_two_groups_the_one_with_the_unconfirmed_past_gives_way() {
    let trace = trace_of("scenarios/two-groups-depose-each-other.txt");
    let (_, rest) = trace.split_once("outvoted members: [").unwrap();
    let (outvoted, _) = rest.split_once(']').unwrap();
    assert!(["0", "2", "0, 2"].contains(&outvoted), "{outvoted}");
}

/// No rule shows this: where blocks have rotted, the end of a run deletes the snapshots.
#[test]
fn an_evacuation_carries_the_lost_blocks_of_a_snapshot_along() {
    let trace = trace_of("scenarios/lost-blocks-of-a-snapshot.txt");
    let (with_snapshot, _) = trace.split_once("faults end").unwrap();
    assert!(with_snapshot.contains("a2  v1: bad blocks"));
    assert!(with_snapshot.contains("Job(End { job: JobId(1), fence: 1, failure: None })"));
}

#[cfg(feature = "mutations")]
#[test]
fn a_rule_broken_on_purpose_is_seen_in_its_transcript() {
    use isthmus_mutation::Mutation;
    use std::collections::BTreeSet;
    use std::process::Command;

    let mut missing: BTreeSet<String> = Mutation::ALL.map(Mutation::name).into();
    let mut lost = Vec::new();
    for path in transcripts_in("scenarios") {
        let text = fs::read_to_string(&path).unwrap();
        for name in text
            .lines()
            .filter_map(|line| line.strip_prefix("# mutation: "))
        {
            let output = Command::new(env!("CARGO_BIN_EXE_simulation"))
                .arg("replay")
                .arg(&path)
                .args(["--quiet", "--mutation", name])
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
