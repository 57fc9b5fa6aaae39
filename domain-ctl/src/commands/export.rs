//! `export snapshot`: copies a difference stream to standard output, verifies it, and continues it at any node if it breaks.

use super::waiting::{Meter, Standing};
use crate::client::{self, Client};
use crate::failure::Failure;
use crate::output;
use clap::{Args, Subcommand};
use isthmus_api::client::{Cause, ClientError, Miss, StreamRequest};
use isthmus_api::{ApiError, ExportSnapshot, Progress, endpoints, size};
use isthmus_transfer::stream::{Decoder, Header, Item};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::{Duration, Instant};

/// A node sends a frame every two seconds, and may take nine to begin.
const SILENCE_MAX: Duration = Duration::from_secs(15);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const SHOW_PERIOD: Duration = Duration::from_millis(200);
const PIECE_BYTES: usize = 256 << 10;

/// What to export.
#[derive(Debug, Subcommand)]
pub enum Export {
    /// One volume's part of a snapshot; empty space is left out
    #[command(
        after_help = "Examples:\n  domain-ctl export snapshot monday --volume db > db-monday.stream\n  domain-ctl export snapshot tuesday --volume db --from monday | ssh far domain-ctl import volume db"
    )]
    Snapshot(Wanted),
}

/// Which stream.
#[derive(Debug, Args)]
pub struct Wanted {
    /// The snapshot's name
    name: String,
    /// The volume's name; needed if the snapshot has several
    #[arg(long, value_name = "NAME")]
    volume: Option<String>,
    /// Export only the changes since this older snapshot
    #[arg(long, value_name = "SNAPSHOT")]
    from: Option<String>,
    /// Do not compress the data
    #[arg(long)]
    uncompressed: bool,
    /// How long to retry after the stream breaks, e.g. 60s or 5m
    #[arg(long, value_parser = crate::arguments::duration, default_value = "60s")]
    timeout: Duration,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
}

/// The stream as far as it is written. Only whole, verified frames are.
struct Copy {
    out: File,
    header: Option<Header>,
    position: u64,
    data_bytes: u64,
    written_bytes: u64,
    moved_at: Instant,
    shown_at: Instant,
    meter: Meter,
}

/// Why a request has not brought the stream to its end.
enum Stop {
    /// Another request may continue it.
    Broken(ClientError),
    /// None can.
    Fatal(String),
}

pub fn run(client: &Client, Export::Snapshot(wanted): Export) -> Result<(), Failure> {
    let name = &wanted.name;
    if output::is_terminal() {
        return Err(Failure::Usage(
            "standard output is a terminal: redirect it to a file or a pipe, as in > FILE"
                .to_owned(),
        ));
    }
    let out = io::stdout().as_fd().try_clone_to_owned();
    let mut copy = Copy {
        out: out
            .map_err(|error| Failure::Plain(format!("error: {}", unwritable(&error))))?
            .into(),
        header: None,
        position: 0,
        data_bytes: 0,
        written_bytes: 0,
        moved_at: Instant::now(),
        shown_at: Instant::now(),
        meter: Meter::beside_data(),
    };
    let copied = copy.run(client, &wanted);
    output::show_progress("");
    match copied {
        Err(failure) if copy.written_bytes > 0 => {
            let error = ApiError::new(format!("the export of snapshot {name} is incomplete"))
                .because(failure.into_words());
            return Err(Failure::Refused(
                error.next("discard the output, and export it again"),
            ));
        }
        copied => copied?,
    }
    let (data, written) = (
        size::format(copy.data_bytes),
        size::format(copy.written_bytes),
    );
    output::complain(&format!(
        "Snapshot {name} exported successfully: {data} of data in a stream of {written}"
    ));
    Ok(())
}

impl Copy {
    fn run(&mut self, client: &Client, wanted: &Wanted) -> Result<(), Failure> {
        loop {
            let offset = self.position;
            let body = ExportSnapshot {
                volume: wanted.volume.clone(),
                from: wanted.from.clone(),
                uncompressed: wanted.uncompressed,
                offset,
                reason: wanted.reason.clone(),
            };
            let (request, mut misses) =
                (endpoints::export_snapshot(&wanted.name, &body), Vec::new());
            for node in client.for_streams().stream_at_each(&request) {
                match self.copy_from(node) {
                    Ok(()) => return Ok(()),
                    Err(Stop::Fatal(why)) => return Err(Failure::Plain(format!("error: {why}"))),
                    Err(Stop::Broken(ClientError::Nobody(more))) => misses.extend(more),
                    Err(Stop::Broken(refused)) => {
                        return Err(client::failure(&refused));
                    }
                }
                if self.position != offset {
                    break;
                }
            }
            let error = ClientError::Nobody(misses);
            if self.header.is_none()
                || (self.position == offset && self.moved_at.elapsed() >= wanted.timeout)
            {
                return Err(client::failure(&error));
            }
            if self.position == offset {
                std::thread::sleep(RETRY_PAUSE);
            } else {
                self.moved_at = Instant::now();
                output::show_progress("");
                output::complain(&format!(
                    "note: the stream broke off ({error}); continuing it"
                ));
            }
        }
    }

    fn copy_from(&mut self, node: StreamRequest) -> Result<(), Stop> {
        let address = node.address().to_owned();
        let broken = |why: String| {
            let (address, cause) = (address.clone(), Cause::NoAnswer(why));
            Stop::Broken(ClientError::Nobody(vec![Miss { address, cause }]))
        };
        let (pieces, mut decoder) = (download(node), Decoder::default());
        loop {
            match pieces.recv_timeout(SILENCE_MAX) {
                Ok(Ok(Ok(piece))) if piece.is_empty() => {
                    return Err(broken("the stream ends early".to_owned()));
                }
                Ok(Ok(Ok(piece))) => decoder.push(&piece),
                Ok(Ok(Err(error))) => return Err(broken(error.to_string())),
                Ok(Err(error)) => return Err(Stop::Broken(error)),
                Err(_) => {
                    return Err(broken(format!(
                        "no data arrived for {} s",
                        SILENCE_MAX.as_secs()
                    )));
                }
            }
            while let Some(item) = decoder
                .next_item()
                .map_err(|error| Stop::Fatal(error.to_string()))?
            {
                if self.take(item).map_err(Stop::Fatal)? {
                    return Ok(());
                }
            }
        }
    }

    /// Returns whether the stream is complete.
    fn take(&mut self, item: Item) -> Result<bool, String> {
        match item {
            Item::Header(header, bytes) => match &self.header {
                None => {
                    self.write(&bytes)?;
                    self.header = Some(*header);
                }
                Some(first)
                    if first.is_same_difference(&header) && header.offset == self.position => {}
                Some(_) => {
                    return Err(
                        "a snapshot was replaced by another of the same name meanwhile".to_owned(),
                    );
                }
            },
            Item::Frame(frame) => {
                self.write(&frame.bytes)?;
                self.position = frame.end();
                self.data_bytes += frame.data_bytes();
                self.show();
            }
            Item::Trailer(bytes) => {
                self.write(&bytes)?;
                // A file server may report a full disk only now.
                if self.out.metadata().is_ok_and(|it| it.is_file()) {
                    self.out.sync_all().map_err(|error| unwritable(&error))?;
                }
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.written_bytes += bytes.len() as u64;
        self.out
            .write_all(bytes)
            .map_err(|error| unwritable(&error))
    }

    fn show(&mut self) {
        if let Some(header) =
            (self.header.as_ref()).filter(|_| self.shown_at.elapsed() >= SHOW_PERIOD)
        {
            self.shown_at = Instant::now();
            let (done, total) = header.progress(self.position, self.data_bytes);
            self.meter.show(Standing {
                label: "Exporting: ".to_owned(),
                progress: Some(Progress::after(done, total, 0, 0)),
                obstacle: None,
            });
        }
    }
}

/// The response's pieces, and an empty one at its end. The thread is abandoned if the node falls silent.
fn download(node: StreamRequest) -> Receiver<Result<io::Result<Vec<u8>>, ClientError>> {
    let (sender, pieces) = sync_channel(4);
    std::thread::spawn(move || {
        let mut body = match node.download() {
            Ok(body) => body,
            Err(error) => return drop(sender.send(Err(error))),
        };
        let mut buffer = vec![0; PIECE_BYTES];
        loop {
            let piece = body
                .read(&mut buffer)
                .map(|length| buffer[..length].to_vec());
            let is_last = piece.as_ref().map_or(true, Vec::is_empty);
            if sender.send(Ok(piece)).is_err() || is_last {
                return;
            }
        }
    });
    pieces
}

fn unwritable(error: &io::Error) -> String {
    format!("can't write to standard output: {error}")
}
