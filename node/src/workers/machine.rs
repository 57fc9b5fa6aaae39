//! The workers' threads, keys and cache folder.

use super::threads;
use crate::secrets::SecretKeys;
use crate::store::probe::DiskProbe;
use async_trait::async_trait;
use futures_util::future::BoxFuture;
use isthmusd_workers::seams::{Machine, Pool};
use isthmusd_workers::secrets::SecretKey;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::task::spawn_blocking;

pub struct OwnMachine {
    keys: Arc<SecretKeys>,
    cache_folder: PathBuf,
    probe: Arc<DiskProbe>,
}

impl OwnMachine {
    pub fn load(data_dir: &Path, probe: Arc<DiskProbe>) -> OwnMachine {
        OwnMachine {
            keys: Arc::new(SecretKeys::load(data_dir)),
            cache_folder: data_dir.join("repository-cache"),
            probe,
        }
    }
}

#[async_trait]
impl Machine for OwnMachine {
    fn spawn(&self, pool: Pool, task: BoxFuture<'static, ()>) -> Result<(), String> {
        let runtime = match pool {
            Pool::Jobs => threads::for_jobs()?,
            Pool::Calls => threads::for_calls()?,
        };
        runtime.spawn(task);
        Ok(())
    }

    fn key_ids(&self) -> Vec<u64> {
        self.keys.ids()
    }

    fn key(&self, id: u64) -> Option<SecretKey> {
        self.keys.get(id)
    }

    async fn store_key(&self, key: SecretKey) -> Result<(), String> {
        let keys = Arc::clone(&self.keys);
        let stored = spawn_blocking(move || keys.store(key)).await;
        stored
            .map_err(|it| it.to_string())?
            .map_err(|it| format!("{it:#}"))
    }

    fn cache_folder(&self) -> PathBuf {
        self.cache_folder.clone()
    }

    fn disk_problem(&self) -> Option<String> {
        match self.probe.hangs_for() {
            Some(_) => Some("its disk hangs".to_owned()),
            None => Some(format!("its disk fails: {}", self.probe.error()?)),
        }
    }
}
