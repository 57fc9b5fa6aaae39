//! The id of this node's cache, which kvdb compares from start to start. It stays the same only if [`CacheEvidence`] shows that nothing was lost.
//!
//! The file `<data>/cache` is overwritten in place, little-endian: magic `ISTHCAC1`, the id u128, the kernel's boot id u128, the life that wrote
//! it u64, the journal position at its orderly stop u64 (all ones while it runs), crc32 u32 of all before. A damaged file is no evidence.

use crate::process::Life;
use crate::random;
use isthmus_catalog::{BootId, starts_counted};
use isthmus_disk::SharedCounter;
use isthmus_host::CacheEvidence;
use isthmus_journal::Lsn;
use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

const MAGIC: &[u8; 8] = b"ISTHCAC1";
const RUNNING: u64 = u64::MAX;

/// Keeps the evidence for the next process.
pub struct Cache {
    path: PathBuf,
    record: Record,
    life: Life,
    written: Lsn,
    counter: Option<SharedCounter>,
}

#[derive(Clone, Copy)]
struct Record {
    id: BootId,
    boot: BootId,
    starts: u64,
    at_stop: Option<Lsn>,
}

impl Cache {
    /// Judges what the previous process left, given that the journal was recovered up to `recovered`. Blocks.
    ///
    /// # Errors
    /// There are no random numbers. Evidence that can't be kept is only logged: the next start then assumes a loss.
    pub fn open(data_dir: &Path, life: Life, boot: BootId, recovered: Lsn) -> io::Result<Cache> {
        let path = data_dir.join("cache");
        let found = std::fs::read(&path);
        let before = found.as_deref().ok().and_then(Record::decode);
        let id = match (before, &found) {
            (Some(before), _) if before.evidence(life, boot).shows_nothing_lost(recovered) => {
                before.id
            }
            // The first start, or the first after a version that registered the boot id.
            (None, Err(error)) if error.kind() == io::ErrorKind::NotFound => boot,
            _ => {
                tracing::info!(
                    "unsynced writes from before this start may be lost: replicas of flush volumes catch up before they lead"
                );
                BootId(u128::from(random::number()?) << 64 | u128::from(random::number()?))
            }
        };
        let counter = SharedCounter::create(&counter_name(life, life.starts), recovered.0);
        let warn = |error: &io::Error| tracing::warn!(%error, "can't use /dev/shm: a crash of this process will count as a power loss");
        let cache = Cache {
            path,
            record: Record {
                id,
                boot,
                starts: life.starts,
                at_stop: None,
            },
            life,
            written: recovered,
            counter: counter.inspect_err(warn).ok(),
        };
        cache.save();
        if let Some(before) = before {
            SharedCounter::remove(&counter_name(life, before.starts));
        }
        Ok(cache)
    }

    /// What this start registers with kvdb.
    pub fn id(&self) -> BootId {
        self.record.id
    }

    /// To be called before anybody hears of journal records up to `written`.
    pub fn note(&mut self, written: Lsn) {
        self.written = written;
        if let Some(counter) = &self.counter {
            counter.set(written.0);
        }
    }

    /// The process has stopped reporting records as held. Blocks.
    pub fn close(mut self) {
        self.record.at_stop = Some(self.written);
        if self.save() {
            SharedCounter::remove(&counter_name(self.life, self.life.starts));
        }
    }

    fn save(&self) -> bool {
        let write = || {
            let mut options = File::options();
            let options = options.write(true).create(true).truncate(false).mode(0o600);
            let file = options.open(&self.path)?;
            file.write_all_at(&self.record.encode(), 0)?;
            file.sync_all()?;
            File::open(self.path.parent().unwrap_or(&self.path))?.sync_all()
        };
        let warn = |error: &io::Error| tracing::warn!(%error, path = %self.path.display(), "can't record the state of the cache");
        write().inspect_err(warn).is_ok()
    }
}

fn counter_name(life: Life, starts: u64) -> String {
    format!("isthmus-{:016x}-{starts:016x}", life.incarnation.0)
}

impl Record {
    fn evidence(self, life: Life, boot: BootId) -> CacheEvidence {
        // A process in between, perhaps of an older version, may have held more.
        if starts_counted(self.starts) + 1 != starts_counted(life.starts) {
            return CacheEvidence::default();
        }
        let counter = SharedCounter::read(&counter_name(life, self.starts));
        CacheEvidence {
            at_stop: self.at_stop,
            in_memory: counter.filter(|_| self.boot == boot).map(Lsn),
        }
    }

    fn encode(self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.extend(self.id.0.to_le_bytes());
        bytes.extend(self.boot.0.to_le_bytes());
        bytes.extend(self.starts.to_le_bytes());
        bytes.extend(self.at_stop.map_or(RUNNING, |lsn| lsn.0).to_le_bytes());
        bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Record> {
        let (id, rest) = bytes.strip_prefix(MAGIC)?.split_first_chunk()?;
        let (boot, rest) = rest.split_first_chunk()?;
        let (starts, rest) = rest.split_first_chunk()?;
        let at_stop = u64::from_le_bytes(*rest.first_chunk()?);
        let record = Record {
            id: BootId(u128::from_le_bytes(*id)),
            boot: BootId(u128::from_le_bytes(*boot)),
            starts: u64::from_le_bytes(*starts),
            at_stop: (at_stop != RUNNING).then_some(Lsn(at_stop)),
        };
        bytes.starts_with(&record.encode()).then_some(record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isthmus_engine::{Incarnation, NodeId};

    /// Whether the id survives a process that wrote up to record 9 under boot 1.
    fn keeps_id(stops_in_order: bool, next_start: u64, boot: u128, recovered: u64) -> bool {
        let folder = tempfile::tempdir().unwrap();
        let (node, incarnation) = (NodeId(1), Incarnation(random::number().unwrap()));
        let open = |starts, boot, recovered| {
            let life = Life {
                node,
                incarnation,
                starts,
            };
            Cache::open(folder.path(), life, BootId(boot), Lsn(recovered)).unwrap()
        };
        let mut first = open(1, 1, 0);
        assert_eq!(first.id(), BootId(1), "as the version before registered it");
        first.note(Lsn(9));
        if stops_in_order {
            first.close();
        }
        let second = open(next_start, boot, recovered);
        let id = second.id();
        second.close();
        id == BootId(1)
    }

    #[test]
    fn the_id_stays_only_if_the_journal_reaches_what_the_process_before_had_written() {
        assert!(keeps_id(false, 2, 1, 9), "kill -9");
        assert!(keeps_id(true, 2, 2, 10), "an orderly reboot");
        assert!(!keeps_id(false, 2, 1, 8), "a remount");
        assert!(!keeps_id(true, 2, 1, 8), "a stop after a failed fsync");
        assert!(!keeps_id(false, 2, 2, 9), "a power loss");
        assert!(!keeps_id(true, 3, 2, 9), "another process ran in between");
    }
}
