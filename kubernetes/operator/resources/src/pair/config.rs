//! The kubeconfig inside a pair.
//!
//! stork writes clusters, users and contexts as maps by name; kubeconfig files have lists. Both are read.

use crate::error::Error;
use kube::config::Kubeconfig;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::fmt;

/// Whoever may write a pair must not get to run programs in the operator's pod, or to send its files elsewhere.
const FORBIDDEN: [&str; 6] = [
    "exec",
    "auth-provider",
    "tokenFile",
    "client-certificate",
    "client-key",
    "certificate-authority",
];

/// A kubeconfig as a pair holds it.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PairConfig(pub Map<String, Value>);

impl fmt::Debug for PairConfig {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("PairConfig(..)")
    }
}

impl PairConfig {
    /// The current context as a kubeconfig.
    ///
    /// # Errors
    /// If the context is incomplete, or names a file or a program.
    pub fn kubeconfig(&self) -> Result<Kubeconfig, Error> {
        let current = self.0.get("current-context").and_then(Value::as_str);
        let current = current.ok_or_else(|| unusable("it has no current-context"))?;
        let context = self.entry("context", current)?;
        let named = |key: &str| context.get(key).and_then(Value::as_str).unwrap_or_default();
        let cluster = self.entry("cluster", named("cluster"))?;
        let user = match named("user") {
            "" => Map::new(),
            name => self.entry("user", name)?,
        };
        if let Some(key) =
            (FORBIDDEN.iter()).find(|key| cluster.contains_key(**key) || user.contains_key(**key))
        {
            return Err(unusable(&format!(
                "it uses '{key}', but the operator takes only inline tokens and certificates"
            )));
        }
        let whole = json!({
            "current-context": "pair",
            "contexts": [{"name": "pair", "context": {"cluster": "pair", "user": "pair"}}],
            "clusters": [{"name": "pair", "cluster": cluster}],
            "users": [{"name": "pair", "user": user}],
        });
        // serde's message could quote a credential.
        serde_json::from_value(whole).map_err(|_| unusable("a field has the wrong type"))
    }

    /// The cluster, user or context of that name, without empty fields.
    fn entry(&self, what: &str, name: &str) -> Result<Map<String, Value>, Error> {
        let found = match self.0.get(&format!("{what}s")) {
            Some(Value::Object(by_name)) => by_name.get(name),
            Some(Value::Array(list)) => (list.iter())
                .find(|entry| entry["name"] == name)
                .map(|entry| &entry[what]),
            _ => None,
        };
        let mut fields = (found.and_then(Value::as_object).cloned())
            .ok_or_else(|| unusable(&format!("it has no {what} '{name}'")))?;
        // stork writes extensions as a map, too. None of them matters here.
        fields.retain(|key, value| key != "extensions" && !value.is_null() && value != "");
        Ok(fields)
    }
}

fn unusable(why: &str) -> Error {
    Error::Refused(format!(
        "the pair's spec.config is unusable: {why}; make it with `domain-ctl generate clusterpair` at the other cluster"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_user(user: &Value) -> PairConfig {
        let config = json!({
            "current-context": "admin@b",
            "contexts": {"admin@b": {"LocationOfOrigin": "/x", "cluster": "b", "user": "admin"}},
            "clusters": [
                {"name": "a", "cluster": {"server": "https://a"}},
                {"name": "b", "cluster": {"server": "https://b", "extensions": {"x": {}}}},
            ],
            "users": {"admin": user},
        });
        serde_json::from_value(config).expect("an object")
    }

    #[test]
    fn maps_and_lists_are_both_read() {
        let config = with_user(&json!({"token": "t", "client-key": ""}));
        let read = config.kubeconfig().expect("it is complete");
        let cluster = read.clusters[0].cluster.as_ref().expect("a cluster");
        assert_eq!(cluster.server.as_deref(), Some("https://b"));
    }

    #[test]
    fn files_and_programs_are_refused() {
        for user in [
            json!({"tokenFile": "/token"}),
            json!({"exec": {"command": "sh"}}),
        ] {
            let refusal = with_user(&user).kubeconfig().expect_err("it is refused");
            assert!(refusal.to_string().contains("only inline"), "{refusal}");
        }
    }
}
