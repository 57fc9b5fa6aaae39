//! What people write against the programs: commands, flags and their values, keys of the configuration file, metrics, routes, custom resources. One line each, so that
//! a later version can be asked whether it still has them.

use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

const PROGRAMS: [&str; 4] = ["domain-ctl", "isthmusd", "isthmus-csi", "isthmus-operator"];
/// Deeper than any command lies.
const DEPTH_MAX: usize = 4;

/// All of it, of the programs in this folder and their source tree.
///
/// # Panics
/// When a program does not answer, or the description is none.
#[must_use]
pub fn interface(programs: &Path, source: &Path) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for program in PROGRAMS {
        let path = programs.join(program);
        commands(&path, &mut vec![program.to_owned()], &mut lines);
    }
    let isthmusd = programs.join("isthmusd");
    keys(&said(&isthmusd, &["config", "reference"]), &mut lines);
    metrics(&said(&isthmusd, &["metrics"]), &mut lines);
    let read = |file| std::fs::read_to_string(source.join(file)).expect("it is in the tree");
    // Up to 0.2 the document is a file. Later versions generate it, so they are asked with their own build of this code.
    match std::fs::read(source.join("node/src/api/openapi.json")) {
        Ok(file) => routes(
            &serde_json::from_slice(&file).expect("it is JSON"),
            &mut lines,
        ),
        Err(_) => routes(&isthmus_api::openapi::DOCUMENT, &mut lines),
    }
    resources(&read("deploy/kubernetes/crds.yaml"), &mut lines);
    lines
}

/// The keys below `properties` in each custom resource definition, each with the fields that contain it.
fn resources(definitions: &str, lines: &mut BTreeSet<String>) {
    for definition in definitions.split("\n---") {
        let mut rows = definition.lines().map(str::trim);
        let kind = rows.find_map(|row| row.strip_prefix("plural: "));
        let mut path: Vec<(usize, &str)> = Vec::new();
        for row in definition.lines() {
            let Some(key) = row.trim_start().strip_suffix(':') else {
                continue;
            };
            let indent = row.len() - row.trim_start().len();
            path.retain(|(outer, _)| *outer < indent);
            path.push((indent, key));
            let fields = path.windows(2).filter(|pair| pair[0].1 == "properties");
            let fields: Vec<&str> = fields.map(|pair| pair[1].1).collect();
            lines.extend(kind.map(|kind| format!("resource {kind} .{}", fields.join("."))));
        }
    }
}

fn said(program: &Path, arguments: &[&str]) -> String {
    let output = Command::new(program).args(arguments).output();
    let output = output.unwrap_or_else(|error| panic!("{}: {error}", program.display()));
    assert!(output.status.success(), "{}: {output:?}", program.display());
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// The command, its flags with their values, and the commands below it.
fn commands(program: &Path, words: &mut Vec<String>, lines: &mut BTreeSet<String>) {
    let mut arguments: Vec<&str> = words[1..].iter().map(String::as_str).collect();
    arguments.push("--help");
    let mut help = said(program, &arguments);
    // A list of aliases may be wrapped onto the next line.
    if let Some((head, tail)) = help.split_once("\nOptions:") {
        let lines = head.lines().map(|it| {
            if it.starts_with("    ") {
                format!(" {}", it.trim())
            } else {
                format!("\n{it}")
            }
        });
        help = format!("{}\nOptions:{tail}", String::from_iter(lines));
    }
    let name = words.join(" ");
    lines.insert(name.clone());
    let (mut below, mut flag) = (Vec::new(), String::new());
    let mut section = "";
    for line in help.lines() {
        if let Some(title) = line.strip_suffix(':').filter(|_| !line.starts_with(' ')) {
            section = title;
            continue;
        }
        let text = line.trim_start();
        let indent = line.len() - text.len();
        match section {
            "Commands" if indent == 2 => {
                let aliases = text.split_once("[aliases: ");
                let aliases = aliases.and_then(|(_, rest)| rest.split_once(']'));
                below.extend(text.split_whitespace().next().map(str::to_owned));
                for alias in aliases.into_iter().flat_map(|(names, _)| names.split(", ")) {
                    lines.insert(format!("{name} {alias}"));
                }
            }
            "Options" if text.starts_with('-') && !text.starts_with("- ") => {
                let words = text
                    .split([' ', ',', '='])
                    .filter(|word| word.starts_with('-'));
                for word in words {
                    flag = word.to_owned();
                    lines.insert(format!("{name} {flag}"));
                }
            }
            "Options" => {
                if let Some((value, _)) = text.strip_prefix("- ").and_then(|it| it.split_once(':'))
                {
                    lines.insert(format!("{name} {flag} {value}"));
                }
            }
            _ => {}
        }
    }
    for command in below.into_iter().filter(|command| command != "help") {
        if words.len() <= DEPTH_MAX {
            words.push(command);
            commands(program, words, lines);
            words.pop();
        }
    }
}

/// The first cells of the tables under each heading.
fn keys(reference: &str, lines: &mut BTreeSet<String>) {
    let mut table = "";
    for line in reference.lines() {
        if let Some(heading) = line.strip_prefix("## ") {
            table = heading;
        } else if let Some((key, _)) = line.strip_prefix("| `").and_then(|it| it.split_once('`')) {
            lines.insert(format!("key {table} {key}"));
        }
    }
}

/// Each with its kind and labels.
fn metrics(document: &str, lines: &mut BTreeSet<String>) {
    for line in document.lines().filter(|line| line.starts_with("| `")) {
        let cells: Vec<&str> = line.split('|').map(str::trim).take(4).collect();
        lines.insert(format!("metric {}", cells[1..].join(" ")));
    }
}

/// Each with its fields, those that a client sends and those that it is sent.
fn routes(description: &Value, lines: &mut BTreeSet<String>) {
    let paths = description["paths"].as_object().expect("it has paths");
    for (path, methods) in paths {
        for method in methods
            .as_object()
            .into_iter()
            .flat_map(|methods| methods.keys())
        {
            lines.insert(format!("route {} {path}", method.to_uppercase()));
        }
    }
    let schemas = description["components"]["schemas"].as_object();
    for (name, schema) in schemas.expect("it has schemas") {
        let fields = schema["properties"].as_object();
        for field in fields.into_iter().flat_map(|fields| fields.keys()) {
            lines.insert(format!("field {name} {field}"));
        }
    }
}
