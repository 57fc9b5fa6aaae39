//! The cluster at one glance.

use crate::client::Client;
use crate::commands::{capacity, domains, links, maintenance, recovery, verdict, volumes};
use crate::failure::Failure;
use crate::output::{self, Colour, coloured};
use crate::timestamp;
use isthmus_api::{
    DomainRole, Link, LinkState, Protection, ProtectionRole, Resync, SiteLoss, Status, SyncStatus,
    VolumeProblem, size,
};
use std::time::Duration;

/// How often `--watch` looks.
const PERIOD: Duration = Duration::from_secs(1);
/// Lines of one screen.
const SCREEN_LINES: usize = 40;
/// Lines of each list that grows with the cluster, so that all of it fits on one screen.
const LINES_MAX: usize = 6;
/// Letters of a resync's bar.
const BAR_LETTERS: u64 = 20;

/// `status [--watch]`.
pub fn show(client: &Client, watch: bool) -> Result<(), Failure> {
    if !watch {
        return output::print(&verdict::status(client)?, text);
    }
    loop {
        // Without an answer there is something to see, too.
        let status = verdict::status(client);
        if output::is_for_people() {
            output::clear();
        }
        match status {
            Ok(status) => output::print(&status, text)?,
            Err(failure) => output::complain(&failure.to_string()),
        }
        if !output::is_heard() {
            return Ok(());
        }
        std::thread::sleep(PERIOD);
    }
}

/// The verdict, with as many further findings as the screen has room for, then the details.
fn text(status: &Status) -> String {
    let details = details(status);
    let room = SCREEN_LINES.saturating_sub(details.lines().count() + 1);
    verdict::text(status, room.min(LINES_MAX)) + &details
}

fn details(status: &Status) -> String {
    let mut text = format!(
        "Cluster {}, {}",
        match status.cluster.as_str() {
            "" => "unknown to this node",
            name => name,
        },
        timestamp::to_the_second(status.observed.at_ms)
    );
    if !status.observed.confirmed {
        text.push_str(&coloured(
            ", NOT CONFIRMED by a majority: may be stale",
            Colour::Red,
        ));
    }
    text.push('\n');
    text.push_str(&site_losses(status));
    text.push_str(&protections(status));
    let lines = status.node_problems.iter().map(|problem| {
        let node = coloured(&format!("Node {}", problem.node), Colour::Yellow);
        format!("{node}: {}; {}\n", problem.reason, problem.next)
    });
    text.push_str(&first_of(lines, "node problems: domain-ctl status -o json"));
    let lines = status.disks.iter();
    let lines = lines.map(|disk| format!("{}: {}\n", coloured("Disk", Colour::Yellow), disk.text));
    text.push_str(&first_of(lines, "disks: domain-ctl status -o json"));
    let lines = status.losses.iter().map(|loss| {
        let at = timestamp::to_the_second(loss.at_ms);
        format!(
            "{} at {at}: {}\n",
            coloured("Data loss", Colour::Red),
            loss.text
        )
    });
    text.push_str(&first_of(lines, "losses: domain-ctl status -o json"));
    text.push_str("Domains:\n");
    for domain in &status.domains {
        let sync = domain.sync_status.map_or(String::new(), |sync| {
            format!(", {}", coloured(sync.as_str(), colour(sync)))
        });
        let line = format!(
            "  {} ({}): {:?} for {}{sync}; nodes {}",
            domain.name,
            domains::role(domain.role),
            domain.state,
            timestamp::age(status.observed.at_ms, domain.since_ms),
            by_machine(status, &domain.nodes)
        );
        text.push_str(&explained(line, &domain.reason, &domain.next));
    }
    if let Some(policy) = &status.failover {
        text.push_str(&format!(
            "Failover: {}\n",
            super::settings::failover(policy)
        ));
    }
    let kvdb = &status.kvdb;
    let margin = match kvdb.quorum_margin {
        None => coloured("NO QUORUM: nothing can be committed", Colour::Red),
        Some(0) => coloured("losing one more voter stops all changes", Colour::Yellow),
        Some(1) => "can lose 1 more voter".to_owned(),
        Some(count) => format!("can lose {count} more voters"),
    };
    text.push_str(&format!(
        "kvdb: leader {}; voters {} (answering: {}); {margin}; tolerates loss of: {}\n",
        kvdb.leader.as_deref().unwrap_or("unknown"),
        kvdb.voters.join(", "),
        if kvdb.voters_answering.is_empty() {
            "none".to_owned()
        } else {
            kvdb.voters_answering.join(", ")
        },
        if kvdb.tolerates_loss_of.is_empty() {
            coloured("nothing", Colour::Yellow)
        } else {
            kvdb.tolerates_loss_of.join(" or ")
        },
    ));
    if !kvdb.next.is_empty() {
        text.push_str(&format!("  {}\n", kvdb.next));
    }
    if kvdb.generation.as_str() > "0" {
        text.push_str(&format!("Generation: {}\n", kvdb.generation));
    }
    if !kvdb.strangers.is_empty() {
        text.push_str(&recovery::strangers(kvdb));
    }
    // Those that are not as they should be come first.
    let mut shown: Vec<&Link> = status.links.iter().collect();
    shown.sort_by_key(|link| link.state == LinkState::Good);
    let lines = shown.iter();
    let lines = lines.map(|link| links::line(link, status.observed.at_ms));
    text.push_str(&first_of(lines, "links: domain-ctl get links"));
    text.extend(status.capacity.iter().filter_map(capacity::line));
    let lines = status.maintenance.iter().map(maintenance::line);
    text.push_str(&first_of(
        lines,
        "nodes in maintenance: domain-ctl status -o json",
    ));
    // The API counts a far copy as idle.
    let mut by_state = status.volumes_by_state.clone();
    let received =
        (status.protections.iter()).filter(|it| it.role == isthmus_api::ProtectionRole::Receiver);
    let copies = received.map(|it| it.volumes.len() as u32).sum::<u32>();
    if let Some(idle) = by_state.get_mut("Idle") {
        let standby = copies.min(*idle);
        *idle -= standby;
        by_state.insert("Standby".to_owned(), standby);
    }
    let states = by_state.iter().filter(|(_, count)| **count > 0);
    let states = Vec::from_iter(states.map(|(state, count)| format!("{count} {state}")));
    text.push_str(&format!(
        "Volumes: {}{}, in sync everywhere: {}\n",
        status.volumes,
        match states.as_slice() {
            [] => String::new(),
            states => format!(" ({})", states.join(", ")),
        },
        status.volumes_in_sync
    ));
    let lines = status.volume_problems_shared.iter().map(problem);
    let more = "kinds of problems: domain-ctl get volumes";
    text.push_str(&first_of(lines, more));
    if status.volume_problems_shared.is_empty() {
        // An older node says them one by one only.
        let lines = status.volume_problems.iter();
        let lines = lines.map(|problem| format!("  {problem}\n"));
        text.push_str(&first_of(lines, "problems: domain-ctl get volumes"));
    }
    let lines = status.bad_blocks.iter().map(|blocks| {
        let (found, repaired, still_bad) = (blocks.found, blocks.repaired, blocks.still_bad);
        let counts = volumes::bad_blocks(found, repaired, still_bad, &blocks.ranges);
        format!(
            "  {} at {}: bad blocks: {counts}\n",
            blocks.volume, blocks.node
        )
    });
    let more = "replicas with bad blocks: domain-ctl describe volume NAME";
    text.push_str(&first_of(lines, more));
    let lines = status.resyncs.iter().map(resync);
    text.push_str(&first_of(lines, "resyncs: domain-ctl get volumes"));
    text.push_str(&backups(status));
    text.push_str(&versions(status));
    if !status.nodes_silent.is_empty() {
        text.push_str(&format!(
            "Nodes that do not answer: {}\n",
            coloured(&by_machine(status, &status.nodes_silent), Colour::Red)
        ));
    }
    text
}

/// Lists nodes. A machine stands for its nodes if all of them are in the list.
fn by_machine(status: &Status, nodes: &[String]) -> String {
    let names = nodes.iter().filter_map(|node| {
        match status.machines.iter().find(|(_, all)| all.contains(node)) {
            Some((machine, all)) if all.iter().all(|it| nodes.contains(it)) => {
                (all[0] == *node).then(|| format!("{machine} (machine with {} nodes)", all.len()))
            }
            Some(_) | None => Some(node.clone()),
        }
    });
    Vec::from_iter(names).join(", ")
}

/// A cluster that was built with one site relies on its protections instead.
fn site_losses(status: &Status) -> String {
    let sites = (status.domains.iter()).filter(|it| it.role == DomainRole::Data);
    match Vec::from_iter(sites).as_slice() {
        [site] if !status.protections.is_empty() => format!(
            "This cluster has one site: if {} fails, only the data at its peers remains\n",
            site.name
        ),
        [site] => format!(
            "This cluster has one site: if {} fails, only its backups remain\n",
            site.name
        ),
        _ => (status.site_loss.iter())
            .map(|site| site_loss(site, status.observed.at_ms))
            .collect(),
    }
}

/// The RPO of each protection. Those with problems come first.
fn protections(status: &Status) -> String {
    let mut shown = Vec::from_iter(&status.protections);
    shown.sort_by_key(|it| it.problems.is_empty());
    let lines = shown.into_iter().map(protection);
    first_of(lines, "protections: domain-ctl get protections")
}

fn protection(it: &Protection) -> String {
    let peer = it.peer.as_deref().unwrap_or("a removed peer");
    let role = match it.role {
        ProtectionRole::Source => "sending to",
        ProtectionRole::Relocating => "relocating to",
        ProtectionRole::HandedOver => "handed over to",
        ProtectionRole::Receiver => "receiving from",
        ProtectionRole::FailingOver => "failing over from",
        ProtectionRole::Superseded => "superseded by",
    };
    let rpo = (it.rpo_ms).map_or_else(|| "unknown".to_owned(), |ms| timestamp::age(ms, 0));
    let colour = match it.problems.first() {
        Some(worst) if worst.critical => Colour::Red,
        None if it.rpo_ms.is_some() => Colour::Green,
        Some(_) | None => Colour::Yellow,
    };
    let rpo = coloured(&format!("RPO {rpo}"), colour);
    let mut line = format!("Protection {}, {role} {peer}: {rpo}", it.name);
    if let Some(seconds) = it.plan.rpo_target_seconds {
        let target = timestamp::age(seconds.saturating_mul(1000), 0);
        line.push_str(&format!(" (target {target})"));
    }
    if let Some(bytes) = it.transfer.as_ref().and_then(|it| it.behind_bytes) {
        line.push_str(&format!(", {} behind", size::format(bytes)));
    }
    line + "\n"
}

/// The ages of the volumes' newest backups, the oldest first.
fn backups(status: &Status) -> String {
    if status.backups.is_empty() {
        return String::new();
    }
    let ages = status.backups.iter().take(LINES_MAX);
    let ages = ages.map(|it| {
        format!(
            "{} {} ago{}",
            it.volume,
            timestamp::age(status.observed.at_ms, it.time_ms),
            if it.in_doubt { " (in doubt)" } else { "" }
        )
    });
    let more = if status.backups.len() > LINES_MAX {
        ", the others later"
    } else {
        ""
    };
    format!(
        "Backed up: {} of {} volumes; {}{more}\n",
        status.volumes_backed_up,
        status.volumes,
        Vec::from_iter(ages).join(", ")
    )
}

/// Which versions run, while that is not the same everywhere or not all that is new may be used.
fn versions(status: &Status) -> String {
    let rises = status.level < status.level_newest;
    if status.versions.is_empty() || (status.versions.len() < 2 && !rises) {
        return String::new();
    }
    let versions = status.versions.iter();
    let versions = versions.map(|(version, nodes)| format!("{version} on {}", nodes.join(", ")));
    let versions: Vec<String> = versions.collect();
    format!(
        "Versions: {}; the cluster is at level {} of {}: domain-ctl upgrade status\n",
        versions.join("; "),
        status.level,
        status.level_newest.max(status.level)
    )
}

/// As many lines of a list as leave room for the rest of the screen, and how many are left out. JSON has them all.
fn first_of(lines: impl ExactSizeIterator<Item = String>, more: &str) -> String {
    let others = lines.len().saturating_sub(LINES_MAX);
    let mut text: String = lines.take(LINES_MAX).collect();
    if others > 0 {
        text.push_str(&format!("  and {others} more {more}\n"));
    }
    text
}

/// What is wrong with a volume, or with several for the same reason.
fn problem(problem: &VolumeProblem) -> String {
    let names = problem.names.join(", ");
    let others = (problem.volumes as usize).saturating_sub(problem.names.len());
    let who = match (problem.volumes, others) {
        (1, _) => names,
        (count, 0) => format!("{count} volumes: {names}"),
        (count, others) => format!("{count} volumes: {names} and {others} more"),
    };
    let line = format!("  {who} ({:?}): {}", problem.service, problem.reason);
    explained(line, &problem.next, "")
}

fn resync(resync: &Resync) -> String {
    let progress = volumes::progress(
        resync.done_bytes,
        resync.total_bytes,
        resync.bytes_per_second,
        resync.seconds_left,
    );
    let bar = bar(resync.done_bytes, resync.total_bytes);
    format!("  {} at {}: {bar} {progress}\n", resync.volume, resync.node)
}

/// How much of it is done, in letters.
fn bar(done: u64, total: u64) -> String {
    let filled = done.min(total).saturating_mul(BAR_LETTERS) / total.max(1);
    let letter = |place| if place < filled { '█' } else { '░' };
    (0..BAR_LETTERS).map(letter).collect()
}

fn site_loss(site: &SiteLoss, now_ms: u64) -> String {
    let answer = if site.zero_data_loss {
        coloured("YES", Colour::Green)
    } else {
        coloured("NO", Colour::Red)
    };
    let mut line = format!("Zero data loss if {} fails now: {answer}", site.domain);
    if site.volumes_at_risk > 0 {
        let plural = if site.volumes_at_risk == 1 { "" } else { "s" };
        line.push_str(&format!(
            ": {} volume{plural} unprotected",
            site.volumes_at_risk
        ));
        if let Some(since_ms) = site.at_risk_since_ms {
            line.push_str(&format!(" since {}", timestamp::lately(now_ms, since_ms)));
        }
        if let Some(bytes) = site.at_risk_bytes {
            line.push_str(&format!(", {} at risk", size::format(bytes)));
        }
    }
    if site.zero_data_loss && !site.kvdb_goes_on {
        line.push_str(&coloured(
            ", but no other site could take over",
            Colour::Yellow,
        ));
    }
    if !site.reasons.is_empty() {
        line.push_str(&format!(" ({})", site.reasons.join("; ")));
    }
    line + "\n"
}

fn explained(mut line: String, reason: &str, next: &str) -> String {
    for words in [reason, next] {
        if !words.is_empty() {
            line.push_str(&format!("; {words}"));
        }
    }
    line + "\n"
}

fn colour(sync: SyncStatus) -> Colour {
    match sync {
        SyncStatus::InSync => Colour::Green,
        SyncStatus::SyncInProgress => Colour::Yellow,
        SyncStatus::NotInSync | SyncStatus::SyncStatusUnknown => Colour::Red,
    }
}
