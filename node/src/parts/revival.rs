//! When a node starts anew to get a journal back. What a journal holds after a failed write is unknown until it is opened anew.
//!
//! Not at once: the same cause may have met the other site, and a node that serves is worth more than one that can't start.

use crate::limits::clients;
use crate::limits::needs::KVDB_SEGMENT_BYTES;
use crate::own_state::OwnState;
use isthmus_api::FaultKind;
use isthmus_kvdb::to_beat;
use isthmusd_data_path::pages::Span;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;

const LOOK_PERIOD: Duration = Duration::from_secs(1);
/// Between two revivals. It doubles each time, since each costs clients their connections, and is forgotten after twice the longest.
const PAUSE_SECONDS_MIN: u64 = 10;
const PAUSE_SECONDS_MAX: u64 = 3600;
/// Written at a revival: the seconds until the next may be.
const NOTE: &str = "revived";
/// By its ending, a start sweeps it away.
const PROBE: &str = "probe.creating";

/// Looks at the limits and at kvdb, and logs what is wrong. Returns when a new start would mend what has stopped.
pub async fn due(own: Arc<OwnState>) {
    loop {
        tokio::time::sleep(to_beat(LOOK_PERIOD)).await;
        own.needs.measure();
        clients::fit_payload();
        for problem in own.disk_problem(None).into_iter().chain(own.troubles()) {
            tracing::warn!(kind = ?problem.kind, reason = problem.reason, next = problem.next, "the node needs attention");
        }
        let kvdb = own.kvdb.metrics();
        if kvdb.snapshot_unwritten.is_some() || !own.needs.shortages(own.space.now()).is_empty() {
            continue;
        }
        let met_file_size = own.needs.has_met_file_size() && has_failing_replica(&own).await;
        if kvdb.stopped.is_some() || met_file_size {
            let own = Arc::clone(&own);
            match spawn_blocking(move || prepare(&own)).await {
                Ok(Ok(())) => return,
                Ok(Err(error)) => tracing::warn!(%error, "delaying the node's restart"),
                // The runtime ends.
                Err(_) => {}
            }
        }
    }
}

async fn has_failing_replica(own: &OwnState) -> bool {
    let replicas = own.runtime(Span::ALL).await.volumes.into_iter();
    replicas
        .filter_map(|it| it.disk.fault)
        .any(|fault| fault.kind == FaultKind::Failing)
}

/// Notes a revival, if the last one is long enough ago and the disk works.
fn prepare(own: &OwnState) -> io::Result<()> {
    let note = own.data_dir.join(NOTE);
    let pause = match last(&note) {
        Some((ago, pause)) if ago < pause => {
            return Err(io::Error::other(format!(
                "it restarted less than {pause} s ago"
            )));
        }
        Some((ago, pause)) if ago < 2 * PAUSE_SECONDS_MAX => PAUSE_SECONDS_MAX.min(2 * pause),
        Some(_) | None => PAUSE_SECONDS_MIN,
    };
    probe(&own.data_dir.join(own.store.kvdb_folder()).join("journal"))?;
    write(&note, 0, pause.to_string().as_bytes())
}

/// Seconds since the last revival, and its pause.
fn last(note: &Path) -> Option<(u64, u64)> {
    let ago = note.metadata().ok()?.modified().ok()?.elapsed().ok()?;
    Some((ago.as_secs(), fs::read_to_string(note).ok()?.parse().ok()?))
}

/// Writes beside the journal, and reads it as a start would.
fn probe(journal: &Path) -> io::Result<()> {
    let probe = journal.join(PROBE);
    write(&probe, KVDB_SEGMENT_BYTES - 1, &[1]).and(fs::remove_file(&probe))?;
    for segment in fs::read_dir(journal)? {
        let mut segment = File::options()
            .read(true)
            .write(true)
            .open(segment?.path())?;
        segment.sync_all()?;
        io::copy(&mut segment, &mut io::sink())?;
    }
    Ok(())
}

fn write(path: &Path, offset: u64, bytes: &[u8]) -> io::Result<()> {
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path)?;
    file.write_all_at(bytes, offset)?;
    file.sync_all()
}
