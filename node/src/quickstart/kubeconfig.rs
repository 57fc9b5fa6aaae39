//! The file with which `kubectl` reaches a quickstart cluster: one context for each node.

use isthmus_config::Config;

/// Its name in the folder.
pub const FILE: &str = "kubeconfig";
/// Site-a is the one that people kill to try a failover.
const DEFAULT_CONTEXT: &str = "b1";

/// The file's text.
pub fn text(configs: &[Config]) -> String {
    let (mut clusters, mut contexts) = (String::new(), String::new());
    for config in configs {
        let (node, server) = (&config.node, server(config));
        clusters.push_str(&format!("- name: {node}\n  cluster:\n    {server}"));
        contexts.push_str(&format!(
            "- name: {node}\n  context:\n    cluster: {node}\n"
        ));
    }
    let names = || configs.iter().map(|config| config.node.as_str());
    let current = names()
        .find(|name| *name == DEFAULT_CONTEXT)
        .or(names().next())
        .unwrap_or_default();
    format!(
        "# Made by isthmusd quickstart; choose a node with kubectl --context NAME\n\
         apiVersion: v1\nkind: Config\ncurrent-context: {current}\nclusters:\n{clusters}contexts:\n{contexts}"
    )
}

/// Whether a file still leads to these nodes. `kubectl config` may have rewritten it.
pub fn fits(text: &str, configs: &[Config]) -> bool {
    let places = configs.iter().map(|config| text.find(&server(config)));
    let places: Option<Vec<usize>> = places.collect();
    places.is_some_and(|places| places.is_sorted())
}

fn server(config: &Config) -> String {
    format!("server: http://{}\n", config.listen.api)
}
