//! Volumes: listing, making, changing, describing.

use crate::arguments::{self, Durability, Expand, Mend, OnPeerLoss, Set, Volumes};
use crate::client::Client;
use crate::commands::listing::Kind;
use crate::commands::{labels, scrub, snapshots};
use crate::failure::Failure;
use crate::output::{self, Colour, coloured};
use crate::{table, timestamp};
use isthmus_api::size;
use isthmus_api::{
    ApiError, ChangePolicy, CloneVolume, CreateVolume, ExpandVolume, IoLimits, MendVolume,
    NewVolume, Replica, ReplicaState, ServiceState, Volume, VolumeList, endpoints,
};

const VOLUMES: Kind<Volume> = Kind {
    headers: &[
        "NAME",
        "SIZE",
        "STATE",
        "SYNC",
        "PRIMARY",
        "IN-SYNC",
        "CREATED",
        "USED",
        "EXCLUSIVE",
        "SNAPSHOTS",
    ],
    name: |volume| &volume.name,
    row: |volume, now_ms| {
        vec![
            volume.name.clone(),
            size::format(volume.bytes),
            service(volume),
            volume.sync_status.as_str().to_owned(),
            volume.primary.clone().unwrap_or_else(|| "-".to_owned()),
            volume.in_sync.join(", "),
            timestamp::to_the_second(volume.created_ms),
            snapshots::measured(volume.used_bytes, now_ms),
            snapshots::measured(volume.exclusive_bytes, now_ms),
            match volume.reclaiming {
                Some(progress) => format!("{} (freeing: {progress})", volume.snapshots),
                None => volume.snapshots.to_string(),
            },
        ]
    },
    wide: &[
        ("REPLICAS", |it, _| {
            Vec::from_iter(it.replicas.iter().map(|it| it.node.as_str())).join(",")
        }),
        ("DURABILITY", |it, _| {
            format!("{:?}", it.durability).to_lowercase()
        }),
        ("ON-PEER-LOSS", |it, _| {
            format!("{:?}", it.on_peer_loss).to_lowercase()
        }),
        ("ATTACHED", |it, _| {
            Vec::from_iter(it.attachments.iter().map(|it| it.node.as_str())).join(",")
        }),
        ("PROTECTION", |it, _| {
            it.protection.clone().unwrap_or_default()
        }),
        ("NEWEST-BACKUP", |it, _| {
            timestamp::to_the_second(it.newest_backup.as_ref().map_or(0, |it| it.time_ms))
        }),
        ("REASON", |it, _| it.reason.clone()),
    ],
    labels: None,
    missing: |name| Failure::Refused(ApiError::new(format!("volume {name} not found"))),
};

/// `get volumes [NAME] [--watch]`.
pub fn get(
    client: &Client,
    Volumes {
        shown, selector, ..
    }: &Volumes,
) -> Result<(), Failure> {
    let (wanted, kind) = (
        &shown.wanted,
        VOLUMES.with_labels(shown.show_labels, |it| &it.labels),
    );
    let is_selected = |volume: &Volume| labels::selects(selector, &volume.labels);
    let (request, names) = (endpoints::list_volumes(), &wanted.selection.names);
    if wanted.watch {
        let parts = |mut list: VolumeList| {
            list.items.retain(is_selected);
            (list.items, list.observed.at_ms)
        };
        return kind.follow(client, &request, names, parts);
    }
    let mut list = client.call(&request)?;
    kind.select(&mut list.items, names)?;
    list.items.retain(is_selected);
    output::print(&list, |list| kind.table(&list.items, list.observed.at_ms))
}

/// `create volume NAME --size … | --from-snapshot …`.
pub fn create(client: &Client, wanted: arguments::CreateVolume) -> Result<(), Failure> {
    let limits = wanted.limits.wire(&wanted.reason);
    if limits.lacks_rate(IoLimits::default()) {
        return Err(Failure::Usage(
            "--burst-seconds needs --max-iops or --max-bandwidth".to_owned(),
        ));
    }
    let labels = wanted.labels.into_iter();
    let labels = isthmus_api::LabelVolume {
        labels: labels.map(|(key, value)| (key, Some(value))).collect(),
        reason: wanted.reason.clone(),
    };
    let on_peer_loss = wanted.on_peer_loss.map(OnPeerLoss::wire);
    let durability = wanted.durability.map(Durability::wire);
    let volume = match wanted.from_snapshot {
        Some(from_snapshot) => NewVolume::Clone(CloneVolume {
            name: wanted.name,
            from_snapshot,
            from_volume: wanted.volume,
            bytes: wanted.size,
            on_peer_loss,
            durability,
            preferred_domain: wanted.preferred_domain,
            reason: wanted.reason,
        }),
        None => NewVolume::Empty(CreateVolume {
            name: wanted.name,
            bytes: wanted.size.unwrap_or_default(),
            block_bytes: if wanted.block_size == "512" {
                512
            } else {
                4096
            },
            on_peer_loss: on_peer_loss.unwrap_or_default(),
            durability: durability.unwrap_or_default(),
            preferred_domain: wanted.preferred_domain,
            replicas_per_domain: wanted.replicas,
            disk_selector: wanted.disk_selector,
            reason: wanted.reason,
        }),
    };
    let made = client.call(&endpoints::create_volume(&volume))?;
    if !labels.labels.is_empty()
        && let Err(failure) = client.call(&endpoints::label_volume(&made.name, &labels))
    {
        return Err(Failure::Plain(format!(
            "{failure}\nVolume {0} was created, but has no labels or limits yet. Set them with: domain-ctl label volume {0}, and domain-ctl set volume {0}",
            made.name
        )));
    }
    if !limits.is_empty()
        && let Err(failure) = client.call(&endpoints::limit_volume(&made.name, &limits))
    {
        return Err(Failure::Plain(format!(
            "{failure}\nVolume {0} was created, but setting its limits failed. Set them with: domain-ctl set volume {0}",
            made.name
        )));
    }
    super::capacity::warn(client);
    output::print(&made, |made| {
        format!("Volume {} created successfully\n", made.name)
    })
}

/// `expand volume NAME --size …`.
pub fn expand(client: &Client, what: Expand) -> Result<(), Failure> {
    let Expand::Volume { name, size, reason } = what;
    let wanted = ExpandVolume {
        bytes: size,
        reason,
    };
    let volume = client.call(&endpoints::expand_volume(&name, &wanted))?;
    super::capacity::warn(client);
    output::print(&volume, |volume| {
        format!(
            "Volume {} is now {}\n",
            volume.name,
            size::format(volume.bytes)
        )
    })
}

/// `mend volume NAME --from NODE`.
pub fn mend(client: &Client, what: Mend) -> Result<(), Failure> {
    let Mend::Volume { name, from, reason } = what;
    let wanted = MendVolume { from, reason };
    let volume = client.call(&endpoints::mend_volume(&name, &wanted))?;
    output::print(&volume, |_| {
        format!(
            "Blocks of {name} that are known to differ will be overwritten from {}; for \
             progress: domain-ctl describe volume {name}\n",
            wanted.from
        )
    })
}

/// `set volume NAME …`.
pub fn set(client: &Client, what: Set) -> Result<(), Failure> {
    let (name, wanted, limits) = match what {
        Set::Repository { name, settings } => {
            return super::repositories::change(client, &name, *settings);
        }
        Set::Schedule(wanted) => return super::schedules::change(client, *wanted),
        Set::Cluster(wanted) => return super::settings::change(client, wanted),
        Set::Peer(wanted) => return super::peers::change(client, *wanted),
        Set::Protection(wanted) => return super::protections::change(client, *wanted),
        Set::Volume {
            name,
            on_peer_loss,
            durability,
            preferred_domain,
            limits,
            reason,
        } => {
            let limits = limits.wire(&reason);
            let wanted = ChangePolicy {
                on_peer_loss: on_peer_loss.map(OnPeerLoss::wire),
                durability: durability.map(Durability::wire),
                preferred_domain: preferred_domain
                    .map(|name| Some(name).filter(|name| name != "none")),
                reason,
            };
            (name, wanted, limits)
        }
    };
    let mut volume = client.call(&endpoints::change_policy(&name, &wanted))?;
    if !limits.is_empty() {
        volume = client.call(&endpoints::limit_volume(&name, &limits))?;
    }
    output::print(&volume, |volume| {
        let has_device = !volume.attachments.is_empty() || !volume.published.is_empty();
        let hint = match has_device
            && matches!(wanted.durability, Some(isthmus_api::Durability::Flush))
        {
            true => {
                "A device that was attached without a write cache gets one when it is attached again.\n"
            }
            false => "",
        };
        format!("Volume {} changed successfully\n{hint}", volume.name)
    })
}

/// `describe volume NAME`.
pub fn describe(client: &Client, name: &str) -> Result<(), Failure> {
    let volume = client.call(&endpoints::get_volume(name))?;
    output::print(&volume, |described| {
        text(&described.volume, described.observed.at_ms)
    })?;
    if volume.snapshots > 0 && output::is_for_people() {
        output::say(&snapshots::of_volume(client, name)?);
    }
    Ok(())
}

fn service(volume: &Volume) -> String {
    match volume.service {
        ServiceState::Idle | ServiceState::Opening | ServiceState::Serving
            if volume.restore.is_some() =>
        {
            "Restoring".to_owned()
        }
        ServiceState::Idle | ServiceState::Opening | ServiceState::Serving
            if volume.half_restored =>
        {
            "HalfRestored".to_owned()
        }
        ServiceState::Idle | ServiceState::Opening | ServiceState::Serving
            if volume.standby.is_some() =>
        {
            "Standby".to_owned()
        }
        service => format!("{service:?}"),
    }
}

fn text(volume: &Volume, now_ms: u64) -> String {
    let mut lines = vec![
        ("Name", volume.name.clone()),
        (
            "Size",
            format!(
                "{} ({} bytes, thin)",
                size::format(volume.bytes),
                volume.bytes
            ),
        ),
        ("Block size", format!("{} bytes", volume.block_bytes)),
        ("Created", timestamp::to_the_second(volume.created_ms)),
        (
            "On peer loss",
            format!("{:?}", volume.on_peer_loss).to_lowercase(),
        ),
        (
            "Durability",
            format!("{:?}", volume.durability).to_lowercase(),
        ),
        (
            "Preferred domain",
            volume
                .preferred_domain
                .clone()
                .unwrap_or_else(|| "-".to_owned()),
        ),
        ("State", service(volume)),
        ("Sync", volume.sync_status.as_str().to_owned()),
        (
            "Epoch",
            format!(
                "{} (rises when the primary or the in-sync replicas change)",
                epoch(&volume.epoch)
            ),
        ),
        (
            "Primary",
            volume
                .primary
                .clone()
                .unwrap_or_else(|| "- (no client is attached)".to_owned()),
        ),
        (
            "NBD",
            if volume.nbd.is_empty() {
                "-".to_owned()
            } else if is_only_local(volume) {
                format!("{} (only on the node itself)", volume.nbd.join(", "))
            } else {
                volume.nbd.join(", ")
            },
        ),
    ];
    lines.extend(volume.limits.map(|it| ("Limits", it.to_string())));
    lines.extend(snapshots::volume_lines(volume, now_ms));
    if let Some(it) = &volume.newest_backup {
        let age = timestamp::age(now_ms, it.time_ms);
        let doubt = if it.in_doubt { " (in doubt)" } else { "" };
        lines.push((
            "Newest backup",
            format!("{:.8} in {}, {age} old{doubt}", it.id, it.repository),
        ));
    }
    lines.extend(volume.protection.clone().map(|name| ("Protection", name)));
    lines.extend(volume.standby.clone().map(|why| ("Standby", why)));
    if !volume.labels.is_empty() {
        lines.push(("Labels", labels::text(&volume.labels)));
    }
    lines.extend(
        volume
            .disk_selector
            .clone()
            .map(|text| ("Disk selector", text)),
    );
    if !volume.nbds.is_empty() {
        lines.push(("NBD over TLS", volume.nbds.join(", ")));
    }
    for published in &volume.published {
        let mode = match published.read_only {
            true => "read-only",
            false => "read and write",
        };
        lines.push((
            "Published",
            format!(
                "to {}, {mode}, for {}",
                published.node,
                timestamp::age(now_ms, published.since_ms)
            ),
        ));
    }
    for attachment in &volume.attachments {
        let shared = if attachment.shared { ", shared" } else { "" };
        let read_only = if attachment.read_only {
            ", read-only"
        } else {
            ""
        };
        let age = timestamp::age(now_ms, attachment.since_ms);
        lines.push((
            "Attached",
            format!("at {}{shared}{read_only}, for {age}", attachment.node),
        ));
    }
    if let Some(ownership) = &volume.ownership {
        lines.push(("Owner", ownership.owner.clone()));
        if !ownership.evicted.is_empty() {
            lines.push(("Kept out", ownership.evicted.join(", ")));
        }
    }
    if let Some(relocating) = &volume.relocating {
        lines.push((
            "Moving",
            format!(
                "to {}, for {}",
                relocating.to,
                timestamp::age(now_ms, relocating.since_ms)
            ),
        ));
    }
    if let Some(since_ms) = volume.unprotected_since_ms {
        lines.push((
            "Unprotected",
            format!(
                "for {}, since {}",
                timestamp::age(now_ms, since_ms),
                timestamp::to_the_second(since_ms)
            ),
        ));
    }
    if !volume.reason.is_empty() {
        lines.push(("Reason", volume.reason.clone()));
    }
    if !volume.next.is_empty() {
        lines.push(("Next step", volume.next.clone()));
    }
    let mut text: String = lines
        .iter()
        .map(|(label, value)| format!("{:<18} {value}\n", format!("{label}:")))
        .collect();
    for replica in &volume.replicas {
        if let Some(comparison) = &replica.disk.comparison {
            let pass = comparison.passed_at_ms.map_or_else(
                || "no pass has finished yet".to_owned(),
                |at_ms| format!("last pass {} ago", timestamp::age(now_ms, at_ms)),
            );
            text.push_str(&format!(
                "Compared at {}: {pass}; {} blocks differed, {} repaired here\n",
                replica.node, comparison.found_blocks, comparison.mended_blocks
            ));
        }
    }
    text.push_str(&scrub::lines(volume, now_ms));
    text.push_str("Replicas:\n");
    let rows: Vec<Vec<String>> = volume
        .replicas
        .iter()
        .map(|replica| row(replica, now_ms))
        .collect();
    for line in table::render(
        &["NODE", "DOMAIN", "ROLE", "STATE", "HEARD", "REASON"],
        &rows,
    )
    .lines()
    {
        text.push_str(&format!("  {}\n", line.trim_end()));
    }
    for replica in &volume.replicas {
        let disk = &replica.disk;
        if disk.checksum_errors + disk.bad_blocks > 0 {
            let (found, repaired) = (disk.checksum_errors, disk.repaired_blocks);
            let blocks = bad_blocks(found, repaired, disk.bad_blocks, &disk.bad_ranges);
            text.push_str(&format!("Bad blocks at {}: {blocks}\n", replica.node));
        }
    }
    text
}

fn row(replica: &Replica, now_ms: u64) -> Vec<String> {
    vec![
        replica.node.clone(),
        replica.domain.clone(),
        role(replica).to_owned(),
        state(&replica.state),
        replica.observed_at_ms.map_or_else(
            || "never".to_owned(),
            |at_ms| format!("{} ago", timestamp::age(now_ms, at_ms)),
        ),
        replica.reason.clone(),
    ]
}

/// `primary` or `secondary`.
pub fn role(replica: &Replica) -> &'static str {
    match replica.primary {
        true => "primary",
        false => "secondary",
    }
}

/// The API's `37` or `1.37` in words. The generation rises with each forced recovery of kvdb.
pub fn epoch(text: &str) -> String {
    match text.split_once('.') {
        Some((generation, number)) => format!("{number} of generation {generation}"),
        None => text.to_owned(),
    }
}

/// A replica's state, with the progress of its resync.
pub fn state(state: &ReplicaState) -> String {
    match state {
        ReplicaState::InSync => "InSync".to_owned(),
        ReplicaState::Resyncing {
            done_bytes,
            total_bytes,
            bytes_per_second,
            seconds_left,
        } => progress(*done_bytes, *total_bytes, *bytes_per_second, *seconds_left),
        ReplicaState::NotInSync {
            dirty_bytes: Some(bytes),
            ..
        } => format!("NotInSync ({} to copy)", size::format(*bytes)),
        ReplicaState::NotInSync { .. } => "NotInSync".to_owned(),
        ReplicaState::Unknown => "SyncStatusUnknown".to_owned(),
    }
}

/// `12 found, 11 repaired, 1 still bad`.
pub fn bad_blocks(
    found: u64,
    repaired: u64,
    still_bad: u64,
    ranges: &[isthmus_api::ByteRange],
) -> String {
    let left = match still_bad {
        0 => "none still bad".to_owned(),
        some => coloured(&format!("{some} still bad"), Colour::Red),
    };
    let place = match ranges {
        [] => String::new(),
        ranges => format!(" ({})", isthmus_api::ByteRange::list(ranges)),
    };
    format!("{found} found, {repaired} repaired, {left}{place}")
}

/// How far a resync is: `SyncInProgress (10 MiB of 40 MiB, 5 MiB/s, 6s left)`.
pub fn progress(
    done_bytes: u64,
    total_bytes: u64,
    bytes_per_second: u64,
    seconds_left: Option<u64>,
) -> String {
    let mut text = format!(
        "SyncInProgress ({} of {}",
        size::format(done_bytes),
        size::format(total_bytes)
    );
    if bytes_per_second > 0 {
        text.push_str(&format!(", {}/s", size::format(bytes_per_second)));
    }
    if let Some(seconds) = seconds_left {
        text.push_str(&format!(
            ", {} left",
            timestamp::age(seconds.saturating_mul(1000), 0)
        ));
    }
    text + ")"
}

/// Whether its plain addresses are on loopback, beside others that work from anywhere.
fn is_only_local(volume: &Volume) -> bool {
    let is_loopback = |it: &String| it.starts_with("nbd://127.") || it.starts_with("nbd://[::1]");
    !volume.nbds.is_empty() && volume.nbd.iter().all(is_loopback)
}
