//! Probes show whether two nodes see the same folder under one path.

use crate::access::{Access, require};
use crate::error::Error;
use crate::id::Id;
use crate::object::within;
use crate::repository::Repository;
use crate::store::Store;
use bytes::Bytes;
use std::time::Duration;

pub(crate) const PROBES: &str = "isthmus/probes";

/// What a node sees at a repository's path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sighting {
    /// The folder with the probe.
    Same,
    /// A repository without the probe.
    OtherFolder,
    /// No repository, and why.
    NoRepository(String),
}

impl Repository {
    /// Writes a probe, and returns its token.
    pub async fn write_probe(&self) -> Result<String, Error> {
        let token = Id::random().to_string();
        self.store
            .put(&path(&token)?, Bytes::from_static(b"probe"))
            .await?;
        Ok(token)
    }

    /// Removes a probe. Pruning removes forgotten ones.
    pub async fn remove_probe(&self, token: &str) -> Result<(), Error> {
        self.store.delete(&path(token)?).await
    }
}

/// Looks for a probe in a `file://` repository, for at most 5 s. It needs no password.
pub async fn sees_probe(url: &str, token: &str) -> Sighting {
    let look = async {
        let access = Access {
            url: url.into(),
            password: "unused".into(),
            ..Access::default()
        };
        let store = Store::connect(&access).await?.established();
        // Opening the folder makes an NFS client revalidate what it has cached.
        let probes = store.list(PROBES).await?;
        Ok::<_, Error>(probes.iter().any(|it| it.name == token))
    };
    match within(Duration::from_secs(5), look).await.flatten() {
        Ok(true) => Sighting::Same,
        Ok(false) => Sighting::OtherFolder,
        Err(error) => Sighting::NoRepository(error.to_string()),
    }
}

fn path(token: &str) -> Result<String, Error> {
    require(Id::parse(token).is_some(), "the probe's token is malformed")?;
    Ok(format!("{PROBES}/{token}"))
}
