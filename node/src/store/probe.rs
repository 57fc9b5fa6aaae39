//! Proves that the data directory's disk works, with a small durable write every few seconds (decision 83).

use isthmus_host::DISK_HANGS_AFTER;
use isthmus_kvdb::to_beat;
use parking_lot::Mutex;
use rustix::io::Errno;
use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::time::timeout;

const FILE: &str = "probe";
/// With [`DISK_HANGS_AFTER`], a hung idle disk is noticed within 11 s.
const PERIOD: Duration = Duration::from_secs(3);
/// Errors that say nothing about the device. The node reports its limits and a missing directory elsewhere.
const NOT_THE_DISK: [Errno; 7] = [
    Errno::NOSPC,
    Errno::DQUOT,
    Errno::FBIG,
    Errno::MFILE,
    Errno::NFILE,
    Errno::NOMEM,
    Errno::NOENT,
];

/// The probe of one disk.
#[derive(Debug, Default)]
pub struct DiskProbe {
    /// Set while a write is in flight.
    writing_since: Mutex<Option<Instant>>,
    error: Mutex<Option<String>>,
    wanted: Notify,
    completed: Notify,
}

impl DiskProbe {
    /// Probes now, and from now on. Needs a running tokio runtime.
    pub fn start(data_dir: &Path) -> Arc<DiskProbe> {
        let probe = Arc::<DiskProbe>::default();
        tokio::spawn(Arc::clone(&probe).run(data_dir.join(FILE)));
        probe
    }

    /// The error of the last write, if that failed.
    pub fn error(&self) -> Option<String> {
        self.error.lock().clone()
    }

    /// For how long the disk has hung, while it does.
    pub fn hangs_for(&self) -> Option<Duration> {
        Some(self.in_flight_for()).filter(|it| *it >= DISK_HANGS_AFTER)
    }

    /// Returns once a write has ended after this call, or the disk counts as hung.
    pub async fn refresh(&self) {
        let mut completed = std::pin::pin!(self.completed.notified());
        self.wanted.notify_one();
        while let Some(left) = DISK_HANGS_AFTER.checked_sub(self.in_flight_for())
            && timeout(left, &mut completed).await.is_err()
        {}
    }

    fn in_flight_for(&self) -> Duration {
        self.writing_since
            .lock()
            .map_or(Duration::ZERO, |it| it.elapsed())
    }

    async fn run(self: Arc<Self>, path: PathBuf) {
        loop {
            // One write at a time, so a hung disk holds one thread.
            let (probe, path) = (Arc::clone(&self), path.clone());
            if tokio::task::spawn_blocking(move || probe.once(&path))
                .await
                .is_err()
            {
                return;
            }
            let _ = timeout(to_beat(PERIOD), self.wanted.notified()).await;
        }
    }

    fn once(&self, path: &Path) {
        *self.writing_since.lock() = Some(Instant::now());
        let error = write(path).err().filter(|error| {
            Errno::from_io_error(error).is_none_or(|it| !NOT_THE_DISK.contains(&it))
        });
        *self.error.lock() = error.map(|it| it.to_string());
        *self.writing_since.lock() = None;
        self.completed.notify_waiters();
    }
}

/// Overwrites in place, so that a full disk can be probed too.
fn write(path: &Path) -> io::Result<()> {
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(path)?;
    file.write_all_at(&[1; 4096], 0)?;
    file.sync_data()
}
