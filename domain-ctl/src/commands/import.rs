//! `import volume`: begins the job, sends standard input to its worker, and follows the job to its end.

use super::jobs;
use super::waiting::{self, Meter, Standing};
use crate::client::{self, Client};
use crate::failure::Failure;
use crate::output;
use clap::{Args, Subcommand};
use isthmus_api::client::ClientError;
use isthmus_api::fallback::STREAM_BROKE_OFF;
use isthmus_api::{ApiError, ImportVolume, Job, JobState, Progress, endpoints};
use isthmus_transfer::stream::Header;
use std::io::{self, Cursor, IsTerminal, Read};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

const LOOK_PERIOD: Duration = Duration::from_millis(250);

/// What to import.
#[derive(Debug, Subcommand)]
pub enum Import {
    /// A volume: create it from a full stream, or apply an incremental stream to the volume that has its base snapshot
    #[command(
        after_help = "Examples:\n  domain-ctl import volume db < db-monday.stream\n  domain-ctl import volume db < db-monday-to-tuesday.stream\n  domain-ctl import volume db --in-place < db-monday.stream"
    )]
    Volume(Wanted),
}

/// Which volume, and how.
#[derive(Debug, Args)]
pub struct Wanted {
    /// The volume's name
    name: String,
    /// Overwrite an existing volume with a full stream; its current content is kept as a snapshot
    #[arg(long)]
    in_place: bool,
    /// Disconnect an existing volume's clients, and detach and unpublish it
    #[arg(long)]
    force: bool,
    /// How long to wait without progress, e.g. 60s or 5m
    #[arg(long, value_parser = crate::arguments::duration, default_value = "5m")]
    timeout: Duration,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
}

pub fn run(client: &Client, Import::Volume(wanted): Import) -> Result<(), Failure> {
    let Wanted {
        name,
        in_place,
        force,
        timeout,
        reason,
    } = wanted;
    if io::stdin().is_terminal() {
        return Err(Failure::Usage(
            "standard input is a terminal: redirect it from a file or a pipe, as in < FILE"
                .to_owned(),
        ));
    }
    let not_imported = || ApiError::new(format!("volume {name} was not imported"));
    let (header, start) =
        read_header().map_err(|why| Failure::Refused(not_imported().because(why)))?;
    let header = serde_json::json!(header).to_string();
    let begun = client.call(&endpoints::import_volume(
        &name,
        &ImportVolume {
            header,
            in_place,
            force,
            reason,
        },
    ))?;
    let id = &begun.job;
    let request = endpoints::put_import_stream(id, &isthmus_api::DifferenceStream);
    let (node, (sender, uploaded)) = (client.for_streams().stream_at_last(&request), channel());
    // The thread is abandoned if the job ends first.
    std::thread::spawn(move || {
        sender.send(node.upload(&mut Cursor::new(start).chain(io::stdin())))
    });
    waiting::say_when_interrupted(format!(
        "Job {id} is undone unless it has the whole stream: domain-ctl describe job {id}"
    ));
    for note in &begun.notes {
        output::complain(&format!("note: {note}"));
    }
    if let Some(before) = &begun.before {
        output::tell(&format!(
            "Keeping the present content of {name} as snapshot {before}\n"
        ));
    }
    let mut upload_error = None;
    let job = follow(client, id, timeout, (&uploaded, &mut upload_error));
    output::show_progress("");
    let job = job?;
    if job.state == JobState::Failed {
        // The job does not know why the connection broke, or why its stream was refused.
        let own = upload_error.filter(|it| match it.refusal() {
            Some(refusal) => !refusal.error.reason.contains(&job.reason),
            None => job.reason.starts_with(STREAM_BROKE_OFF),
        });
        let own = own.map_or_else(String::new, |it| {
            format!(" ({})", client::failure(&it).into_words())
        });
        return Err(Failure::Refused(not_imported().because(job.reason + &own)));
    }
    jobs::check_end(&job, JobState::Succeeded)?;
    output::print(&begun, |_| {
        format!("Volume {name} imported successfully; {}\n", job.reason)
    })
}

/// Returns the header, and all bytes that were read.
fn read_header() -> Result<(Header, Vec<u8>), String> {
    match Header::read(&mut io::stdin()) {
        Ok(found) => found.ok_or_else(|| "standard input is empty".to_owned()),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(error.to_string()),
        Err(error) => Err(format!("can't read standard input: {error}")),
    }
}

/// Shows the job's progress until it ends, or makes none for `patience`. Returns its last state.
fn follow(
    client: &Client,
    id: &str,
    patience: Duration,
    (uploaded, upload_error): (&Receiver<Result<(), ClientError>>, &mut Option<ClientError>),
) -> Result<Job, Failure> {
    let (mut meter, mut moved_at, mut done_bytes) = (Meter::beside_data(), Instant::now(), None);
    loop {
        match uploaded.recv_timeout(LOOK_PERIOD) {
            Ok(result) => *upload_error = result.err(),
            Err(std::sync::mpsc::RecvTimeoutError::Disconnected) => {
                std::thread::sleep(LOOK_PERIOD / 5)
            }
            Err(std::sync::mpsc::RecvTimeoutError::Timeout) => {}
        }
        let is_overdue = moved_at.elapsed() >= patience;
        let job = match client.call(&endpoints::get_job(id)) {
            Ok(shown) if shown.job.ended_ms.is_some() || is_overdue => return Ok(shown.job),
            Ok(shown) => shown.job,
            Err(failure) if is_overdue => return Err(failure),
            Err(_) => continue,
        };
        let now = job.progress.map(|it| it.done_bytes);
        if std::mem::replace(&mut done_bytes, now) != now {
            moved_at = Instant::now();
        }
        meter.show(Standing {
            label: "Importing: ".to_owned(),
            progress: (job.progress).map(|it| Progress::after(it.done_bytes, it.total_bytes, 0, 0)),
            obstacle: (!job.reason.is_empty()).then_some(job.reason),
        });
    }
}
