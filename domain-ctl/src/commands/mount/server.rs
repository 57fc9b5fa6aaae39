//! The background process that serves a mount's image, by reading it through the admin API.
//!
//! It is the same command line again, so it has the same login. It tells its parent `ready` or an error on its standard output. Once its
//! standard input ends, only the mounts keep it alive. The parent mounts, because a process that waits for its own FUSE can't be killed.

use super::session::Session;
use super::source::Source;
use crate::client::{self, Client};
use crate::commands::process::Process;
use crate::failure::Failure;
use crate::output;
use isthmus_api::VolumeData;
use isthmus_api::client::{ClientError, Route};
use isthmus_attach::browse::image::{self, Source as _};
use std::fs::{DirBuilder, File};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// Holds the server's [`Source`], as JSON.
const VARIABLE: &str = "ISTHMUS_MOUNT_SOURCE";
const READY: &str = "ready";
/// Reads wait this long for the cluster or the store. After that, each is tried once, until one succeeds.
const PATIENCE: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// Enough to release the hold.
const ENDS_WITHIN: Duration = Duration::from_secs(20);
const LOG_LINES_MAX: usize = 20;

/// A server, as its parent sees it. Dropping this leaves it to the mounts.
pub struct Server {
    pub session: Session,
    child: Child,
}

impl Server {
    /// Starts it, and waits until it has read the image's first block.
    pub fn start(source: &Source) -> Result<Server, String> {
        let json = serde_json::to_string(source).map_err(|it| it.to_string())?;
        let mut arguments = std::env::args_os();
        let mut command = Command::new("/proc/self/exe");
        command
            .arg0(arguments.next().unwrap_or_default())
            .args(arguments)
            .env(VARIABLE, json);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        // SAFETY: setsid may be called after a fork. It keeps the terminal's signals from the server.
        unsafe {
            command.pre_exec(|| {
                libc::setsid();
                Ok(())
            })
        };
        let mut child =
            (command.spawn()).map_err(|error| format!("its server can't be started: {error}"))?;
        output::show_progress(&format!("Opening {}", source.title));
        let mut line = String::new();
        if let Some(output) = child.stdout.take() {
            // An error leaves the line empty.
            let _ = BufReader::new(output).read_line(&mut line);
        }
        output::show_progress("");
        let session = Session(Process::with_id(child.id()));
        let server = Server { session, child };
        let why = match line.trim_end() {
            READY => return Ok(server),
            "" => "its server ended at once; a token or login in a pipe can be read only once",
            why => why,
        };
        server.end();
        Err(why.to_owned())
    }

    /// After a failure: waits until it has cleaned up.
    pub fn end(mut self) {
        drop(self.child.stdin.take());
        await_end(self.session);
    }
}

/// Returns whether the session's server has ended in time.
pub fn await_end(session: Session) -> bool {
    let begun = Instant::now();
    while session.0.lives() && begun.elapsed() < ENDS_WITHIN {
        thread::sleep(Duration::from_millis(10));
    }
    !session.0.lives()
}

/// The source to serve, if this process is a server.
pub fn assigned_source() -> Option<Source> {
    serde_json::from_str(&std::env::var(VARIABLE).ok()?).ok()
}

/// Serves the image until it is unmounted.
pub fn run(client: &Client, source: &Source) -> Result<(), Failure> {
    let session = Session(Process::this());
    let held = (source.snapshot()).map_or(Ok(()), |it| session.hold(client, it));
    let served = (held.map_err(Failure::into_words)).and_then(|()| serve(client, source, session));
    if let Err(why) = &served {
        tell_parent(why);
    }
    // A folder that stays makes `unmount` try the release again.
    let released = (source.snapshot()).map_or(Ok(()), |it| session.release(client, it));
    if released.is_ok() || served.is_err() {
        session.remove_folder();
    }
    served.map_err(Failure::Plain)
}

fn serve(client: &Client, source: &Source, session: Session) -> Result<(), String> {
    let folder = session.folder();
    let log = (DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&folder))
    .and_then(|()| File::create(session.log()))
    .map_err(|error| format!("can't create {}: {error}", folder.display()))?;
    let reader = Reader {
        cluster: client.for_streams(),
        source,
        failing_since: Mutex::new(None),
        log,
        log_lines: AtomicUsize::new(0),
    };
    if reader.try_read(0, VolumeData::BLOCK_BYTES).is_none() {
        reader.read_piece(0, VolumeData::BLOCK_BYTES)?;
    }
    // /tmp may be in memory.
    let scratch = std::env::var_os("TMPDIR").map_or_else(|| "/var/tmp".into(), PathBuf::from);
    let on_mounted = || {
        // It must keep no file system busy.
        let _ = std::env::set_current_dir("/");
        tell_parent(READY);
        thread::spawn(move || {
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            image::hide(&session.image());
        });
    };
    image::serve(
        &reader,
        (&session.image(), &session.source()),
        &scratch,
        on_mounted,
    )
    .map_err(|it| it.to_string())
}

fn tell_parent(line: &str) {
    // It may be gone.
    let _ = writeln!(io::stdout(), "{}", one_line(line));
}

fn one_line(text: &str) -> String {
    Vec::from_iter(text.lines().map(str::trim)).join("; ")
}

struct Reader<'a> {
    cluster: &'a isthmus_api::client::Client,
    source: &'a Source,
    failing_since: Mutex<Option<Instant>>,
    log: File,
    log_lines: AtomicUsize,
}

impl Reader<'_> {
    /// The inner result is none if the answer is malformed.
    fn ask(&self, route: Route, offset: u64, length: u64) -> Result<Option<Vec<u8>>, ClientError> {
        let answer = (self.cluster).call(route, &self.source.request(offset, length))?;
        *self.failing_since() = None;
        let data = serde_json::from_value::<VolumeData>(answer.json).ok();
        Ok((data.and_then(|it| it.bytes())).filter(|it| it.len() as u64 == length))
    }

    fn read_piece(&self, offset: u64, length: u64) -> Result<Vec<u8>, String> {
        loop {
            let error = match self.ask(Route::InTurn, offset, length) {
                Ok(data) => return data.ok_or_else(|| "a node's answer is malformed".to_owned()),
                Err(error) => error,
            };
            let is_final =
                matches!(&error, ClientError::Refused(it) if it.status.is_client_error());
            if is_final
                || self
                    .failing_since()
                    .get_or_insert_with(Instant::now)
                    .elapsed()
                    >= PATIENCE
            {
                return Err(client::failure(&error).into_words());
            }
            thread::sleep(RETRY_PAUSE);
        }
    }

    fn failing_since(&self) -> MutexGuard<'_, Option<Instant>> {
        (self.failing_since.lock()).unwrap_or_else(PoisonError::into_inner)
    }
}

impl image::Source for Reader<'_> {
    fn bytes(&self) -> u64 {
        self.source.bytes
    }

    /// It asks one node: if several were asked, each would download the chunk.
    fn try_read(&self, offset: u64, length: u64) -> Option<Vec<u8>> {
        self.ask(Route::LastOnly, offset, length).ok()?
    }

    fn read(&self, offset: u64, length: u64) -> Option<Vec<u8>> {
        let (mut data, end) = (Vec::new(), offset + length);
        for at in (offset..end).step_by(VolumeData::BYTES_MAX as usize) {
            let piece = self.read_piece(at, VolumeData::BYTES_MAX.min(end - at));
            let failed = |why| self.log(&format!("a read at byte {at} failed: {why}"));
            data.extend(piece.map_err(failed).ok()?);
        }
        Some(data)
    }

    fn log(&self, problem: &str) {
        if self.log_lines.fetch_add(1, Ordering::Relaxed) < LOG_LINES_MAX {
            // The reader still gets its I/O error.
            let _ = (&self.log).write_all((one_line(problem) + "\n").as_bytes());
        }
    }
}
