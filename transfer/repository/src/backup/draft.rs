//! The last steps of a backup: its manifest, its trees and its snapshot file.

use super::copier::Copier;
use super::request::rfc_3339;
use super::uploader::Uploader;
use crate::error::Error;
use crate::id::Id;
use crate::lock::Lock;
use crate::repository::Repository;
use crate::snapshot::{self, MANIFEST_BYTES_MAX, MANIFEST_NAME, Manifest, OWN_FOLDER, Stored};
use crate::task::blocking;
use crate::tree::writer::{Entry, TreePack};
use bytes::Bytes;
use serde_json::json;
use std::collections::BTreeMap;

/// A backup whose data is uploaded.
pub(super) struct Draft {
    pub manifest: Manifest,
    /// The root's entries, and those of our own folder.
    pub root: BTreeMap<String, Entry>,
    pub own: BTreeMap<String, Entry>,
}

impl Draft {
    /// Stores these files and the manifest in our own folder, then both trees and the index. Returns the root.
    pub async fn write_trees(
        &self,
        copier: &Copier<'_>,
        uploader: &mut Uploader<'_>,
        mut files: Vec<(String, Bytes)>,
    ) -> Result<Id, Error> {
        let (mut root, mut own) = (self.root.clone(), self.own.clone());
        files.push((
            MANIFEST_NAME.into(),
            json!(self.manifest).to_string().into(),
        ));
        for (name, data) in files {
            let bytes = data.len() as u64;
            let content = copier
                .copy_bytes(uploader, data, MANIFEST_BYTES_MAX as u64)
                .await?;
            own.insert(name, Entry::File { bytes, content });
        }
        uploader.flush().await?;
        let (repository, time) = (
            copier.repository.clone(),
            rfc_3339(self.manifest.backup.time_ms)?,
        );
        let tag = uploader.tag;
        let written = blocking(move || {
            let mut pack = TreePack::new(repository)?;
            root.insert(OWN_FOLDER.into(), Entry::Folder(pack.add(&own, &time)?));
            Ok((pack.add(&root, &time)?, pack.finish(tag)?))
        });
        let (root, (pack, file)) = written.await?;
        uploader.add_trees(pack, file).await?;
        uploader.write_index().await?;
        Ok(root)
    }

    pub async fn write_snapshot(
        self,
        repository: &Repository,
        lock: &Lock,
        tree: Id,
    ) -> Result<Stored, Error> {
        let mut manifest = self.manifest;
        let backup = &manifest.backup;
        let mut paths = Vec::from_iter(self.root.keys().map(|it| format!("/{it}")));
        paths.push(format!("/{OWN_FOLDER}"));
        paths.sort();
        let mut tags = vec!["isthmus".to_owned()];
        if let Some(set) = &backup.set {
            tags.extend([
                format!("set={set}"),
                format!("sequence={}", backup.sequence),
            ]);
        }
        let file = repository.encode(&json!({
            "time": rfc_3339(backup.time_ms)?,
            "tree": tree,
            "paths": paths,
            "hostname": backup.cluster_name,
            "username": "isthmus",
            "tags": tags,
            "isthmus": manifest,
        }));
        manifest.backup.id = Id::of(&file).to_string();
        lock.put(format!("{}/{}", snapshot::FOLDER, manifest.backup.id), file)
            .await?;
        Ok(Stored { tree, manifest })
    }
}
