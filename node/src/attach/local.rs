//! An attachment on this machine: its folder, and taking it apart.
//!
//! The folder is `/run/isthmus-attach/VOLUME@ID`. Our files in it begin with `_`, as no volume's name does.

use super::home::Home;
use super::names;
use super::patience::{Setback, note, persist};
use anyhow::{Context, ensure};
use isthmus_api::Attachment;
use isthmus_api::text::visible;
use isthmus_attach::Attachments;
use isthmus_attach::device::Device;
use isthmus_attach::route::{Place, Standing};
use isthmus_attach::users::{self, Usage};
use rustix::process::{Pid, Signal, geteuid, kill_process};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

const ROOT: &str = "/run/isthmus-attach";
const RECORD: &str = "_record.json";
const STATUS: &str = "_status.json";
/// How long the last flush may take. Nothing else is in flight by then.
const FLUSH_LIMIT: Duration = Duration::from_secs(10);
/// How long a killed process may take to end.
const END_LIMIT: Duration = Duration::from_secs(10);

/// What `attach` writes for the process, and for later commands. Later versions must read it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Record {
    pub volume: String,
    pub attachment: Attachment,
    pub home: Home,
    pub places: Vec<Place>,
    /// Whether it was attached with a key.
    #[serde(default)]
    pub is_encrypted: bool,
}

impl Record {
    /// The NBD export's name.
    pub fn export(&self) -> String {
        format!("{}?attachment={}", self.volume, self.attachment.id)
    }
}

/// What the process says of itself.
#[derive(Serialize, Deserialize)]
struct Status {
    process: u32,
    standing: Standing,
}

/// One attachment.
#[derive(Clone)]
pub struct Local {
    pub record: Record,
    folder: PathBuf,
}

/// Waits for other commands about a volume of this name; it is this one's turn while the file is open.
pub fn take_turn(volume: &str) -> anyhow::Result<File> {
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    ensure!(
        volume.starts_with(is_plain)
            && volume.len() <= 63
            && volume.chars().all(|it| is_plain(it) || "._-".contains(it)),
        "{volume:?} is not a volume name: domain-ctl get volumes lists them"
    );
    check_root()?;
    let turns = Path::new(ROOT).join("turns");
    let take = || -> io::Result<File> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&turns)?;
        let file = File::create(turns.join(volume))?;
        if file.try_lock().is_err() {
            note(&format!("waiting for another attach or detach of {volume}"));
            file.lock()?;
        }
        Ok(file)
    };
    take().with_context(|| format!("can't write to {ROOT}"))
}

/// Refuses other users.
pub fn check_root() -> anyhow::Result<()> {
    ensure!(
        geteuid().is_root(),
        "only root can manage block devices: run this with sudo"
    );
    Ok(())
}

impl Local {
    /// All of them, or those of one volume, in the order of their volumes' names.
    pub fn all(volume: Option<&str>) -> anyhow::Result<Vec<Local>> {
        let entries = match fs::read_dir(ROOT) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.with_context(|| format!("can't read {ROOT}"))?,
        };
        let mut all = Vec::new();
        for entry in entries {
            let entry = entry?;
            let name = entry.file_name();
            let name = name.to_str().and_then(|name| name.split_once('@'));
            if name.is_some_and(|(name, _)| volume.is_none_or(|it| it == name)) {
                // Without a record, it was not begun, or is all but removed.
                all.extend(Local::at(&entry.path())?);
            }
        }
        all.sort_by(|one, other| one.record.volume.cmp(&other.record.volume));
        Ok(all)
    }

    /// The one in this folder.
    pub fn at(folder: &Path) -> anyhow::Result<Option<Local>> {
        let folder = folder.to_owned();
        Ok(read(&folder.join(RECORD))?.map(|record| Local { record, folder }))
    }

    /// Makes the folder of a new one.
    pub fn save(record: Record) -> anyhow::Result<Local> {
        let id = &record.attachment.id;
        ensure!(
            id.chars().all(|it| it.is_ascii_digit() || it == '-'),
            "{id:?} is not an attachment id"
        );
        let folder = fs::canonicalize(ROOT)?.join(format!("{}@{id}", record.volume));
        fs::create_dir_all(&folder)
            .with_context(|| format!("can't create {}", folder.display()))?;
        write(&folder.join(RECORD), &record)?;
        Ok(Local { record, folder })
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Where its process logs, unless that is systemd's journal.
    pub fn log(&self) -> PathBuf {
        self.folder.join("_log")
    }

    /// Its process and device.
    pub fn parts(&self) -> Attachments {
        Attachments {
            folder: self.folder.clone(),
        }
    }

    pub fn device(&self) -> anyhow::Result<Option<Device>> {
        Ok(self.parts().device(&self.record.volume)?)
    }

    /// Its process calls this.
    pub fn report(&self, standing: Standing) -> anyhow::Result<()> {
        let process = std::process::id();
        write(&self.folder.join(STATUS), &Status { process, standing })
    }

    pub fn standing(&self) -> anyhow::Result<Standing> {
        let ended = || Standing::Ended("its process is gone".to_owned());
        Ok(self.status()?.map_or_else(ended, |status| status.standing))
    }

    /// Its device, if that works or only waits.
    pub fn working_device(&self) -> anyhow::Result<Option<Device>> {
        match self.standing()? {
            Standing::Connected(_) | Standing::Waiting(_) => self.device(),
            Standing::Ended(_) => Ok(None),
        }
    }

    /// The other attachments of volumes with its name.
    pub fn namesakes(&self) -> anyhow::Result<Vec<Local>> {
        let mut all = Local::all(Some(&self.record.volume))?;
        all.retain(|other| other.record.attachment != self.record.attachment);
        Ok(all)
    }

    /// The id of its process, if that lives.
    pub fn process(&self) -> anyhow::Result<Option<u32>> {
        Ok(self.status()?.map(|status| status.process))
    }

    /// None unless the process lives.
    fn status(&self) -> anyhow::Result<Option<Status>> {
        match self.parts().is_locked(&self.record.volume)? {
            true => read(&self.folder.join(STATUS)),
            false => Ok(None),
        }
    }

    /// Ends its process, so that all I/O fails instead of waiting.
    pub fn cut_off(&self) -> anyhow::Result<()> {
        persist(END_LIMIT, || {
            let status = self
                .status()
                .map_err(|error| Setback::Final(format!("{error:#}")))?;
            let Some(process) = status.and_then(|it| Pid::from_raw(it.process.try_into().ok()?))
            else {
                return Ok(());
            };
            // It may have ended meanwhile.
            let _ = kill_process(process, Signal::KILL);
            Err(Setback::NotYet(format!(
                "process {} does not exit",
                process.as_raw_nonzero()
            )))
        })?;
        Ok(self.parts().fail_if_dead(&self.record.volume)?)
    }

    /// Removes it from this machine. Refuses if its device stays in use for so long.
    pub fn remove(&self, patience: Duration) -> anyhow::Result<()> {
        let volume = &self.record.volume;
        if self.status()?.is_none() {
            self.parts().fail_if_dead(volume)?;
        }
        if let Some(device) = self.device()? {
            persist(patience, || self.check_unused(device))?;
            self.flush(device)?;
        }
        let mut others = Vec::new();
        for other in self.namesakes()? {
            others.extend(other.device()?.map(Device::path));
        }
        names::withdraw(volume, &others)?;
        self.parts().free_device(volume)?;
        // Unmounting would not end a process whose FUSE mount is in another mount namespace, too.
        self.cut_off()?;
        self.parts().detach(volume)?;
        fs::remove_dir_all(&self.folder)
            .with_context(|| format!("can't remove {}", self.folder.display()))
    }

    fn check_unused(&self, device: Device) -> Result<(), Setback> {
        let (volume, path) = (&self.record.volume, device.path());
        let path = path.display();
        match users::find(device) {
            Ok(None) => Ok(()),
            Ok(Some(user)) => Err(Setback::NotYet(format!(
                "volume {volume} is in use: {user}. {}",
                self.remedy(device, &user.usage)
            ))),
            Err(error) => Err(Setback::Final(format!(
                "can't tell whether {path} is in use: {error}"
            ))),
        }
    }

    /// While I/O waits, nobody can unmount or close the device, so that advice would be useless.
    fn remedy(&self, device: Device, usage: &Usage) -> String {
        let volume = &self.record.volume;
        let waits = |reason: &str| {
            format!(
                "Its I/O waits for the cluster ({reason}). Bring the cluster back, or run isthmusd detach {volume} --force, which fails the I/O and loses what was not synced"
            )
        };
        let action = match usage {
            Usage::Mounted(_) => "Unmount it",
            Usage::MountedElsewhere(..) => "Stop that container or service",
            Usage::Open(_) => "Close it",
            Usage::Swap => "Run swapoff",
            Usage::Below(_) => "Remove that with vgchange -an, cryptsetup close or losetup -d",
            Usage::Unmounting => "Wait for umount; after umount -l, close its files",
        };
        match self.standing() {
            Ok(Standing::Waiting(reason)) => waits(&visible(&reason)),
            Ok(Standing::Connected(node)) if device.is_stalled() => waits(&format!(
                "{node} does not answer its requests: see domain-ctl explain volume {volume}"
            )),
            Ok(Standing::Connected(_)) if *usage == Usage::Unmounting => format!(
                "{action}. If umount hangs, see domain-ctl explain volume {volume}, or fail the I/O with --force"
            ),
            _ => format!("{action}, then try again"),
        }
    }

    /// Nothing can interrupt a flush that waits for the cluster, except the end of the attachment's process.
    fn flush(&self, device: Device) -> anyhow::Result<()> {
        let (flushed, hears) = mpsc::channel();
        // An error was reported to whoever wrote.
        thread::Builder::new()
            .spawn(move || flushed.send(device.open().and_then(|it| it.sync_all())))?;
        if hears.recv_timeout(FLUSH_LIMIT).is_err() {
            note(&format!(
                "warning: the cluster does not serve {} now, so it is detached without a last flush",
                self.record.volume
            ));
            self.cut_off()?;
            // It has failed by now, and closed the device.
            let _ = hears.recv_timeout(END_LIMIT);
        }
        Ok(())
    }
}

fn read<T: DeserializeOwned>(file: &Path) -> anyhow::Result<Option<T>> {
    let failed = || format!("can't read {}", file.display());
    match fs::read(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        bytes => serde_json::from_slice(&bytes.with_context(failed)?).with_context(failed),
    }
}

fn write(file: &Path, value: &impl Serialize) -> anyhow::Result<()> {
    let draft = file.with_extension("new");
    fs::write(&draft, serde_json::to_vec(value)?)
        .and_then(|()| fs::rename(&draft, file))
        .with_context(|| format!("can't write {}", file.display()))
}
