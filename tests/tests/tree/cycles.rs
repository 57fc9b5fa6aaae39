//! In the management crates, modules do not import each other in a cycle at any depth.

use super::circles::in_circles;
use super::sources;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use tests::binaries::workspace;

const CRATES: [&str; 4] = [
    "management/admin",
    "management/advice",
    "management/control",
    "transfer/repository",
];
/// Stands for a module's own file among its children.
const PARENT: &str = "(parent)";

/// A path from the crate's root.
type Module = Vec<String>;

/// Reads one path or `use` tree from the front of `words`, and adds each path in it to `found`.
fn read_tree(words: &mut &[&str], mut path: Module, found: &mut Vec<Module>) {
    while let Some((word, rest)) = words.split_first() {
        *words = rest;
        match *word {
            "{" => {
                while words.first().is_some_and(|it| *it != "}") {
                    read_tree(words, path.clone(), found);
                    let end = words.iter().position(|it| [",", "}"].contains(it));
                    *words = &words[end.unwrap_or(words.len())..];
                    *words = words.strip_prefix(&[","]).unwrap_or(words);
                }
                *words = words.get(1..).unwrap_or_default();
                return;
            }
            "crate" => path.clear(),
            "super" => drop(path.pop()),
            "self" => {}
            name => path.push(name.to_owned()),
        }
        match words.strip_prefix(&[":", ":"]) {
            Some(rest) => *words = rest,
            None => break,
        }
    }
    found.push(path);
}

/// The modules that a module's code names. Comments and tests do not count.
fn imports(module: &Module, text: &str, modules: &BTreeSet<Module>) -> BTreeSet<Module> {
    let lines = text.lines().take_while(|line| *line != "mod tests {");
    let code = lines.filter(|line| !line.trim_start().starts_with("//"));
    let spaced = |letter: char| match letter.is_alphanumeric() || letter == '_' {
        true => letter.to_string(),
        false => format!(" {letter} "),
    };
    let code: String = (code.flat_map(|line| line.chars().chain([' '])).map(spaced)).collect();
    let words = Vec::from_iter(code.split_whitespace());
    let (mut left, mut found) = (&words[..], Vec::new());
    while let [first, rest @ ..] = left {
        let child = [module.clone(), vec![(*first).to_owned()]].concat();
        if !rest.starts_with(&[":", ":"]) {
            left = rest;
        } else if ["crate", "super", "self"].contains(first) || modules.contains(&child) {
            read_tree(&mut left, module.clone(), &mut found);
        } else {
            read_tree(&mut left, Module::new(), &mut Vec::new());
        }
    }
    let owner = |mut path: Module| {
        while !path.is_empty() && !modules.contains(&path) {
            path.pop();
        }
        path
    };
    found.into_iter().map(owner).collect()
}

/// For each module whose children form a cycle, those children. An import counts for the two subtrees in which it begins and ends.
fn cycles(files: &BTreeMap<Module, String>) -> BTreeMap<Module, Vec<String>> {
    let modules = files.keys().cloned().collect();
    let mut levels: BTreeMap<Module, BTreeMap<String, BTreeSet<String>>> = BTreeMap::new();
    for (from, text) in files {
        for to in imports(from, text, &modules)
            .iter()
            .filter(|to| *to != from)
        {
            let shared = from.iter().zip(to).take_while(|(a, b)| a == b).count();
            let child = |path: &Module| path.get(shared).map_or(PARENT, |it| it).to_owned();
            let level = levels.entry(from[..shared].to_vec()).or_default();
            level.entry(child(from)).or_default().insert(child(to));
        }
    }
    let each = levels.into_iter();
    let each = each.map(|(level, edges)| (level, Vec::from_iter(in_circles(edges).into_keys())));
    each.filter(|(_, children)| !children.is_empty()).collect()
}

fn module(path: &str) -> Module {
    let parts = path.trim_end_matches(".rs").split('/');
    parts.filter(|it| *it != "lib").map(str::to_owned).collect()
}

#[test]
fn the_management_crates_have_no_cycle_at_any_depth() {
    for name in CRATES {
        let (root, mut paths) = (workspace().join(name).join("src"), Vec::new());
        sources(&root, &mut paths);
        let files = paths.iter().map(|path| {
            let inside = path.strip_prefix(&root).unwrap().to_str().unwrap();
            (module(inside), fs::read_to_string(path).unwrap())
        });
        let files = files.filter(|(module, _)| !module.iter().any(|it| it == "tests"));
        let found = cycles(&files.collect());
        assert!(
            found.is_empty(),
            "in {name}, these modules import each other; move what they share below them: {found:?}"
        );
    }
}

#[test]
fn cycles_are_found_between_cousins_and_between_parent_and_child() {
    let count = |texts: [&str; 4]| {
        let paths = ["a.rs", "a/x.rs", "a/y.rs", "a/y/z.rs"].map(module);
        cycles(&paths.into_iter().zip(texts.map(str::to_owned)).collect()).len()
    };
    assert_eq!(count(["x::f()", "use super::y::{self, z::Z};", "", ""]), 0);
    assert_eq!(count(["x::f()", "use super::A;", "", ""]), 1);
    assert_eq!(count(["other::x::f()", "use super::A;", "", ""]), 0);
    let cousin = "use crate::{a::{y::Y as W, x::X}};";
    assert_eq!(count(["", "use super::y::Y;", "", cousin]), 1);
}
