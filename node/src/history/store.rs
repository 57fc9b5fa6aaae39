//! `isthmusd history-store`: the child process that keeps the history in sled.

use super::wire::{self, Batch, Entries, Failure, Reply};
use anyhow::{Context, ensure};
use rustix::fs::statvfs;
use rustix::process::{Signal, set_parent_process_death_signal};
use std::fs::{self, File, TryLockError};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

const FOLDER: &str = "history";
/// Beside these, sled writes only its snapshots.
const SLED_FILES: [&str; 3] = ["conf", "db", "blobs"];
/// The files never grow past this, and are only written while the disk has this much free.
const BYTES_MAX: u64 = 64 << 20;
/// sled has no limit of its own, so the files are recreated at this size. The rest is for what one batch can add.
const RECREATE_AT_BYTES: u64 = 48 << 20;
const CACHE_BYTES: u64 = 1 << 20;

/// The flags of `isthmusd history-store`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The node's data directory
    data_dir: PathBuf,
    /// Erase the files first
    #[arg(long)]
    recreate: bool,
}

/// Serves the node on standard input and output, until that ends.
pub fn run(options: &Options) -> anyhow::Result<()> {
    // It would be called `exe`, after the link that started it.
    rustix::thread::set_name(c"isthmus-history")?;
    // The node's next start needs sled's lock at once.
    set_parent_process_death_signal(Some(Signal::KILL))?;
    if let Err(error) = serve(options) {
        let known = check_room(&options.data_dir).err().map(Ok);
        let failure = (known.unwrap_or_else(|| error.downcast()))
            .unwrap_or_else(|error| Failure::Other(format!("{error:#}")));
        send(&Err(failure))?;
    }
    Ok(())
}

fn serve(options: &Options) -> anyhow::Result<()> {
    let store = Store::open(&options.data_dir, options.recreate)?;
    send(&Ok(store.entries()?))?;
    let (mut input, mut length) = (std::io::stdin().lock(), [0; 4]);
    while input.read_exact(&mut length).is_ok() {
        let mut body = wire::buffer(length)?;
        input.read_exact(&mut body)?;
        check_room(&options.data_dir)?;
        store.apply(wire::decode(&body)?)?;
        send(&Ok(Entries::new()))?;
    }
    Ok(())
}

fn send(reply: &Reply) -> anyhow::Result<()> {
    let mut output = std::io::stdout().lock();
    output.write_all(&wire::encode(reply)?)?;
    Ok(output.flush()?)
}

/// The folder may be on another disk than the data directory.
fn check_room(data_dir: &Path) -> Result<(), Failure> {
    match statvfs(data_dir.join(FOLDER)).or_else(|_| statvfs(data_dir)) {
        Ok(disk) if disk.f_bavail.saturating_mul(disk.f_frsize) < BYTES_MAX => Err(Failure::NoRoom),
        _ => Ok(()),
    }
}

/// Lists sled's files. They are erased by their names, so the folder must hold no others.
fn own_files(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let (name, mut files) = (folder.display(), Vec::new());
    for entry in
        fs::read_dir(folder).with_context(|| format!("{name} can't be used; move it away"))?
    {
        let file = entry?.file_name().to_string_lossy().into_owned();
        if SLED_FILES.contains(&file.as_str()) || file.starts_with("snap.") {
            files.push(folder.join(file));
        } else {
            ensure!(
                file == "lost+found",
                "{name} holds {file}, which is not the node's; move it away"
            );
        }
    }
    Ok(files)
}

struct Store {
    db: sled::Db,
    /// On the folder. sled's own lock would go with an erased file.
    _lock: File,
}

impl Store {
    fn open(data_dir: &Path, recreates: bool) -> anyhow::Result<Store> {
        let folder = data_dir.join(FOLDER);
        if !folder.exists() {
            check_room(data_dir)?;
            // Unlike sled, this does not bring back a data directory that is gone.
            fs::create_dir(&folder)
                .with_context(|| format!("can't create {}", folder.display()))?;
        }
        let (files, lock) = (own_files(&folder)?, File::open(&folder)?);
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            return Err(Failure::InUse.into());
        }
        isthmus_disk::modes::tighten(&folder, |_| true);
        if recreates {
            check_room(data_dir)?;
            // The folder stays, because it may be a mount point or a link.
            for file in files {
                let removed = if file.is_dir() {
                    fs::remove_dir_all(&file)
                } else {
                    fs::remove_file(&file)
                };
                removed.with_context(|| format!("can't erase {}", file.display()))?;
            }
        }
        let config = sled::Config::new().path(folder).cache_capacity(CACHE_BYTES);
        let db = config.flush_every_ms(None).open()?;
        let store = Store { db, _lock: lock };
        store.check_size()?;
        Ok(store)
    }

    fn entries(&self) -> sled::Result<Entries> {
        let owned = |(key, value): (sled::IVec, sled::IVec)| (key.to_vec(), value.to_vec());
        self.db.iter().map(|entry| entry.map(owned)).collect()
    }

    fn apply(&self, batch: Batch) -> anyhow::Result<()> {
        let mut changes = sled::Batch::default();
        for (key, value) in batch.added {
            changes.insert(key, value);
        }
        for key in batch.removed {
            changes.remove(key);
        }
        self.db.apply_batch(changes)?;
        self.db.flush()?;
        self.check_size()
    }

    fn check_size(&self) -> anyhow::Result<()> {
        let bytes = self.db.size_on_disk()?;
        ensure!(
            bytes < RECREATE_AT_BYTES,
            "its files have grown to {} MiB",
            bytes >> 20
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::mirror::BATCH_BYTES;
    use super::*;

    const SAMPLE_BYTES: usize = 20 << 10;
    const SAMPLES: u64 = 512;

    fn sample(number: u64) -> (Vec<u8>, Vec<u8>) {
        (number.to_be_bytes().to_vec(), vec![7; SAMPLE_BYTES])
    }

    fn bytes_under(path: &Path) -> u64 {
        match std::fs::read_dir(path) {
            Ok(entries) => entries.flatten().map(|it| bytes_under(&it.path())).sum(),
            Err(_) => path.metadata().map_or(0, |it| it.len()),
        }
    }

    #[test]
    fn the_largest_history_fits_and_more_is_refused_within_the_limit() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(folder.path(), false).unwrap();
        let per_batch = (BATCH_BYTES / SAMPLE_BYTES + 1) as u64;
        let add = |batch: u64| {
            let added = (batch * per_batch..(batch + 1) * per_batch).map(sample);
            store.apply(Batch {
                added: added.collect(),
                removed: Vec::new(),
            })
        };
        let refused = (0..1000).find(|batch| add(*batch).is_err()).unwrap();
        let bytes = bytes_under(folder.path());
        println!("{} samples took {bytes} bytes", refused * per_batch);
        assert!(refused * per_batch > SAMPLES && bytes < BYTES_MAX);
    }
}
