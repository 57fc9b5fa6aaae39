//! A configuration as a short, commented file.

use isthmus_config::Config;

/// Placeholders for what is required. Everything else takes its default.
const BLANK: &str = r#"
node = ""
data_dir = ""
cluster = { name = "", id = "0000000000000001" }
listen = { peer = "0.0.0.0:0", api = "0.0.0.0:0" }
tls = { authority = "", certificate = "", key = "" }
"#;

const HEADING: &str = "\
# After a change, run `isthmusd config check`, then restart the node.
# `isthmusd config reference` lists every key. Relative paths start at this file's directory.
";

/// Each goes above the first table with that heading.
const COMMENTS: [(&str, &str); 7] = [
    (
        "[cluster]",
        "The same on every node. Never reuse the id for another cluster.",
    ),
    (
        "[listen]",
        "peer (TCP and UDP), https and nbds use TLS. api and nbd do not: keep them on loopback.",
    ),
    (
        "[api]",
        "The users and @groups of this machine that may use domain-ctl without logging in.",
    ),
    (
        "[tls]",
        "The node must be able to write to this directory to renew its certificate.",
    ),
    (
        "[failover]",
        "With \"automatic\", the cluster deactivates a lost site by itself. Use the same values on every node.",
    ),
    ("[[domain]]", "The sites."),
    (
        "[[member]]",
        "The nodes to contact first. Nodes that join later need no entry here.",
    ),
];

/// A configuration to fill in.
pub fn blank() -> Config {
    toml::from_str(BLANK).expect("the blank has every required key")
}

/// The file. Tables that hold only defaults are left out, unless they have a comment.
pub fn render(config: &Config) -> anyhow::Result<String> {
    let (whole, defaults) = (toml::to_string(config)?, toml::to_string(&blank())?);
    let mut comments = COMMENTS.to_vec();
    let mut text = HEADING.to_owned();
    for table in whole.trim().split("\n\n") {
        if let Some(index) = comments
            .iter()
            .position(|(heading, _)| table.starts_with(heading))
        {
            text += &format!("\n# {}", comments.remove(index).1);
        } else if defaults.trim().split("\n\n").any(|it| it == table) {
            continue;
        }
        text += &format!("\n{}\n", table.replace("\nbootstrap = false", ""));
    }
    assert_eq!(
        Config::parse(&text).as_ref(),
        Ok(config),
        "only defaults are left out"
    );
    Ok(text)
}
