//! The user that an installed node runs as.

use anyhow::Context;
use std::path::Path;
use std::process::Command;

/// The ids of the user `isthmus`.
#[derive(Clone, Copy, Debug)]
pub struct Account {
    pub user: u32,
    pub group: u32,
}

impl Account {
    /// Who is to own a node below `root`. `None` leaves the files to the caller: `root` is then a plain folder rather than a system.
    ///
    /// # Errors
    /// `root` is `/`, and the caller is not root or the user does not exist.
    pub fn below(root: &Path) -> anyhow::Result<Option<Account>> {
        let is_superuser = rustix::process::geteuid().is_root();
        let listed = std::fs::read(root.join("etc/passwd"))
            .ok()
            .and_then(|it| find(&it));
        if root != Path::new("/") {
            return Ok(listed.filter(|_| is_superuser));
        }
        anyhow::ensure!(
            is_superuser,
            "only root can install a node in /etc: use sudo, or --root DIR"
        );
        // The user may come from a directory service.
        let ask = || {
            Command::new("getent")
                .args(["passwd", "isthmus"])
                .output()
                .ok()
        };
        listed.or_else(|| find(&ask()?.stdout)).map(Some).context(
            "the user isthmus does not exist: install the package, or run: useradd --system --user-group isthmus",
        )
    }
}

fn find(passwd: &[u8]) -> Option<Account> {
    let text = String::from_utf8_lossy(passwd);
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("isthmus:"))?;
    let mut ids = line.split(':').skip(1).map(|id| id.parse().ok());
    Some(Account {
        user: ids.next()??,
        group: ids.next()??,
    })
}
