//! `isthmusd attach`.

use super::admin::Admin;
use super::home::{Home, HomeOptions};
use super::local::{self, Local, Record};
use super::patience::{Setback, note, persist};
use super::places::{out_of_reach, places};
use super::take_over::{self, Needs};
use super::{names, process, unit};
use crate::logging::LogFormat;
use crate::standard_output::say;
use anyhow::{Context, anyhow, ensure};
use isthmus_api::{AttachVolume, DomainState, Node, ServiceState, Volume};
use isthmus_attach::device::Device;
use isthmus_attach::link::Link;
use isthmus_attach::luks::{self, Key, Unlock};
use isthmus_attach::nbd::allocation::Allocation;
use isthmus_attach::partitions::{self, Partitions};
use isthmus_attach::route::{Forwarding, Place, Standing};
use isthmus_attach::{Launch, nbd};
use parking_lot::Mutex;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// An attachment at a deactivated site that has not connected for so long counts as lost. A living one tries every two seconds.
const LOST_AFTER: Duration = Duration::from_secs(10);
/// `udev` looks at a device for a moment.
const UNUSED_WITHIN: Duration = Duration::from_secs(2);
/// How long a client that has left may still be counted.
const LEFT_WITHIN: Duration = Duration::from_secs(6);
/// How long a volume may take to open after an eviction, even if `--timeout` is over. Giving up would leave it without a holder.
const REOPEN_WITHIN: Duration = Duration::from_secs(30);
/// How long the first read may take, even if `--timeout` is over.
const READ_WITHIN: Duration = Duration::from_secs(5);

/// The command line of attach.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  isthmusd attach db && mount /dev/isthmus/db /srv/db\n  isthmusd attach db --force\n  isthmusd attach vm-1 --hand-over\n  isthmusd attach db --key-file /etc/isthmus-keys/db\nThe device lasts through restarts, moves and failovers. To attach at every boot: systemctl enable --now isthmus-attach@db"
)]
pub struct Attach {
    /// The volume's name
    volume: String,
    /// Let other machines attach it with --shared, too. Only for software that is designed to share a disk: ext4 and XFS would be corrupted
    #[arg(long)]
    shared: bool,
    /// Refuse writes to the device
    #[arg(long)]
    read_only: bool,
    /// Take the volume from every other machine, if it can be served here. Their I/O fails from now on, and they lose what they have not synced
    #[arg(long)]
    force: bool,
    /// Join the machine that has the volume, for a live migration. Both can write until one of them detaches
    #[arg(long, conflicts_with = "force")]
    hand_over: bool,
    /// Unlock the volume with the key in this file. An empty volume is first encrypted with it (LUKS2)
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// How long to wait for the cluster
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    timeout: u32,
    #[command(flatten)]
    home: HomeOptions,
}

/// Attaches a volume, or finds it attached, and prints its device.
///
/// # Errors
/// One line for the user. No new attachment is left then.
pub fn attach(wanted: &Attach, format: LogFormat) -> anyhow::Result<()> {
    let volume = &wanted.volume;
    let _turn = local::take_turn(volume)?;
    let read = |file: &PathBuf| {
        File::open(file)
            .and_then(Key::read)
            .with_context(|| format!("can't use the key in {}", file.display()))
    };
    let key = wanted.key_file.as_ref().map(read).transpose()?;
    let end = Instant::now() + Duration::from_secs(wanted.timeout.into());
    let mut home = wanted.home.home()?;
    let admin = Admin::new(&home)?;
    let locals = Local::all(Some(volume))?;
    let own = |home: &Home| locals.iter().find(|it| it.record.home.is_same(home));
    if own(&home).is_none() && home.node.is_none() {
        home.node = Some(persist(left(end), || admin.own_node())?);
    }
    if let Some(old) = own(&home) {
        if let Some(device) = old.working_device()? {
            check_same_options(wanted, old, device)?;
            if !wanted.force || evict_others(wanted, &admin, &old.record, end)? {
                return again(&admin, old, device, key.as_ref());
            }
        }
        old.remove(UNUSED_WITHIN)
            .context("the earlier attachment has ended, and must be removed first")?;
        home.node.clone_from(&old.record.home.node);
    }
    let record = claim(wanted, &admin, home, key.as_ref(), end)?;
    let id = record.attachment.id.clone();
    let end = match wanted.force {
        true => end.max(Instant::now() + REOPEN_WITHIN),
        false => end,
    };
    let made = make(record, &admin, key.as_ref(), end, format);
    // If this fails too, the next attach or detach here gives the right back.
    let device = made.inspect_err(|_| _ = admin.detach(volume, &id, true))?;
    say(&format!("{}\n", device.path().display()))
}

fn check_same_options(wanted: &Attach, local: &Local, device: Device) -> anyhow::Result<()> {
    let (volume, had) = (&wanted.volume, &local.record.attachment);
    let path = device.path();
    ensure!(
        (had.shared, had.read_only) == (wanted.shared, wanted.read_only),
        "volume {volume} is already attached as {}, {} --shared and {} --read-only: to change that, detach it first",
        path.display(),
        if had.shared { "with" } else { "without" },
        if had.read_only { "with" } else { "without" },
    );
    ensure!(
        local.record.is_encrypted == wanted.key_file.is_some(),
        "volume {volume} is already attached {} --key-file: repeat that, or detach it first",
        if wanted.key_file.is_some() {
            "without"
        } else {
            "with"
        },
    );
    Ok(())
}

/// Takes the volume over for the device that this machine has. Returns false if that device's attachment has ended.
fn evict_others(
    wanted: &Attach,
    admin: &Admin,
    record: &Record,
    end: Instant,
) -> anyhow::Result<bool> {
    let (name, own) = (&record.volume, &record.attachment);
    let before = persist(left(end), || {
        let why = "no node reaches a majority of kvdb's voters: see domain-ctl status";
        admin
            .confirmed_volume(name)
            .ok_or_else(|| Setback::NotYet(why.to_owned()))
    })?;
    if !before.attachments.contains(own) {
        return Ok(false);
    }
    // A shared attachment may have NBD clients beside it, which only level 4 evicts.
    if before.attachments.len() > 1 || (own.shared && before.ownership.is_some()) {
        let asked = AttachVolume {
            keeps: Some(own.id.clone()),
            ..request(wanted, &own.node)
        };
        let volume = persist(left(end), || admin.attach(name, &asked))?;
        note_evicted(&own.node, &before, &volume);
    }
    Ok(true)
}

/// The volume is attached already. Its device takes the volume's present size.
fn again(admin: &Admin, local: &Local, device: Device, key: Option<&Key>) -> anyhow::Result<()> {
    let (volume, had) = (&local.record.volume, &local.record.attachment);
    local.process()?.map(unit::adopt).transpose()?;
    let device = key.map_or(Ok(device), |key| unlock(admin, local, key))?;
    finish(local, device)?;
    if let Standing::Waiting(reason) = local.standing()? {
        note(&format!("warning: its I/O waits: {reason}"));
    } else if let Ok(now) = admin.volume(volume)
        && now.attachments.contains(had)
        && now.bytes > device.bytes()?
    {
        local.parts().grow(volume, now.bytes, Partitions::Shown)?;
    }
    say(&format!("{}\n", device.path().display()))
}

/// Gets this machine's right to the volume from the cluster.
fn claim(
    wanted: &Attach,
    admin: &Admin,
    home: Home,
    key: Option<&Key>,
    end: Instant,
) -> anyhow::Result<Record> {
    let name = &wanted.volume;
    let node = home
        .node
        .clone()
        .context("this machine's node is unknown")?;
    let (before, nodes, places) = persist(left(end), || {
        let (volume, nodes) = (admin.volume(name)?, admin.nodes()?);
        let places = reach(&home, &volume, &nodes)?;
        Ok((volume, nodes, places))
    })?;
    let replaces = lost(wanted, admin, &node, &before, &nodes);
    if wanted.force || !replaces.is_empty() {
        let needs = Needs {
            home: &home,
            places: &places,
            key,
            may_format: !wanted.shared && !wanted.read_only,
        };
        take_over::check(admin, name, &needs, left(end))?;
    }
    let asked = AttachVolume {
        replaces,
        ..request(wanted, &node)
    };
    // Only this node's own last connection, from before a reboot, is worth a long wait. At boot, so is anything.
    let had_it = before.attachments.iter().any(|it| it.node == node);
    let begun = Instant::now();
    let volume = persist(left(end), || match admin.attach(name, &asked) {
        Err(Setback::NotYet(reason))
            if !had_it
                && !wanted.force
                && !unit::is_running_this()
                && begun.elapsed() > LEFT_WITHIN
                && is_served(admin, name) =>
        {
            Err(Setback::Final(reason))
        }
        outcome => outcome,
    })?;
    note_evicted(&node, &before, &volume);
    // Whether a node forwards the device is known only now.
    let places = self::places(&home, &volume, &nodes, &places);
    warn_of_gaps(&home, &volume, &nodes, &places);
    let attachment = volume.attachments.into_iter().find(|it| it.node == node);
    Ok(Record {
        volume: name.clone(),
        attachment: attachment
            .with_context(|| format!("another machine has just taken volume {name} over"))?,
        home,
        places,
        is_encrypted: wanted.key_file.is_some(),
    })
}

fn request(wanted: &Attach, node: &str) -> AttachVolume {
    AttachVolume {
        node: node.to_owned(),
        shared: wanted.shared,
        read_only: wanted.read_only,
        replaces: Vec::new(),
        force: wanted.force,
        keeps: None,
        hand_over: wanted.hand_over,
    }
}

fn note_evicted(node: &str, before: &Volume, after: &Volume) {
    let attached = before
        .attachments
        .iter()
        .filter(|it| !after.attachments.contains(it));
    let holders = attached
        .map(|it| &it.node)
        .chain(before.published.iter().map(|it| &it.node));
    for holder in holders.filter(|it| *it != node) {
        note(&format!(
            "took volume {} over from {holder}, which can no longer read or write it",
            after.name
        ));
    }
}

/// The places, if there are any.
fn reach(home: &Home, volume: &Volume, nodes: &[Node]) -> Result<Vec<Place>, Setback> {
    let places = places(home, volume, nodes, &[]);
    match gap(home, volume, nodes, &places) {
        _ if !places.is_empty() => Ok(places),
        None => Err(Setback::NotYet(
            "no node with a replica answers: see domain-ctl status".to_owned(),
        )),
        Some((words, remedy)) => Err(Setback::Final(format!("{words}: {remedy}"))),
    }
}

/// Warns where a failover would leave the device without a place, or dependent on a node that forwards it.
fn warn_of_gaps(home: &Home, volume: &Volume, nodes: &[Node], places: &[Place]) {
    if let Some((words, remedy)) = gap(home, volume, nodes, places)
        && places.iter().all(|place| place.holds_replica)
    {
        let effect = match places.iter().any(|it| it.forwarding != Forwarding::Never) {
            true => "so I/O waits if the volume is served there while this site's node is down",
            false => "so I/O waits while the volume is served there",
        };
        note(&format!("warning: {words}, {effect}: {remedy}"));
    }
}

/// Names the replicas that this machine can't reach, and the remedy.
fn gap(
    home: &Home,
    volume: &Volume,
    nodes: &[Node],
    places: &[Place],
) -> Option<(String, &'static str)> {
    let mut beyond = out_of_reach(volume, places);
    // A node that is down tells its address later.
    beyond.retain(|name| nodes.iter().any(|node| node.name == *name && node.answers));
    let remedy = match home.configured {
        Some(_) => "set [listen] nbds there",
        None => "pass --config, so that it can use NBD over TLS",
    };
    let words = format!(
        "this machine can't reach the NBD server of {}",
        beyond.join(" or ")
    );
    (!beyond.is_empty()).then_some((words, remedy))
}

fn is_served(admin: &Admin, name: &str) -> bool {
    admin
        .volume(name)
        .is_ok_and(|it| it.service == ServiceState::Serving)
}

/// The attachments in the way, if their machines went down with a site that is now inactive. One that lives goes on at the other site.
fn lost(
    wanted: &Attach,
    admin: &Admin,
    node: &str,
    volume: &Volume,
    nodes: &[Node],
) -> Vec<String> {
    let others = volume.attachments.iter();
    let others: Vec<_> = others
        .filter(|it| it.node != node && !(it.shared && wanted.shared))
        .collect();
    let is_inactive = |name: &str| {
        nodes
            .iter()
            .any(|it| it.name == name && it.domain_state == DomainState::Inactive)
    };
    if wanted.force
        || wanted.hand_over
        || others.is_empty()
        || !others.iter().all(|it| is_inactive(&it.node))
    {
        return Vec::new();
    }
    let absent = format!(
        "{} has the volume, but its site is inactive and it has not reconnected",
        others[0].node
    );
    let watched = persist(LOST_AFTER, || match admin.volume(&volume.name) {
        Ok(now) if now.service == ServiceState::Idle => Err(Setback::NotYet(absent.clone())),
        _ => Ok(()),
    });
    match watched {
        Ok(()) => Vec::new(),
        Err(_) => others.iter().map(|it| it.id.clone()).collect(),
    }
}

/// Opens the volume here first: a refusal says why, better than a process that ends.
fn make(
    mut record: Record,
    admin: &Admin,
    key: Option<&Key>,
    end: Instant,
    format: LogFormat,
) -> anyhow::Result<Device> {
    let known = Arc::new(Mutex::new(record.places.clone()));
    let mut route = process::route(&record, Arc::clone(&known), Box::new(drop));
    let (mut link, export) = persist(left(end), || {
        process::open(&mut route).inspect_err(|_| _ = process::learn(admin, &record, &known))
    })?;
    record.places = known.lock().clone();
    let name = &record.volume;
    let first = first_block(&mut link, name, left(end).max(READ_WITHIN))?;
    if first.starts_with(b"XFSB") && admin.volume(name).is_ok_and(|it| it.origin.is_some()) {
        note(&format!(
            "note: {name} is a clone of an XFS file system: to mount it beside its original, use mount -o nouuid"
        ));
    }
    if first.starts_with(luks::MAGIC) && key.is_none() {
        note(&format!(
            "note: {name} is encrypted, and stays locked without --key-file"
        ));
    }
    let local = Local::save(record)?;
    let device = start(&local, export.device_block_bytes(), format);
    // Only now, so that the primary stays where it is.
    nbd::leave(&mut link);
    let device = device.and_then(|base| {
        let device = key.map_or(Ok(base), |key| unlock(admin, &local, key))?;
        finish(&local, device).map(|()| device)
    });
    device.inspect_err(|_| _ = local.remove(UNUSED_WITHIN))
}

/// The kernel is about to read the partition table, and nothing could interrupt that if the volume were frozen. A bad block reads as zeroes.
fn first_block(link: &mut Link, volume: &str, limit: Duration) -> anyhow::Result<Vec<u8>> {
    let mut block = vec![0; 4096];
    link.socket().set_read_timeout(Some(limit))?;
    let read = nbd::read(link, 0, &mut block);
    ensure!(
        !read.is_err_and(|error| error.kind() == ErrorKind::TimedOut),
        "volume {volume} does not answer reads now: see domain-ctl explain volume {volume}"
    );
    Ok(block)
}

fn start(local: &Local, block_bytes: u32, format: LogFormat) -> anyhow::Result<Device> {
    let mut command =
        Command::new(std::env::current_exe().context("can't find this program's path")?);
    command
        .args(["--log-format", format.as_str(), "attachment"])
        .arg(local.folder())
        .current_dir("/");
    // A pipe that the process kept would keep its reader waiting.
    if !logs_to_the_journal() {
        command.stderr(File::create(local.log())?);
    }
    let launch = Launch {
        command,
        is_indirect: false,
    };
    let device = local
        .parts()
        .attach(&local.record.volume, block_bytes, Partitions::Shown, launch);
    device.map_err(|error| {
        let log = fs::read_to_string(local.log()).unwrap_or_default();
        anyhow!("{error} {}", log.lines().last().unwrap_or_default())
    })
}

/// The mapping on top of the attachment's device.
fn unlock(admin: &Admin, local: &Local, key: &Key) -> anyhow::Result<Device> {
    let Record {
        volume,
        attachment,
        places,
        ..
    } = &local.record;
    let how = Unlock {
        read_only: attachment.read_only,
        may_format: &|| {
            !attachment.shared
                && admin
                    .volume(volume)
                    .is_ok_and(|it| it.attachments.len() == 1)
        },
        allocation: &|| {
            // A second connection under the attachment's own name would end the first.
            let mut plain = places.iter().filter(|it| it.tls_name.is_none());
            let found = plain
                .find_map(|it| Allocation::open(&it.address, &format!("{volume}?shared")).ok());
            if found.is_none() {
                note(&format!(
                    "reading all of {volume} to check that it is empty"
                ));
            }
            found
        },
    };
    Ok(local.parts().unlock(volume, key, &how)?)
}

/// Gives the device its mode and its names.
fn finish(local: &Local, device: Device) -> anyhow::Result<()> {
    let volume = &local.record.volume;
    device.set_read_only(local.record.attachment.read_only)?;
    if let Standing::Connected(_) = local.standing()? {
        partitions::add_missing(device);
    }
    let mut others = Vec::new();
    for other in local.namesakes()? {
        others.extend(other.working_device()?.map(Device::path));
    }
    if !names::give(volume, &device.path(), &others)? {
        note(&format!(
            "warning: /dev/isthmus/{volume} belongs to another attachment on this machine; use the device below"
        ));
    }
    Ok(())
}

fn logs_to_the_journal() -> bool {
    let stream =
        rustix::fs::fstat(std::io::stderr()).map(|it| format!("{}:{}", it.st_dev, it.st_ino));
    stream.is_ok_and(|stream| std::env::var("JOURNAL_STREAM") == Ok(stream))
}

fn left(end: Instant) -> Duration {
    end.saturating_duration_since(Instant::now())
}
