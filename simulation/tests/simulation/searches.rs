//! The commands that run many seeds.

use std::process::Command;

/// The exit code, and all that was printed.
fn simulation(arguments: &str) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_simulation"));
    let output = command.args(arguments.split(' ')).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat());
    (output.status.code(), text.unwrap())
}

#[test]
fn a_search_for_a_family_that_its_seeds_lack_gives_up() {
    let (code, text) = simulation("search --only rebuilds --from 0 --jobs 1");
    assert_eq!(code, Some(2), "{text}");
    assert!(text.contains("do not match --only"), "{text}");
}

#[cfg(feature = "mutations")]
#[test]
fn a_sweep_goes_on_after_a_failure_and_ends_with_its_counts() {
    let sweep = "sweep --from 20000000000 --jobs 1 --seeds";
    let (code, text) = simulation(&format!("{sweep} 2 --mutation commit-out-of-order"));
    let last = text.lines().last().unwrap();
    assert_eq!(code, Some(1), "{text}");
    assert!(text.contains("run --seed 20000000001"), "{text}");
    assert!(last.contains("20000000001: 0 passed, 2 failed"), "{text}");
    let (code, text) = simulation(&format!("{sweep} 1"));
    assert_eq!(code, Some(0), "{text}");
}
