//! The modules at the top of a crate do not import each other in a circle.

use super::members;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// Each module with the names that it takes from the crate's root.
type Imports = BTreeMap<String, BTreeSet<String>>;

/// What a file or folder, `depth` modules below the root, takes from there. Comments and tests do not count.
fn imports(path: &Path, depth: usize) -> Vec<String> {
    if path.file_stem().is_some_and(|name| name == "tests") {
        return Vec::new();
    }
    if let Ok(entries) = fs::read_dir(path) {
        return entries
            .flat_map(|entry| imports(&entry.unwrap().path(), depth + 1))
            .collect();
    }
    if path.extension().is_none_or(|it| it != "rs") {
        return Vec::new();
    }
    names(&fs::read_to_string(path).unwrap(), depth)
}

/// The names that follow `crate::`, or as many `super::` as lead to the root.
fn names(text: &str, depth: usize) -> Vec<String> {
    let lines = text.lines().take_while(|line| *line != "mod tests {");
    let code: String = lines
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect();
    let code = code.replace(&"super::".repeat(depth), "crate::");
    code.split("crate::")
        .skip(1)
        .flat_map(first_names)
        .collect()
}

/// The first name of the path with which `code` begins, or of each path in its braces.
fn first_names(code: &str) -> Vec<String> {
    let name = |from: usize| -> String {
        let letters = code[from..].trim_start().chars();
        letters
            .take_while(|it| it.is_alphanumeric() || *it == '_')
            .collect()
    };
    if !code.starts_with('{') {
        return vec![name(0)];
    }
    let (mut found, mut open) = (Vec::new(), 0);
    for (at, letter) in code.char_indices() {
        open += i32::from(letter == '{') - i32::from(letter == '}');
        match (open, letter) {
            (0, _) => break,
            (1, '{' | ',') => found.push(name(at + 1)),
            _ => {}
        }
    }
    found
}

/// What is left when modules that import no other, or that no other imports, are taken away one by one.
pub fn in_circles(mut left: Imports) -> Imports {
    while let Some((free, _)) = left.iter().find(|(name, used)| {
        !used.iter().any(|it| left.contains_key(it)) || !left.values().any(|it| it.contains(*name))
    }) {
        left.remove(&free.clone());
    }
    left
}

#[test]
fn modules_import_only_downwards() {
    let mut circles = BTreeMap::new();
    for folder in members() {
        let mut modules = Imports::new();
        for entry in fs::read_dir(folder.join("src")).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_stem().unwrap().to_string_lossy().into_owned();
            let others = imports(&path, 1).into_iter().filter(|it| *it != name);
            modules.entry(name.clone()).or_default().extend(others);
        }
        circles.insert(folder, in_circles(modules));
    }
    circles.retain(|_, modules| !modules.is_empty());
    assert!(
        circles.is_empty(),
        "these modules import each other; move what they share below them: {circles:?}"
    );
}

#[test]
fn every_way_to_the_root_counts() {
    assert_eq!(
        names("use crate::{a::{x, y}, b}; super::c::f(y, z);", 1),
        ["a", "b", "c"]
    );
    assert_eq!(names("use super::x; use super::super::a::Y;", 2), ["a"]);
}
