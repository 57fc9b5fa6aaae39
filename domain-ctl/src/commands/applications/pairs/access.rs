//! One context of a kubeconfig, made fit to be used from another machine.

use crate::commands::applications::names;
use crate::commands::applications::place::{Place, found, refused, usage};
use crate::failure::Failure;
use isthmus_resources::cluster::{INVALID, is_invalid};
use isthmus_resources::pair::PairConfig;
use isthmus_resources::{cluster, marks};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Map, Value, json};
use std::io::Read;
use std::net::IpAddr;

/// A certificate or token is a few KiB; the whole pair must fit into one object.
const FILE_BYTES_MAX: usize = 256 * 1024;

/// An address and credentials, with the names that the kubeconfig gave them.
pub struct Access {
    context_name: String,
    cluster_name: String,
    user_name: String,
    cluster: Map<String, Value>,
    user: Map<String, Value>,
}

impl Access {
    /// The context that `place` means.
    pub fn read(place: &Place) -> Result<Access, Failure> {
        let config = place
            .read_kubeconfig()
            .map_err(|error| match is_invalid(&error) {
                true => refused(INVALID),
                false => refused(format!("{error}; use --kubeconfig FILE or set KUBECONFIG")),
            })?;
        let context_name = place.context.clone().or(config.current_context.clone());
        let context_name = context_name.ok_or_else(|| {
            refused("the kubeconfig has no current context: name one with --context")
        })?;
        let config = serde_json::to_value(config).map_err(refused)?;
        let entry = |what: &str, name: &str| {
            let mut all = config[format!("{what}s")].as_array().into_iter().flatten();
            let entry = all.find(|entry| entry["name"] == name);
            let entry =
                entry.ok_or_else(|| refused(format!("the kubeconfig has no {what} {name:?}")))?;
            let mut fields = entry[what].as_object().cloned().unwrap_or_default();
            fields.retain(|key, value| key != "extensions" && !value.is_null() && value != "");
            Ok::<_, Failure>(fields)
        };
        let context = entry("context", &context_name)?;
        let named = |key| context.get(key).and_then(Value::as_str);
        let cluster_name = named("cluster").unwrap_or_default();
        Ok(Access {
            cluster: entry("cluster", cluster_name)?,
            user: named("user").map_or(Ok(Map::new()), |name| entry("user", name))?,
            cluster_name: cluster_name.to_owned(),
            user_name: named("user").unwrap_or("anonymous").to_owned(),
            context_name,
        })
    }

    /// The API server's URL.
    pub fn server(&self) -> &str {
        self.cluster
            .get("server")
            .and_then(Value::as_str)
            .unwrap_or_default()
    }

    /// Reaches the same cluster at another URL.
    pub fn set_server(&mut self, url: &str) -> Result<(), Failure> {
        if host(url).is_none() {
            return Err(usage(format!(
                "--server {url:?} is not a URL such as https://10.0.0.1:6443"
            )));
        }
        self.cluster.insert("server".to_owned(), url.into());
        Ok(())
    }

    /// Whether the URL works only on this machine.
    pub fn is_loopback(&self) -> bool {
        host(self.server()).is_some_and(|host| match host.parse::<IpAddr>() {
            Ok(address) => address.is_loopback() || address.is_unspecified(),
            Err(_) => host.eq_ignore_ascii_case("localhost"),
        })
    }

    /// Replaces the user with a service account, `NAMESPACE/NAME`, whose token a Secret at `place` holds.
    pub async fn use_account(&mut self, place: &Place, account: &str) -> Result<(), Failure> {
        let (namespace, name) = (account.split_once('/'))
            .ok_or_else(|| usage("write --service-account as NAMESPACE/NAME"))?;
        names::check_namespace(namespace)?;
        names::check(name)?;
        let token_of = |secret: Secret| {
            let is_its = secret.type_.as_deref() == Some("kubernetes.io/service-account-token")
                && marks::get(&secret, "kubernetes.io/service-account.name") == Some(name);
            let token = String::from_utf8(secret.data?.remove("token")?.0).ok();
            token.filter(|token| is_its && !token.is_empty())
        };
        let secrets = place.open().await?.within::<Secret>(namespace);
        let token = match found(secrets.get(&format!("{name}-token")).await)?.and_then(token_of) {
            Some(token) => Some(token),
            None => cluster::list(&secrets)
                .await?
                .into_iter()
                .find_map(token_of),
        };
        let token = token.ok_or_else(|| {
            refused(format!(
                "no Secret holds a token of service account {account}: create one of type kubernetes.io/service-account-token \
                 with the annotation kubernetes.io/service-account.name={name}, and wait until Kubernetes has filled it"
            ))
        })?;
        name.clone_into(&mut self.user_name);
        self.user = Map::from_iter([("token".to_owned(), token.into())]);
        Ok(())
    }

    /// As a pair holds it: in maps by name, with the files' contents in place of their paths.
    pub fn inline(&self) -> Result<PairConfig, Failure> {
        let (mut cluster, mut user) = (self.cluster.clone(), self.user.clone());
        if let Some(key) = ["exec", "auth-provider"]
            .into_iter()
            .find(|key| user.contains_key(*key))
        {
            return Err(refused(format!(
                "context {:?} logs in through '{key}', which the operator does not run: use a service account's token, \
                 with --service-account NAMESPACE/isthmus-pair (NAMESPACE is where the driver is installed)",
                self.context_name
            )));
        }
        let base64 = |bytes: Vec<u8>| json!(ByteString(bytes));
        let text = |bytes: Vec<u8>| json!(String::from_utf8_lossy(&bytes).trim());
        embed(
            &mut cluster,
            "certificate-authority",
            "certificate-authority-data",
            base64,
        )?;
        embed(
            &mut user,
            "client-certificate",
            "client-certificate-data",
            base64,
        )?;
        embed(&mut user, "client-key", "client-key-data", base64)?;
        embed(&mut user, "tokenFile", "token", text)?;
        let config = json!({
            "clusters": {&self.cluster_name: cluster},
            "contexts": {&self.context_name: {"cluster": self.cluster_name, "user": self.user_name}},
            "current-context": self.context_name,
            "preferences": {},
            "users": {&self.user_name: user},
        });
        let config: PairConfig = serde_json::from_value(config).map_err(refused)?;
        config.kubeconfig()?;
        Ok(config)
    }
}

/// Replaces the path under `path_key` with the file's content under `key`, unless that is there already.
fn embed(
    fields: &mut Map<String, Value>,
    path_key: &str,
    key: &str,
    encode: fn(Vec<u8>) -> Value,
) -> Result<(), Failure> {
    let (Some(Value::String(path)), false) = (fields.remove(path_key), fields.contains_key(key))
    else {
        return Ok(());
    };
    let mut bytes = Vec::new();
    let file = std::fs::File::open(&path);
    file.and_then(|file| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| {
            refused(format!(
                "can't read the kubeconfig's {path_key} {path}: {error}"
            ))
        })?;
    if bytes.len() > FILE_BYTES_MAX {
        return Err(refused(format!(
            "the kubeconfig's {path_key} {path} is larger than 256 KiB"
        )));
    }
    fields.insert(key.to_owned(), encode(bytes));
    Ok(())
}

fn host(url: &str) -> Option<&str> {
    let rest = url
        .strip_prefix("https://")
        .or(url.strip_prefix("http://"))?;
    let host = match rest.strip_prefix('[') {
        Some(rest) => rest.split_once(']')?.0,
        None => rest.split([':', '/']).next()?,
    };
    (!host.is_empty() && !url.contains(char::is_whitespace)).then_some(host)
}
