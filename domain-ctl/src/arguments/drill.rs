//! The grammar of a drill.

use super::duration;
use clap::Args;
use isthmus_notation::Selector;
use std::path::PathBuf;
use std::time::Duration;

/// What to try, and where.
#[derive(Debug, Args)]
#[command(
    long_about = "Test that a site can serve your volumes, without disturbing production.\n\n\
        The drill clones the newest snapshot that covers the volumes, or takes one if there is none. \
        It opens each clone at that site and reads all its data, or runs your check on it. Then it \
        removes what it made. The exit code is 0 only if every volume passed and nothing is left. \
        The result is recorded: see get drills. To repeat a drill, see create schedule.\n\n\
        It needs the role admin. Run it on a node of that site, or on any machine that reaches one \
        by NBD, with or without TLS.",
    after_help = "Examples:\n  domain-ctl drill site-b\n  domain-ctl drill site-b -l app=shop --check 'e2fsck -p -E journal_only {} && e2fsck -fn {}'\n  domain-ctl drill site-b --volume logs --check 'd=$(mktemp -d) && mount -o nouuid {} $d && umount $d && rmdir $d && xfs_repair -n {}'\n  domain-ctl drill site-b --volume vm-1 --snapshot monday --check 'qemu-img check {nbd}'\n  domain-ctl drill --protection shop\n  domain-ctl drill --repository offsite"
)]
pub struct Drill {
    /// The cluster domain that is to serve the clones; with --protection, by default an active one
    #[arg(required_unless_present_any = ["protection", "repository"])]
    pub domain: Option<String>,
    /// A volume; repeat it for several [default: those of --snapshot, or else all]
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub volume: Vec<String>,
    /// All volumes with these labels: KEY=VALUE, KEY!=VALUE, KEY, !KEY or 'KEY in (A,B)'
    #[arg(short = 'l', long, conflicts_with = "volume", value_parser = selector)]
    pub selector: Vec<String>,
    /// Use this snapshot instead of the newest
    #[arg(long, value_name = "NAME")]
    pub snapshot: Option<String>,
    /// At the receiver of this protection: use its newest point; transfers continue meanwhile
    #[arg(long, value_name = "NAME", conflicts_with_all = ["snapshot", "selector"])]
    pub protection: Option<String>,
    /// Let a node read and verify each volume's newest backup in this repository
    #[arg(long, value_name = "NAME", conflicts_with_all = ["domain", "snapshot", "protection", "check", "tls_certificates"])]
    pub repository: Option<String>,
    /// A shell command that must succeed for each clone: {} is its block device (needs root), {nbd} its NBD URI, {volume} the original's name
    #[arg(long, value_name = "COMMAND", value_parser = command)]
    pub check: Option<String>,
    /// Fail a check that takes longer than this; with --repository, stop waiting; e.g. 60s or 5m
    #[arg(long, value_parser = duration, default_value = "1h")]
    pub timeout: Duration,
    /// Use NBD over TLS with this client certificate (see `create certificate`), which must allow 'drill-*' [default: a temporary one, if the site offers no plain NBD]
    #[arg(long, value_name = "DIR")]
    pub tls_certificates: Option<PathBuf>,
}

/// The text stays, because a node may have to match it.
fn selector(text: &str) -> Result<String, String> {
    let parsed = text.parse::<Selector>();
    parsed.map(|_| text.to_owned()).map_err(|it| it.to_string())
}

/// An empty one would pass every volume, as when a script's variable is not set.
fn command(text: &str) -> Result<String, &'static str> {
    match text.trim() {
        "" => Err("give a command, or leave out --check"),
        _ => Ok(text.to_owned()),
    }
}
