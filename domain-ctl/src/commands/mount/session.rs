//! The files and the hold of one mount. All are named after its server's process.

use crate::client::Client;
use crate::commands::process::Process;
use crate::failure::Failure;
use crate::output;
use isthmus_api::{ChangeHold, VolumeQuery, endpoints};
use isthmus_attach::browse::image;
use isthmus_attach::mounts::Mount;
use std::fs;
use std::path::{Path, PathBuf};

/// Has a private folder for each mount. `/run/isthmus` would go with the node's service.
const FOLDER: &str = "/run/isthmus-mounts";

/// One mount.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Session(pub Process);

impl Session {
    /// The session that has made this mount.
    pub fn of(mount: &Mount) -> Option<Session> {
        let name = mount.source.strip_prefix(FOLDER).ok()?.parent()?;
        Session::named(name.to_str()?)
    }

    fn named(name: &str) -> Option<Session> {
        let session = Process::leading(name.strip_prefix("mount-")?).map(Session);
        session.filter(|it| it.name() == name)
    }

    /// Also its hold's tag.
    fn name(self) -> String {
        format!("mount-{}", self.0)
    }

    pub fn folder(self) -> PathBuf {
        Path::new(FOLDER).join(self.name())
    }

    /// Where the image is mounted until its content is.
    pub fn image(self) -> PathBuf {
        self.folder().join("image")
    }

    /// The source of its mounts in the kernel's list.
    pub fn source(self) -> PathBuf {
        self.folder().join("device")
    }

    pub fn log(self) -> PathBuf {
        self.folder().join("log")
    }

    /// The errors in its log.
    pub fn problems(self) -> Vec<String> {
        let text = fs::read_to_string(self.log()).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// Keeps schedules and keep rules from deleting the snapshot.
    pub fn hold(self, client: &Client, snapshot: &str) -> Result<(), Failure> {
        let change = self.change("mounted with domain-ctl mount");
        client
            .call(&endpoints::hold_snapshot(snapshot, &change))
            .map(drop)
    }

    pub fn release(self, client: &Client, snapshot: &str) -> Result<(), Failure> {
        let change = self.change("unmounted");
        client
            .call(&endpoints::release_snapshot(snapshot, &change))
            .map(drop)
    }

    pub fn remove_folder(self) {
        image::hide(&self.image());
        // It is in memory, and the next mount tries again.
        let _ = fs::remove_dir_all(self.folder());
    }

    fn change(self, reason: &str) -> ChangeHold {
        ChangeHold {
            tag: Some(self.name()),
            reason: reason.to_owned(),
        }
    }

    fn has_ended_here(self) -> bool {
        self.0.is_beside(Process::this()) && !self.0.lives()
    }
}

/// Removes the folders and the holds that this machine's killed servers have left, also before a reboot.
pub fn clean_up(client: &Client) {
    let entries = fs::read_dir(FOLDER).into_iter().flatten().flatten();
    let sessions = entries.filter_map(|it| Session::named(it.file_name().to_str()?));
    (sessions.filter(|it| it.has_ended_here())).for_each(Session::remove_folder);
    let released = client
        .call(&endpoints::list_snapshots(&VolumeQuery::default()))
        .and_then(|list| {
            for snapshot in &list.items {
                let sessions = snapshot
                    .holds
                    .iter()
                    .filter_map(|it| Session::named(&it.tag));
                for session in sessions.filter(|it| it.has_ended_here()) {
                    session.release(client, &snapshot.name)?;
                }
            }
            Ok(())
        });
    if let Err(failure) = released {
        output::complain(&format!(
            "warning: an earlier mount may still hold its snapshot (see domain-ctl get snapshots): {}",
            failure.into_words()
        ));
    }
}
