//! `mount` and `unmount`.

use clap::{ArgGroup, Args, Subcommand};
use std::path::PathBuf;

/// What to mount.
#[derive(Debug, Subcommand)]
pub enum Mount {
    /// A volume as it was in a snapshot, a far point or a backup
    #[command(
        long_about = "Mount a volume as it was in a snapshot, a far point or a backup, read-only.\n\n\
            Only the blocks that you read are fetched, and no volume is created. A journal is replayed \
            in a temporary file. Partitions appear as DIRECTORY/p1 and so on. End it with domain-ctl unmount.\n\n\
            It needs root on this machine, and the role admin.",
        after_help = "Examples:\n  domain-ctl mount volume db /mnt/old --backup latest\n  domain-ctl mount volume db /mnt/old --backup latest --as-of 2d\n  domain-ctl mount volume db /mnt/old --snapshot monday --key-file db.key\n  domain-ctl mount volume db /mnt/old --point latest"
    )]
    Volume(MountVolume),
}

/// A volume, and the copy to mount.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("copy").required(true)))]
pub struct MountVolume {
    /// The volume's name in that copy; the volume may have been deleted since
    pub name: String,
    /// An empty folder, which is created if it is missing
    pub directory: PathBuf,
    /// Mount this snapshot
    #[arg(long, value_name = "NAME", group = "copy")]
    pub snapshot: Option<String>,
    /// Mount this point of the volume's far copy, at either end; see describe protection
    #[arg(long, value_name = "NUMBER|latest", group = "copy")]
    pub point: Option<String>,
    /// Mount this backup
    #[arg(long, value_name = "ID|latest", group = "copy")]
    pub backup: Option<String>,
    /// The backup's repository [default: the only one]
    #[arg(long, value_name = "NAME", conflicts_with_all = ["snapshot", "point"])]
    pub repository: Option<String>,
    /// Use only the backups of this cluster
    #[arg(long, value_name = "NAME|ID", conflicts_with_all = ["snapshot", "point"])]
    pub cluster: Option<String>,
    /// With latest: use only backups or points up to this time, e.g. '2027-01-31 17:00' (UTC) or 6h (ago)
    #[arg(long, value_name = "TIME", value_parser = super::times::time_ms, conflicts_with = "snapshot")]
    pub as_of: Option<u64>,
    /// With latest: skip this many of the newest
    #[arg(long, value_name = "N", conflicts_with = "snapshot")]
    pub previous: Option<u32>,
    /// Unlock LUKS with the whole content of this file
    #[arg(long, value_name = "FILE")]
    pub key_file: Option<PathBuf>,
    /// Do not replay the journal, in case that fails; the newest changes are then missing
    #[arg(long, conflicts_with = "raw")]
    pub no_replay: bool,
    /// Show the volume's bytes as the file DIRECTORY/NAME.img instead, for LVM, qcow2 and other formats
    #[arg(long, conflicts_with = "key_file")]
    pub raw: bool,
}

/// A mount to end.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  domain-ctl unmount /mnt/old")]
pub struct Unmount {
    /// The folder that was given to domain-ctl mount
    pub directory: PathBuf,
}
