//! `Rule`: commands that run in an application's pods, before or after its volumes are handled.

use crate::kind::kind;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

kind! {
    /// Commands that run in pods. A migration names it as its preExecRule or postExecRule.
    Rule {
        /// The commands for each set of pods, in order.
        rules: Vec<RuleItem>,
    }
    plural: "rules", scope: Namespaced, short: [],
    columns: []
}

/// The commands for one set of pods.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct RuleItem {
    /// Selects the running pods that have all of these labels. If empty, it selects every running pod.
    pub pod_selector: BTreeMap<String, String>,
    /// The container. By default, the one that kubectl exec would use.
    pub container: String,
    /// The commands, in order.
    pub actions: Vec<RuleAction>,
}

/// One command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct RuleAction {
    /// Must be "command".
    pub r#type: String,
    /// Keeps the command running until the volumes are done. It must call ${WAIT_CMD}. Only in a preExecRule.
    pub background: bool,
    /// Runs it only in the first selected pod of each namespace, by name.
    pub run_in_single_pod: bool,
    /// The command, for sh -c.
    pub value: String,
}
