//! The whole grammar as transcripts: what each command prints and how it exits, over a stand-in for the admin API.
//!
//! In `tests/transcripts/*.txt` a line `$ domain-ctl …` is a command; below it stand `? CODE` where it does not exit with 0, and what it printed: to
//! standard output, then to standard error. Of a command that goes on without end, ` | head -n LINES` shows the beginning. `TRANSCRIPTS=write` writes them anew: what has changed then is to be looked at.
//!
//! What the stand-in answers is in `answers.json`, and what `-o json` prints comes from there: both are what the API's description says.

use crate::stand_in::{StandIn, stand_in};
use isthmus_api::client::CHECK_PATH;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use test_openapi::Description;

/// What prints more, or less, than one answer of the API.
const OF_THEIR_OWN: [&str; 4] = [
    "get clusterdomains ",
    "describe node",
    "kvdb status",
    "kvdb snapshot",
];

/// `METHOD path` with its status and JSON.
fn answers() -> Vec<(String, u16, Value)> {
    let text = fs::read_to_string("tests/transcripts/answers.json").unwrap();
    let all: Value = serde_json::from_str(&text).unwrap();
    let one = |(request, answer): (&String, &Value)| {
        let status = u16::try_from(answer["status"].as_u64().unwrap()).unwrap();
        (request.clone(), status, answer["body"].clone())
    };
    all.as_object().unwrap().iter().map(one).collect()
}

/// The same, and behind some of them what has changed by the time of the next question.
fn changing_answers() -> Vec<(String, u16, Value)> {
    let mut all = answers();
    for (request, place, value) in [
        ("clusterdomains", "/domains/1/sync_status", "SyncInProgress"),
        ("clusterdomains", "/domains/1/sync_status", "InSync"),
        ("volumes", "/items/0/sync_status", "InSync"),
        ("clusterdomainupdates", "/items/2/status", "InProgress"),
    ] {
        let request = format!("GET /v1/{request}");
        let last = all.iter().rposition(|(known, ..)| *known == request);
        let last = last.unwrap();
        let mut later = all[last].clone();
        later.2["observed"]["at_ms"] = json!(1_797_489_999_000_u64);
        *later.2.pointer_mut(place).unwrap() = json!(value);
        all.insert(last + 1, later);
    }
    let nodes = all.iter().find(|(known, ..)| known == "GET /v1/nodes");
    let mut without = nodes.unwrap().clone();
    // Those that are silent are so for longer: no change.
    without.2["observed"]["at_ms"] = json!(1_797_489_999_000_u64);
    all.push(without.clone());
    let items = without.2["items"].as_array_mut().unwrap();
    items.retain(|node| node["name"] != "b1");
    all.push(without);
    all
}

/// A folder for what commands write, gone with it.
struct Scratch(PathBuf);

impl Scratch {
    fn new(name: &str) -> Scratch {
        let folder = std::env::temp_dir().join(format!("domain-ctl-{name}-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        Scratch(folder)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // What is left is in the folder for temporary files.
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn words(line: &str) -> Vec<String> {
    let (mut words, mut quoted) = (vec![String::new()], false);
    for letter in line.chars() {
        match letter {
            '\'' => quoted = !quoted,
            ' ' if !quoted => words.push(String::new()),
            letter => words.last_mut().unwrap().push(letter),
        }
    }
    words
}

/// The command of a line, ended by force when it takes long.
fn program(api: &str, folder: &Path, line: &str) -> Command {
    let words = words(line);
    assert_eq!(words[0], "domain-ctl", "{line}");
    let mut program = Command::new("timeout");
    program
        .args(["30", env!("CARGO_BIN_EXE_domain-ctl")])
        .args(&words[1..])
        .env("ISTHMUS_API", api)
        .env("XDG_CONFIG_HOME", folder)
        .env("KUBECONFIG", "no-kubeconfig")
        .env_remove("KUBERNETES_SERVICE_HOST")
        .env_remove("COLUMNS")
        .current_dir(folder);
    program
}

fn run(api: &str, folder: &Path, line: &str) -> Output {
    program(api, folder, line).output().unwrap()
}

/// The first lines of what a command prints that goes on without end.
fn beginning(api: &str, folder: &Path, line: &str, count: usize) -> String {
    let mut program = program(api, folder, line);
    let mut child = program.stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let text: String = lines.take(count).map(|line| line.unwrap() + "\n").collect();
    // Unlike a kill, it is handed on to the program.
    let end = Command::new("kill").arg(child.id().to_string()).status();
    assert!(end.unwrap().success());
    child.wait().unwrap();
    text
}

fn transcript(line: &str, output: &Output, api: &StandIn) -> String {
    let mut text = format!("$ {line}\n");
    let code = output.status.code().unwrap();
    if code != 0 {
        text.push_str(&format!("? {code}\n"));
    }
    let address = &api.address;
    for printed in [&output.stdout, &output.stderr] {
        let printed = String::from_utf8_lossy(printed).replace(address, "http://API");
        text.push_str(&printed);
        if !printed.is_empty() && !printed.ends_with('\n') {
            text.push('\n');
        }
    }
    text
}

/// What is printed as JSON is the answer that the description promises for what was asked last.
fn check_json(line: &str, output: &Output, api: &StandIn, description: &Description) {
    let is_json = line.contains("-o json") && output.status.success();
    if !is_json || OF_THEIR_OWN.iter().any(|own| line.contains(own)) {
        return;
    }
    let printed: Value = serde_json::from_slice(&output.stdout).unwrap();
    let seen = api.seen.lock().unwrap();
    // On a slow machine the client checks on the stand-in in between.
    let is_meant = |request: &str| line.contains(" link") || !request.ends_with(CHECK_PATH);
    let (request, ..) = seen.iter().rfind(|it| is_meant(&it.0)).unwrap();
    let (method, path) = request.split_once(' ').unwrap();
    let status = answers()
        .into_iter()
        .find(|(known, ..)| known == request)
        .unwrap()
        .1;
    let differences = description.answer_differences(method, path, status, &printed);
    assert_eq!(differences, Vec::<String>::new(), "{line}: {printed:#}");
}

fn check(name: &str) {
    check_over(name, &answers());
}

fn check_over(name: &str, answers: &[(String, u16, Value)]) {
    let file = format!("tests/transcripts/{name}.txt");
    let wanted = fs::read_to_string(&file).unwrap();
    let answers: Vec<(&str, u16, Value)> = answers
        .iter()
        .map(|(request, status, body)| (request.as_str(), *status, body.clone()))
        .collect();
    let (api, description, scratch) = (
        stand_in(&answers),
        Description::generated(),
        Scratch::new(name),
    );
    let mut found = String::new();
    for line in wanted.lines().filter_map(|line| line.strip_prefix("$ ")) {
        if let Some((command, count)) = line.split_once(" | head -n ") {
            let count = count.parse().unwrap();
            let text = beginning(&api.address, &scratch.0, command, count);
            found.push_str(&format!("$ {line}\n{text}"));
            continue;
        }
        let output = run(&api.address, &scratch.0, line);
        check_json(line, &output, &api, &description);
        found.push_str(&transcript(line, &output, &api));
    }
    if std::env::var_os("TRANSCRIPTS").is_some_and(|value| value == "write") {
        fs::write(&file, found).unwrap();
        return;
    }
    for (number, (wanted, found)) in (1..).zip(wanted.lines().zip(found.lines())) {
        assert_eq!(found, wanted, "{file}, line {number}");
    }
    assert_eq!(found.lines().count(), wanted.lines().count(), "{file}");
}

#[test]
fn each_command_says_what_its_transcript_has() {
    check("commands");
}

#[test]
fn each_commands_help_is_what_its_transcript_has() {
    check("help");
}

#[test]
fn what_is_watched_is_shown_again_where_it_changes() {
    check_over("watching", &changing_answers());
}

#[test]
fn what_the_stand_in_answers_is_what_the_api_says_of_itself() {
    let (today, older) = (Description::generated(), Description::pinned());
    for (request, status, body) in answers() {
        let (method, path) = request.split_once(' ').unwrap();
        // The stand-in gives some answers as an older node does.
        let differences =
            [&today, &older].map(|it| it.answer_differences(method, path, status, &body));
        assert!(
            differences.iter().any(Vec::is_empty),
            "{request}: {differences:?}"
        );
    }
}

/// The commands that the program has, as its help lists them; those without any below them with `true`.
fn commands(path: &str, found: &mut BTreeSet<(String, bool)>) {
    let output = run(
        "http://127.0.0.1:1",
        Path::new("."),
        &format!("{path} --help"),
    );
    let help = String::from_utf8(output.stdout).unwrap();
    let below = help.split_once("\nCommands:\n").map(|(_, rest)| rest);
    let lines = below.unwrap_or_default().lines();
    let names: Vec<&str> = lines
        .take_while(|line| !line.ends_with(':'))
        .filter(|line| line.starts_with("  ") && !line.starts_with("   "))
        .filter_map(|line| line.split_whitespace().next())
        .filter(|name| *name != "help")
        .collect();
    found.insert((path.to_owned(), names.is_empty()));
    for name in names {
        commands(&format!("{path} {name}"), found);
    }
}

#[test]
fn no_command_is_without_a_transcript() {
    let mut found = BTreeSet::new();
    commands("domain-ctl", &mut found);
    let text = |name: &str| fs::read_to_string(format!("tests/transcripts/{name}.txt")).unwrap();
    let (help, runs) = (text("help"), text("commands"));
    assert!(found.len() > 50, "{found:?}");
    for (path, is_last) in found {
        assert!(help.contains(&format!("$ {path} --help\n")), "{path}");
        assert!(!is_last || runs.contains(&format!("$ {path}")), "{path}");
    }
}

#[test]
fn a_support_bundle_names_the_lists_that_an_older_cluster_lacks_and_has_the_others() {
    let answers = answers();
    let older = answers.iter().filter(|it| it.0 != "GET /v1/peers");
    let older = Vec::from_iter(older.map(|it| (it.0.as_str(), it.1, it.2.clone())));
    let (api, scratch) = (stand_in(&older), Scratch::new("bundle"));
    let output = run(
        &api.address,
        &scratch.0,
        "domain-ctl support-bundle --output all.tar",
    );
    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("Missing: peers.json ("));
    let archive = fs::read(scratch.0.join("all.tar")).unwrap();
    let archive = String::from_utf8_lossy(&archive);
    for list in [
        "snapshots",
        "schedules",
        "jobs",
        "repositories",
        "protections",
        "capacity",
    ] {
        assert!(archive.contains(&format!("/{list}.json\0")), "{list}");
    }
}
