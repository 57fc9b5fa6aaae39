//! The modules at the top of a crate do not import each other in a circle.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use tests::binaries::workspace;

/// The crates that are held to it.
const CRATES: [&str; 10] = [
    "api",
    "control",
    "csi",
    "domain-ctl",
    "engine",
    "host",
    "node",
    "node/config",
    "node/disk",
    "volume",
];

/// The code of a file or folder, without comments and tests.
fn code(path: &Path) -> String {
    if path.file_stem().is_some_and(|name| name == "tests") {
        return String::new();
    }
    if let Ok(entries) = fs::read_dir(path) {
        return entries.flatten().map(|entry| code(&entry.path())).collect();
    }
    let text = fs::read_to_string(path).expect("sources are text");
    let lines = text.lines().take_while(|line| *line != "mod tests {");
    lines
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect()
}

/// The names that follow `crate::`, alone or in braces.
fn imports(code: &str) -> impl Iterator<Item = String> {
    let paths = code
        .split("crate::")
        .skip(1)
        .flat_map(|rest| match rest.strip_prefix('{') {
            Some(list) => list
                .split(';')
                .take(1)
                .flat_map(|it| it.split(','))
                .collect(),
            None => vec![rest],
        });
    paths.map(|path| {
        path.trim_start()
            .chars()
            .take_while(|it| it.is_alphanumeric() || *it == '_')
            .collect()
    })
}

#[test]
fn modules_import_only_downwards() {
    for folder in CRATES {
        let mut left: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for entry in fs::read_dir(workspace().join(folder).join("src")).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_stem().unwrap().to_string_lossy().into_owned();
            left.entry(name.clone())
                .or_default()
                .extend(imports(&code(&path)).filter(|it| *it != name));
        }
        while let Some((lowest, _)) = left
            .iter()
            .find(|(_, used)| !used.iter().any(|it| left.contains_key(it)))
        {
            left.remove(&lowest.clone());
        }
        assert!(
            left.is_empty(),
            "in {folder}, these are in a circle or above one: {left:?}"
        );
    }
}
