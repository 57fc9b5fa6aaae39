//! The file in which `login` keeps each cluster's addresses, authority and credential.

use crate::failure::Failure;
use isthmus_api::client::{ADDRESSES_MAX, Proof};
use isthmus_api::{ApiEndpoint, ApiError};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

/// Stands for no context: the default ports on loopback.
pub const LOCAL: &str = "local";
const FILE: &str = "contexts.toml";

/// The whole file.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Contexts {
    /// None for [`LOCAL`].
    pub current: Option<String>,
    /// By name.
    #[serde(rename = "context")]
    pub all: BTreeMap<String, Context>,
}

/// One login to one cluster.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Context {
    /// In hex.
    pub cluster_id: String,
    /// The address given at login, until its node leaves it.
    pub url: Option<String>,
    /// As PEM.
    pub authority: String,
    /// When `nodes` was last asked for, in seconds since 1970.
    pub nodes_learned: u64,
    /// The token or certificate.
    pub credential: Proof,
    /// Where the nodes are.
    pub nodes: Vec<ApiEndpoint>,
}

impl Context {
    /// In the order in which they are tried.
    pub fn addresses(&self) -> Vec<String> {
        let others = self.nodes.iter().filter(|it| it.url != self.url);
        let all = self.url.iter().chain(others.flat_map(|it| &it.url));
        all.take(ADDRESSES_MAX).cloned().collect()
    }

    /// Whether this is the login's address, or a node's.
    pub fn has(&self, address: &str) -> bool {
        let mut all = self
            .url
            .iter()
            .chain(self.nodes.iter().flat_map(|it| &it.url));
        all.any(|it| it == address.trim().trim_end_matches('/'))
    }

    /// Takes over a list of nodes. A silent one keeps its address; a removed one is no longer sent the token.
    pub fn learn(&mut self, mut nodes: Vec<ApiEndpoint>) {
        for node in nodes.iter_mut().filter(|it| it.url.is_none()) {
            let known = self.nodes.iter().find(|it| it.node == node.node);
            node.url = known.and_then(|it| it.url.clone());
        }
        nodes.retain(|it| it.url.is_some());
        if nodes.is_empty() {
            return;
        }
        let is_among = |nodes: &[ApiEndpoint]| nodes.iter().any(|it| it.url == self.url);
        if is_among(&self.nodes) && !is_among(&nodes) {
            self.url = None;
        }
        self.nodes = nodes;
    }
}

impl Contexts {
    /// Empty if this user has no such file.
    ///
    /// # Errors
    /// The file is there and unusable. Going on would send the command to another cluster.
    pub fn load() -> Result<Contexts, Failure> {
        let Some(file) = folder().map(|it| it.join(FILE)).filter(|it| it.exists()) else {
            return Ok(Contexts::default());
        };
        let unusable = |why: String| {
            let error = ApiError::new(format!("can't read {}", file.display())).because(why);
            Failure::Refused(error.next("correct it, or delete it and log in again"))
        };
        let text = fs::read_to_string(&file).map_err(|error| unusable(error.to_string()))?;
        // TOML's own message could quote the token.
        toml::from_str(&text).map_err(|error| {
            let before = text.bytes().take(error.span().map_or(0, |it| it.start));
            let line = before.filter(|it| *it == b'\n').count() + 1;
            unusable(format!("it is not valid at line {line}"))
        })
    }

    /// Changes the file, one process at a time, and all or nothing.
    ///
    /// # Errors
    /// Those of `change`, or the file can't be read or written.
    pub fn update(
        change: impl FnOnce(&mut Contexts) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let failed = |why: String| {
            let error = ApiError::new("can't save the context").because(why);
            Failure::Refused(error.next("set XDG_CONFIG_HOME to a directory that you can write"))
        };
        let folder = folder().ok_or_else(|| failed("HOME is not set".to_owned()))?;
        let failed = |error: io::Error| failed(format!("{}: {error}", folder.display()));
        let made = DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&folder);
        let held = made.and_then(|()| File::open(&folder)).map_err(failed)?;
        // Some network file systems can't lock a directory. The file is still replaced as a whole there.
        let _ = held.lock();
        let mut contexts = Contexts::load()?;
        change(&mut contexts)?;
        contexts
            .save(&folder)
            .and_then(|()| held.sync_all())
            .map_err(failed)
    }

    /// The context of this name.
    ///
    /// # Errors
    /// There is none.
    pub fn named(&self, name: &str) -> Result<&Context, Failure> {
        self.all.get(name).ok_or_else(|| {
            let error = ApiError::new(format!("there is no saved context {name}"));
            Failure::Refused(error.next("see domain-ctl context, or run domain-ctl login"))
        })
    }

    fn save(&self, folder: &Path) -> io::Result<()> {
        let text = toml::to_string(self).map_err(io::Error::other)?;
        let draft = folder.join(format!("{FILE}.new"));
        match fs::remove_file(&draft) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        let mut file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&draft)?;
        // Under `sudo -E` the file stays its user's.
        if let Ok(old) = folder.join(FILE).metadata() {
            let _ = fchown(&file, Some(old.uid()), None);
        }
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(draft, folder.join(FILE))
    }
}

fn folder() -> Option<PathBuf> {
    let path = |name| {
        std::env::var_os(name)
            .filter(|it| !it.is_empty())
            .map(PathBuf::from)
    };
    let base = path("XDG_CONFIG_HOME").or_else(|| Some(path("HOME")?.join(".config")));
    Some(base?.join("isthmus"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_node_keeps_its_address_and_a_removed_one_loses_it() {
        let node = |name: &str, is_heard: bool| ApiEndpoint {
            node: name.to_owned(),
            url: is_heard.then(|| format!("https://{name}")),
        };
        let mut context = Context {
            cluster_id: String::new(),
            url: node("b1", true).url,
            authority: String::new(),
            nodes_learned: 0,
            credential: Proof::Token(String::new()),
            nodes: vec![node("a1", true), node("b1", true)],
        };
        assert_eq!(context.addresses(), ["https://b1", "https://a1"]);
        context.learn(vec![node("a1", false), node("w1", true)]);
        assert_eq!(context.addresses(), ["https://a1", "https://w1"]);
    }
}
