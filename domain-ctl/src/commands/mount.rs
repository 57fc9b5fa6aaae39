//! `mount volume` and `unmount`: a snapshot, a far point or a backup as a read-only folder (decision 95).
//!
//! This process chooses the [`source`], starts the [`server`] of its image, and mounts the image's content. The server runs until
//! nothing uses the image any more. [`session`] names its files and its hold, and [`unmounting`] ends it.

mod server;
mod session;
mod source;
mod unmounting;

pub use unmounting::unmount;

use crate::arguments::mount::MountVolume;
use crate::client::Client;
use crate::failure::Failure;
use crate::{output, timestamp};
use isthmus_api::ApiError;
use isthmus_api::text::visible;
use isthmus_attach::browse::content::Mounter;
use isthmus_attach::browse::image;
use isthmus_attach::luks::Key;
use isthmus_attach::mounts;
use serde::Serialize;
use server::Server;
use source::Source;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// What `-o json` prints. Its fields are described in `docs/protect/mount.md`.
#[derive(Serialize)]
struct Report {
    volume: String,
    copy: String,
    time_ms: u64,
    mounts: Vec<Mounted>,
    notes: Vec<String>,
}

#[derive(Serialize)]
struct Mounted {
    path: String,
    file_system: String,
}

/// `mount volume NAME DIRECTORY …`.
pub fn mount(client: &Client, wanted: &MountVolume) -> Result<(), Failure> {
    if let Some(source) = server::assigned_source() {
        return server::run(client, &source);
    }
    check_root()?;
    let key = (wanted.key_file.as_deref()).map(read_key).transpose()?;
    check_directory(&wanted.directory)?;
    let source = Source::choose(client, wanted)?;
    session::clean_up(client);
    let is_new = !wanted.directory.exists();
    let mounted = fs::create_dir_all(&wanted.directory)
        .and_then(|()| wanted.directory.canonicalize())
        .map_err(|error| unusable(&wanted.directory, error.to_string()))
        .and_then(|directory| mount_at(&directory, &source, wanted, key.as_ref()));
    let report = mounted.inspect_err(|_| {
        // Another command may be about to mount on it.
        if is_new && File::open(&wanted.directory).is_ok_and(|it| it.try_lock().is_ok()) {
            // An empty folder that stays does no harm.
            let _ = fs::remove_dir(&wanted.directory);
        }
    })?;
    for note in &report.notes {
        output::complain(&format!("note: {}", visible(note)));
    }
    output::print(&report, |it| {
        let time = timestamp::to_the_second(it.time_ms);
        let mut text = format!(
            "Mounted volume {} as of {time} ({}), read-only:\n",
            it.volume, it.copy
        );
        for Mounted { path, file_system } in &it.mounts {
            text.push_str(&format!("  {} ({file_system})\n", visible(path)));
        }
        let directory = visible(&wanted.directory.display().to_string());
        text + &format!("To end it: domain-ctl unmount {}\n", quoted(directory))
    })
}

fn mount_at(
    directory: &Path,
    source: &Source,
    wanted: &MountVolume,
    key: Option<&Key>,
) -> Result<Report, Failure> {
    // Another `mount` may have found the folder empty too.
    let lock = File::open(directory).map_err(|it| unusable(directory, it.to_string()))?;
    if matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock)) {
        return Err(unusable(
            directory,
            "another command is mounting there".to_owned(),
        ));
    }
    check_directory(directory)?;
    let what = format!("can't mount volume {} from {}", wanted.name, source.title);
    let server =
        Server::start(source).map_err(|why| Failure::Refused(ApiError::new(&what).because(why)))?;
    let (image, name) = (server.session.image(), server.session.source());
    let mut mounter = Mounter {
        name: &name,
        key,
        replays: !wanted.no_replay,
        mounted: Vec::new(),
        notes: Vec::new(),
    };
    let outcome = match wanted.raw {
        true => mounter.mount_raw(
            &image,
            directory,
            &format!("{}.img", wanted.name.replace('/', "_")),
        ),
        false => mounter.mount_content(&image, directory),
    };
    let mut problems = server.session.problems();
    let overlay_problem = problems
        .iter()
        .find(|it| it.starts_with(image::OVERLAY_FAILED));
    if let Some(problem) = overlay_problem {
        mounter.undo(directory);
        server.end();
        let next = "set TMPDIR to a folder with room for the journal";
        return Err(Failure::Refused(
            ApiError::new(what).because(problem).next(next),
        ));
    }
    if let Err(error) = outcome {
        server.end();
        // A failed read is the cause of whatever the kernel or blkid has made of it.
        return Err(Failure::Refused(match problems.into_iter().next() {
            Some(problem) => ApiError::new(what)
                .because(problem)
                .next("try another copy, or --no-replay if the journal is damaged"),
            None => ApiError::new(what)
                .because(format!("{error:#}"))
                .next("to get its bytes as one file instead, use --raw"),
        }));
    }
    problems.truncate(1);
    let mounted = |(path, file_system): (PathBuf, String)| Mounted {
        path: path.display().to_string(),
        file_system,
    };
    Ok(Report {
        volume: wanted.name.clone(),
        copy: source.title.clone(),
        time_ms: source.time_ms,
        mounts: mounter.mounted.into_iter().map(mounted).collect(),
        notes: [mounter.notes, problems].concat(),
    })
}

fn quoted(word: String) -> String {
    match word
        .chars()
        .all(|it| it.is_alphanumeric() || "/._-".contains(it))
    {
        true => word,
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

fn check_root() -> Result<(), Failure> {
    // SAFETY: the call has no arguments, and can't fail.
    if unsafe { libc::geteuid() } == 0 {
        return Ok(());
    }
    let error = ApiError::new("only root can mount and unmount");
    Err(Failure::Refused(
        error.next("run it with sudo -E, which keeps your login"),
    ))
}

/// A mount would hide the folder's files, or another mount.
fn check_directory(directory: &Path) -> Result<(), Failure> {
    let real = directory
        .canonicalize()
        .unwrap_or_else(|_| directory.to_owned());
    let why = match fs::read_dir(directory).map(|mut it| it.next().is_none()) {
        _ if mounts::at(&real).is_ok_and(|it| it.is_some()) => {
            "something is mounted there".to_owned()
        }
        Ok(true) => return Ok(()),
        Ok(false) => "it is not empty".to_owned(),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        Err(error) => error.to_string(),
    };
    Err(unusable(directory, why))
}

fn unusable(directory: &Path, why: String) -> Failure {
    let error = ApiError::new(format!("can't mount on {}", directory.display()));
    Failure::Refused(error.because(why).next("name a new or an empty folder"))
}

fn read_key(path: &Path) -> Result<Key, Failure> {
    File::open(path).and_then(Key::read).map_err(|error| {
        let what = ApiError::new(format!("can't read the key file {}", path.display()));
        Failure::Refused(what.because(error.to_string()))
    })
}
