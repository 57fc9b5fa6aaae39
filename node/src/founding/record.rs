//! What a store remembers of how its cluster came to be: the file `<data>/founding`, JSON, which is replaced as a whole. A store without it has
//! promised nothing; one of an earlier version belongs to its cluster all the same, as kvdb's part of it says.

use crate::founding::origin::Origin;
use crate::founding::question::Founder;
use crate::store::{self, Store};
use anyhow::Context;
use isthmus_engine::Incarnation;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};

const FILE: &str = "founding";

/// What is on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Remembered {
    /// The store that it is about: where that was emptied, and this file was left, it says nothing.
    store: Incarnation,
    /// Whom the node has promised itself to.
    promised: Option<Founder>,
    /// The cluster that it belongs to.
    cluster: Option<Cluster>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Cluster {
    formed: Origin,
    /// The id of the generation in which it was so: what a copy of kvdb brought back may be of another cluster.
    generation: u64,
}

/// How a node stands to the clusters that there are, or may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stands {
    /// It belongs to none, and has promised itself to nobody.
    Free,
    /// It belongs to none, and founds none but as this founder says.
    Promised(Founder),
    /// It belongs to one, or founds it. It never promises itself again.
    Taken,
}

/// The record of a node's store.
#[derive(Debug)]
pub struct Record {
    folder: PathBuf,
    founder: Founder,
    generation: u64,
    now: Mutex<Now>,
}

#[derive(Debug)]
struct Now {
    remembered: Remembered,
    is_taken: bool,
}

impl Record {
    /// Reads it. `is_taken`: whether the store belongs to a cluster already, as kvdb's part says.
    ///
    /// # Errors
    /// One line for the operator: it can't be read, or is damaged and needed.
    pub fn open(folder: &Path, store: &Store, is_taken: bool) -> anyhow::Result<Record> {
        let path = folder.join(FILE);
        let nothing = Remembered {
            store: store.seat(),
            promised: None,
            cluster: None,
        };
        let remembered = match std::fs::read(&path) {
            Ok(bytes) => match serde_json::from_slice::<Remembered>(&bytes) {
                Ok(remembered) if remembered.store == store.seat() => remembered,
                Ok(_) => nothing,
                // It is written anew as soon as kvdb has the catalog here.
                Err(_) if is_taken => nothing,
                Err(error) => anyhow::bail!(
                    "{} is damaged ({error}): it records which node is forming the cluster. Empty the data directory: the node has not joined a cluster yet",
                    path.display()
                ),
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => nothing,
            Err(error) => {
                return Err(error).with_context(|| format!("can't read {}", path.display()));
            }
        };
        Ok(Record {
            folder: folder.to_path_buf(),
            founder: Founder {
                node: store.node,
                store: store.seat(),
            },
            generation: store.lineage.id(),
            now: Mutex::new(Now {
                remembered,
                is_taken,
            }),
        })
    }

    /// This node's store, as a founder.
    pub fn founder(&self) -> Founder {
        self.founder
    }

    /// How the node stands now.
    pub fn stands(&self) -> Stands {
        self.now.lock().stands()
    }

    /// The cluster that the node belongs to, once kvdb has said it here.
    pub fn origin(&self) -> Option<Origin> {
        let cluster = self.now.lock().remembered.cluster;
        let present = cluster.filter(|cluster| cluster.generation == self.generation);
        present.map(|cluster| cluster.formed)
    }

    /// Promises this node to a founder, durably, if `may` says so of how it stands; none where it belongs to a cluster.
    ///
    /// # Errors
    /// What `may` says, or the disk: then the promise of before holds.
    pub fn promise(
        &self,
        to: Founder,
        may: impl FnOnce(Option<Founder>) -> Result<(), String>,
    ) -> Result<(), String> {
        // Held while it is written: what is answered next rests on it.
        let mut now = self.now.lock();
        let before = match now.stands() {
            Stands::Taken => return Err("it belongs to a cluster".to_owned()),
            Stands::Free => None,
            Stands::Promised(founder) => Some(founder),
        };
        may(before)?;
        if before == Some(to) {
            return Ok(());
        }
        let next = Remembered {
            promised: Some(to),
            ..now.remembered
        };
        self.write(&next).map_err(|error| format!("{error:#}"))?;
        now.remembered = next;
        Ok(())
    }

    /// From now on this node founds a cluster, if its promise still is to itself. Returns whether it does.
    pub fn found(&self) -> bool {
        let mut now = self.now.lock();
        let founds = now.stands() == Stands::Promised(self.founder);
        now.is_taken |= founds;
        founds
    }

    /// Notes durably to which cluster the node belongs.
    ///
    /// # Errors
    /// What the file system said.
    pub fn belong(&self, formed: Origin) -> anyhow::Result<()> {
        let mut now = self.now.lock();
        now.is_taken = true;
        super::permission::give_up(&self.folder);
        let cluster = Some(Cluster {
            formed,
            generation: self.generation,
        });
        if now.remembered.cluster == cluster {
            return Ok(());
        }
        let next = Remembered {
            cluster,
            ..now.remembered
        };
        // Known from now on, even where it can't be written: the next start hears it from kvdb again.
        now.remembered = next;
        self.write(&next)
    }

    fn write(&self, remembered: &Remembered) -> anyhow::Result<()> {
        let bytes = serde_json::to_vec(remembered)?;
        store::replace_file(&self.folder, FILE, &bytes)
    }
}

impl Now {
    fn stands(&self) -> Stands {
        match (self.is_taken, self.remembered.promised) {
            (true, _) => Stands::Taken,
            (false, Some(founder)) => Stands::Promised(founder),
            (false, None) => Stands::Free,
        }
    }
}
