//! `unmount DIRECTORY`.

use super::session::{self, Session};
use super::{check_root, server};
use crate::arguments::Arguments;
use crate::client::Client;
use crate::failure::Failure;
use crate::output;
use isthmus_api::ApiError;
use isthmus_api::text::visible;
use isthmus_attach::mounts;
use serde_json::json;
use std::path::Path;

/// Ends the mount on a folder. That needs no cluster, unless the server has left its hold behind.
pub fn unmount(arguments: &Arguments, directory: &Path) -> Result<(), Failure> {
    check_root()?;
    // The mount may be dead, and then its root can't be resolved.
    let directory = (directory.canonicalize())
        .or_else(|_| std::path::absolute(directory).map(|it| mounts::resolved(&it)))
        .unwrap_or_default();
    let refused = |why: String, next: String| {
        let error = ApiError::new(format!("can't unmount {}", directory.display()));
        Failure::Refused(error.because(why).next(next))
    };
    let all = mounts::all().map_err(|it| refused(it.to_string(), "mount /proc".to_owned()))?;
    let ours = Vec::from_iter(
        all.iter()
            .filter_map(|it| Some((Session::of(it)?, &it.point))),
    );
    let Some(&(session, _)) = ours.iter().rfind(|it| *it.1 == directory) else {
        let why = "domain-ctl has mounted nothing there".to_owned();
        let points = Vec::from_iter(ours.iter().map(|it| it.1.display().to_string()));
        let next = match points.is_empty() {
            true => "it has no mounts on this machine".to_owned(),
            false => format!("its mounts are {}", crate::commands::some_of(&points)),
        };
        return Err(refused(why, next));
    };
    let problems = session.problems();
    // A partition's folder stands for the whole mount. Bind mounts elsewhere are the user's own.
    let root = ours
        .iter()
        .find(|it| it.0 == session && directory.starts_with(it.1));
    let root = root.map_or(&directory, |it| it.1);
    for (_, point) in (ours.iter().rev()).filter(|it| it.0 == session && it.1.starts_with(root)) {
        mounts::unmount(point).map_err(|error| {
            let point = point.display();
            let next = format!(
                "leave it and close its files, which fuser -vm {point} lists; then try again. Other partitions may be unmounted already"
            );
            refused(format!("{point}: {error}"), next)
        })?;
    }
    if let Some(first) = problems.first() {
        output::complain(&format!(
            "warning: some reads of this mount failed, so check the files that you copied. The first: {}",
            visible(first)
        ));
    }
    if !server::await_end(session) {
        output::complain(
            "note: its server still runs; it ends once no bind mount or container has the folder, and the snapshot is released",
        );
    } else if session.folder().exists() {
        session::clean_up(&Client::new(arguments)?);
    }
    let root = root.display().to_string();
    output::print(&json!({ "path": root, "problems": problems }), |_| {
        format!("Unmounted {}\n", visible(&root))
    })
}
