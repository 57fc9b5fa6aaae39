//! Every series that a node has: what the page is written by, what `docs/reference/metrics.md` is made from, and what alerts and dashboards may name.

use isthmus_host::Event;
use isthmusd_data_path::counters;
use std::fmt::Write as _;

/// What kind of series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Rises from the node's start.
    Counter,
    /// The same, with fractions.
    FractionalCounter,
    /// Goes up and down.
    Gauge,
    /// Buckets, a sum and a count, from the node's start.
    Histogram,
}

impl Kind {
    /// Prometheus's word for it.
    pub fn as_str(self) -> &'static str {
        match self {
            Kind::Counter | Kind::FractionalCounter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram => "histogram",
        }
    }
}

/// A series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Series {
    /// Its name, base unit last.
    pub name: &'static str,
    /// What kind.
    pub kind: Kind,
    /// Its labels, in the order in which their values are given.
    pub labels: &'static [&'static str],
    /// What it says.
    pub meaning: &'static str,
}

macro_rules! series {
    ($($constant:ident = $kind:ident $name:tt $labels:expr, $meaning:literal;)*) => {
        $(
            #[doc = $meaning]
            pub const $constant: Series = Series { name: $name, kind: Kind::$kind, labels: &$labels, meaning: $meaning };
        )*
        /// All of them.
        pub const ALL: &[Series] = &[$($constant),*];
    };
}

const NODE: [&str; 1] = ["node"];
const VOLUME: [&str; 2] = ["volume", "node"];
const REPLICA: [&str; 3] = ["volume", "node", "replica"];
const LINK: [&str; 2] = ["node", "peer"];
const CERTIFICATE: [&str; 4] = ["node", "kind", "name", "id"];

series! {
    NODE_INFO = Gauge "isthmus_node_info" ["node", "domain", "version"], "Always 1.";
    NODE_UPTIME = Gauge "isthmus_node_uptime_seconds" NODE, "Node uptime.";
    STORE_TOTAL = Gauge "isthmus_store_size_bytes" NODE, "Size of the data directory's file system.";
    STORE_FREE = Gauge "isthmus_store_free_bytes" NODE, "Space available to the node on that file system.";
    VOLUMES = Gauge "isthmus_volumes" ["node", "role"], "Replicas on this node, by state.";
    VOLUMES_TOGETHER = Gauge "isthmus_volumes_counted_together" NODE, "Volumes aggregated under volume=\"(others)\".";

    READS = Counter "isthmus_volume_reads_total" VOLUME, "Client reads completed.";
    WRITES = Counter "isthmus_volume_writes_total" VOLUME, "Client writes completed.";
    TRIMS = Counter "isthmus_volume_trims_total" VOLUME, "Trim and write-zeroes requests completed.";
    FLUSHES = Counter "isthmus_volume_flushes_total" VOLUME, "Flushes completed.";
    FAILED = Counter "isthmus_volume_failed_requests_total" VOLUME, "Failed client requests.";
    READ_BYTES = Counter "isthmus_volume_read_bytes_total" VOLUME, "Bytes read by clients.";
    WRITTEN_BYTES = Counter "isthmus_volume_written_bytes_total" VOLUME, "Bytes written by clients.";
    TRIMMED_BYTES = Counter "isthmus_volume_trimmed_bytes_total" VOLUME, "Bytes trimmed or zeroed.";
    READ_SECONDS = Histogram "isthmus_volume_read_seconds" VOLUME, "Read latency, from arrival at the host to the reply.";
    WRITE_SECONDS = Histogram "isthmus_volume_write_seconds" VOLUME, "Write latency, from arrival at the host to the reply. The local journal and the peer work in parallel.";
    FLUSH_SECONDS = Histogram "isthmus_volume_flush_seconds" VOLUME, "Flush latency, from arrival at the host to the reply.";
    JOURNAL_SECONDS = Histogram "isthmus_volume_journal_seconds" VOLUME, "Time for this node's journal to make a record durable, as primary or secondary. With durability flush, this happens only on request.";
    WIRE_SECONDS = Histogram "isthmus_volume_wire_seconds" VOLUME, "Primary only: a write's round trip to a secondary, excluding time in the secondary's journal. One sample per acknowledgement that reports progress.";
    PEER_JOURNAL_SECONDS = Histogram "isthmus_volume_peer_journal_seconds" VOLUME, "Primary only: time in the secondary's journal, as reported by the secondary. One sample per acknowledgement that reports progress.";
    IN_FLIGHT = Gauge "isthmus_volume_requests_in_flight" VOLUME, "Client requests in flight.";
    OLDEST = Gauge "isthmus_volume_oldest_request_seconds" VOLUME, "Age of the oldest client request in flight.";
    CLIENTS = Gauge "isthmus_volume_clients" VOLUME, "Clients attached here.";
    USED = Gauge "isthmus_volume_used_bytes" VOLUME, "Size of this replica's allocated 1 MiB extents. Sparse ones take less disk space.";
    SNAPSHOTS = Gauge "isthmus_volume_snapshots" VOLUME, "Snapshots on this replica, including deleted ones that clones need.";
    SNAPSHOT_BYTES = Gauge "isthmus_volume_snapshot_bytes" VOLUME, "Data used only by snapshots. Measured in the background.";
    RECLAIM_LEFT = Gauge "isthmus_volume_reclaim_left_bytes" VOLUME, "Deleted snapshots' data still to be freed or merged.";
    RESTORE_LEFT = Gauge "isthmus_volume_restore_left_bytes" VOLUME, "Primary only: data left to restore; 0 if idle.";
    FROZEN_TOTAL = FractionalCounter "isthmus_volume_frozen_seconds_total" VOLUME, "Total time I/O was frozen here. Sampled ten times a second.";
    FROZEN = Gauge "isthmus_volume_frozen_seconds" VOLUME, "Current I/O freeze's duration, or 0.";
    UNPROTECTED = Gauge "isthmus_volume_unprotected_seconds" VOLUME, "How long one of the volume's domains has lacked an in-sync replica, according to this node; otherwise 0.";
    UNPROTECTED_INTERVALS = Counter "isthmus_volume_unprotected_intervals_total" VOLUME, "Intervals at one site that have ended, however short. Counted from level 4.";
    UNPROTECTED_TOTAL = FractionalCounter "isthmus_volume_unprotected_intervals_seconds_total" VOLUME, "Total length of those intervals.";
    LAST_LOSS = Gauge "isthmus_volume_last_loss_timestamp_seconds" VOLUME, "Unix time of the last possible loss of acknowledged writes; 0 if never.";
    AT_RISK = Gauge "isthmus_volume_at_risk_bytes" VOLUME, "Primary only: acknowledged data that no other site holds, in 64 KiB units.";
    DIRTY = Gauge "isthmus_volume_dirty_bytes" REPLICA, "Primary only: data that an out-of-sync replica may lack.";
    RESYNC_LEFT = Gauge "isthmus_volume_resync_left_bytes" REPLICA, "Primary only: data left to compare or copy.";
    RESYNC_RATE = Gauge "isthmus_volume_resync_bytes_per_second" REPLICA, "Primary only: resync speed.";
    RESYNC_SECONDS_LEFT = Gauge "isthmus_volume_resync_seconds_left" REPLICA, "Primary only: estimated resync time left. Absent while unknown.";
    RESYNC_MOVED = Counter "isthmus_volume_resync_moved_bytes_total" VOLUME, "Resync data sent or received by this replica.";
    EPOCH_CHANGES = Counter "isthmus_volume_epoch_changes_total" ["volume", "node", "reason"], "Changes of primary or in-sync set (epochs) seen here.";
    CHECKSUM_ERRORS = Counter "isthmus_volume_checksum_errors_total" VOLUME, "Bad blocks found here.";
    REPAIRED = Counter "isthmus_volume_repaired_blocks_total" VOLUME, "Bad blocks repaired from another replica.";
    BAD_BLOCKS = Gauge "isthmus_volume_bad_blocks" VOLUME, "Bad blocks not yet repaired or overwritten.";
    COMPARED = Counter "isthmus_volume_compared_bytes_total" VOLUME, "Data compared with other in-sync replicas.";
    DIFFERENCES = Counter "isthmus_volume_differing_blocks_total" VOLUME, "Blocks that unexpectedly differed from another in-sync replica.";
    DIFFERING = Gauge "isthmus_volume_differing_bytes" VOLUME, "Data that now differs from another replica, in 64 KiB units.";
    OVERWRITTEN = Gauge "isthmus_volume_overwritten_writes" VOLUME, "Writes that only this replica had, overwritten when it last rejoined; 0 if none since the node started.";
    FAULT = Gauge "isthmus_volume_fault" VOLUME, "1 while this replica is stopped, or its disk is unusable.";
    SHORT_OF_SPACE = Gauge "isthmus_volume_short_of_space" VOLUME, "1 while writes that need space are refused here.";

    LINK_UP = Gauge "isthmus_link_up" LINK, "1 while the other node answers probes.";
    LINK_FAULT = Gauge "isthmus_link_path_fault" LINK, "1 while the other node runs, but the network drops large packets, TCP, UDP or one direction.";
    LINK_EXCEEDED = Gauge "isthmus_link_latency_exceeded" LINK, "1 while the median round trip is over max_rtt.";
    LINK_KEPT_OUT = Gauge "isthmus_link_replicas_kept_out" LINK, "1 while `[link] action = degrade` keeps replicas behind the link out of sync.";
    LINK_HOLD_DOWN = Gauge "isthmus_link_hold_down_seconds_left" LINK, "Time until excluded replicas rejoin; 0 if there are none. Absent while the link is unhealthy.";
    LINK_RTT = Gauge "isthmus_link_rtt_seconds" ["node", "peer", "quantile"], "Median and 99th percentile of probe round trips over 60 s.";
    LINK_TRANSPORT_RTT = Gauge "isthmus_link_transport_rtt_seconds" LINK, "Round-trip time estimated by the control connection.";
    LINK_PROBES = Counter "isthmus_link_probes_total" LINK, "Probes sent: one a second, or fewer on healthy links in large clusters.";
    LINK_PROBES_LOST = Counter "isthmus_link_probes_lost_total" LINK, "Probes not answered within a second.";
    LINK_LOST_PACKETS = Counter "isthmus_link_lost_packets_total" LINK, "QUIC packets retransmitted in the current session.";
    LINK_RETRANSMITS = Counter "isthmus_link_retransmits_total" LINK, "TCP segments retransmitted in the current session.";
    LINK_SENT = Counter "isthmus_link_sent_bytes_total" LINK, "Frame bytes accepted for sending.";
    LINK_RECEIVED = Counter "isthmus_link_received_bytes_total" LINK, "Frame bytes received.";
    LINK_QUEUED = Gauge "isthmus_link_queued_bytes" LINK, "Bytes waiting to be sent.";
    LINK_SESSIONS = Counter "isthmus_link_sessions_total" LINK, "Sessions established.";

    KVDB_COMMIT_SECONDS = Histogram (counters::KVDB_COMMIT_SECONDS) NODE, "Commit latency of this node's commands.";
    KVDB_COMMITS_FAILED = Counter (counters::KVDB_COMMITS_FAILED) NODE, "This node's commands that timed out waiting for a majority.";
    KVDB_TERM = Gauge "isthmus_kvdb_term" NODE, "Current Raft term.";
    KVDB_ELECTIONS = Counter "isthmus_kvdb_elections_total" NODE, "Term increases seen here. Sampled once a second.";
    KVDB_HAS_LEADER = Gauge "isthmus_kvdb_has_leader" NODE, "1 while this node knows a leader.";
    KVDB_LEADS = Gauge "isthmus_kvdb_is_leader" NODE, "1 while this node considers itself the leader.";
    KVDB_STOPPED = Gauge "isthmus_kvdb_stopped" NODE, "1 while this node's kvdb is stopped, neither voting nor receiving updates.";
    KVDB_VOTERS = Gauge "isthmus_kvdb_voters" NODE, "Known voters.";
    KVDB_REVISION = Gauge "isthmus_kvdb_revision" NODE, "Applied catalog revision.";

    CERTIFICATE_LEFT = Gauge "isthmus_certificate_seconds_left" CERTIFICATE, "Time until a certificate expires: this node's, its authorities', and the 8 client certificates expiring first.";
    CERTIFICATE_EXPIRING = Gauge "isthmus_certificate_expiring" CERTIFICATE, "1 during that certificate's expiry warning, normally its last 30 days.";
    TOKEN_LEFT = Gauge "isthmus_token_seconds_left" ["node", "name", "id"], "Time until a token expires, for at most 8: those with warnings, then those expiring first.";
    TOKEN_EXPIRING = Gauge "isthmus_token_expiring" ["node", "name", "id"], "1 in that token's last 30 days, unless its holder has a replacement.";
    CERTIFICATE_FILES_BAD = Gauge "isthmus_certificate_files_bad" NODE, "1 while this node refuses its certificate files, or can't store renewed ones.";
    CERTIFICATE_RENEWALS = Counter "isthmus_certificate_renewals_total" NODE, "Automatic certificate renewals.";

    SCHEDULE_FAILING = Gauge "isthmus_schedule_failing" ["node", "schedule"], "1 if the schedule's last run failed, unless suspended.";
    SCHEDULE_RUNS = Counter "isthmus_schedule_runs_total" ["node", "schedule", "result"], "Runs since the schedule's creation: succeeded, failed or missed. Cluster-wide.";

    BACKUP_AGE = Gauge "isthmus_backup_age_seconds" ["node", "volume", "repository"], "Age of the volume's newest backup there; since 1970 if one is due and there is none. Limited to the `metrics.volumes` oldest. Cluster-wide.";
    BACKUPS_FAILED = Gauge "isthmus_backup_failed_volumes" ["node", "repository"], "Volumes whose last manual backup failed.";
    REPOSITORY_UNCHECKED = Gauge "isthmus_repository_unchecked_seconds" ["node", "repository"], "Time since the repository was last checked, or else added.";
    REPOSITORY_DAMAGED = Gauge "isthmus_repository_damaged" ["node", "repository"], "1 if the last check found damage.";

    PROTECTION_INFO = Gauge "isthmus_protection_info" ["node", "protection", "peer", "role"], "Always 1. Roles: source, relocating, handed-over, receiver, failing-over or superseded.";
    PROTECTION_RPO = Gauge "isthmus_protection_rpo_seconds" ["node", "protection"], "Age of the receiver's newest usable point. Absent if none is known. Cluster-wide.";
    PROTECTION_RPO_TARGET = Gauge "isthmus_protection_rpo_target_seconds" ["node", "protection"], "RPO above which the cluster warns.";
    PROTECTION_PROBLEMS = Gauge "isthmus_protection_problems" ["node", "protection", "severity"], "Problems by severity: warning, or critical if volumes are out of service or both clusters serve them.";
    PROTECTION_BEHIND = Gauge "isthmus_protection_behind_bytes" ["node", "protection"], "Data left to transfer; 0 if idle. Absent if unknown: at the receiver, only kvdb's leader knows.";
    PROTECTION_TRANSFERRED = Counter "isthmus_protection_transferred_bytes_total" ["node", "protection", "direction"], "Link traffic of finished transfers since the protection's creation: sent or received. Cluster-wide.";
    PEER_REACHABLE = Gauge "isthmus_peer_reachable" ["node", "peer"], "1 while the peer cluster answers. Cluster-wide.";

    STORE_PROVISIONED = Gauge "isthmus_store_provisioned_bytes" NODE, "Total size of the volumes with a replica here.";
    SITE_GROWTH = Gauge "isthmus_site_daily_growth_bytes" ["node", "domain"], "Mean daily growth of the data at the node's site, over the last week at most. Absent until an hour has been measured.";
    MAINTENANCE = Gauge "isthmus_maintenance" ["node", "peer"], "1 while node `peer` is in maintenance. Cluster-wide.";
    VOLUME_MAINTENANCE = Gauge "isthmus_volume_maintenance" VOLUME, "1 while the volume lacks a site only because of nodes in maintenance.";

    JOBS = Gauge "isthmus_jobs" ["node", "kind", "state"], "Current and recent jobs: running, blocked, cancelling, succeeded, cancelled or failed. Cluster-wide.";
    JOB_DONE = Gauge "isthmus_job_done_bytes" ["node", "id", "kind"], "A running job's completed bytes. From kvdb's leader only.";
    JOB_TOTAL = Gauge "isthmus_job_size_bytes" ["node", "id", "kind"], "A running job's total bytes. From kvdb's leader only.";

    EVENTS = Counter (counters::EVENTS) ["node", "kind"], "Events observed on other nodes and this node's replicas. The log has details.";
    LOG_LEFT_OUT = Counter "isthmus_log_lines_left_out_total" NODE, "Repeated log lines suppressed.";
}

/// The kind of event for a node that has ceased to answer.
pub const NODE_DOWN: &str = "node_down";
/// And for one that answers again.
pub const NODE_BACK: &str = "node_back";

/// Every `kind` of [`EVENTS`].
pub fn event_kinds() -> Vec<&'static str> {
    [&[NODE_DOWN, NODE_BACK], Event::KINDS].concat()
}

/// All series, as Markdown.
pub fn document() -> String {
    let mut text = "# Prometheus metrics\n\n\
        Generated by `isthmusd metrics`. A node serves `GET /metrics` on its admin API, and at `[metrics] listen` if that is\n\
        set. Each node reports on itself and its replicas; \"cluster-wide\" series are the same on all nodes. Counters and histograms reset at start.\n\
        `[metrics] volumes` (128) sets how many volumes have their own series, lowest ids first. The rest are aggregated\n\
        under `volume=\"(others)\"`: counters, histograms and sizes as sums, ages (frozen, unprotected, oldest request) as the maximum.\n\
        Counters do not fall when a volume is deleted or changes its label.\n\
        Volume histograms have power-of-two buckets from 8 µs to 34 s. Values refresh at most once a second.\n\n\
        | series | kind | labels | meaning |\n\
        | --- | --- | --- | --- |\n"
        .to_owned();
    for series in ALL {
        // Writing to a String can't fail.
        let _ = writeln!(
            text,
            "| `{}` | {} | {} | {} |",
            series.name,
            series.kind.as_str(),
            series.labels.join(", "),
            series.meaning
        );
    }
    let kinds = event_kinds().join("`, `");
    let _ = writeln!(text, "\nThe kinds of `{}`: `{kinds}`.", EVENTS.name);
    text + OPERATOR_SECTION
}

const OPERATOR_SECTION: &str = "
## The operator

`isthmus-operator` serves these gauges at `/metrics` on its `--health-listen`. The label `object` is `NAMESPACE/NAME`.
Alerts: `deploy/prometheus/operator-alerts.yml`.

* `isthmus_operator_backup_location_available`: 1 while a BackupLocation's backups can be listed.
* `isthmus_operator_backup_schedule_phase`: always 1, with an ApplicationBackupSchedule's phase as the label `phase`.
* `isthmus_operator_backup_schedule_age_seconds`: the age of its newest complete backup.
* `isthmus_operator_backup_schedule_suspended`: 1 while it is suspended.
* `isthmus_operator_migration_schedule_late`: 1 while a MigrationSchedule's complete run is overdue, unless its application has failed over.
* `isthmus_operator_standby_errors`: 1 while a standby is `EnabledWithErrors`.
* `isthmus_operator_standby_backup_age_seconds`: the age of a standby's backup, or its own age while it has none.
";
