//! The one loop that runs all controllers while this node leads kvdb. They decide ([`isthmus_control`]); here the cluster is asked for them,
//! and [`proposer`] brings their commands to kvdb.
//!
//! The loop waits for no peer and no commit. Each such wait is a task, one at a time for each controller, so a slow one delays no other.

mod proposer;

use crate::job_progress::JobProgress;
use crate::updates_waiting::UpdatesWaiting;
use isthmus_advice::observation::reports;
use isthmus_catalog::Catalog;
use isthmus_catalog::members::Step;
use isthmus_control::agenda::PAUSE_MAX;
use isthmus_control::{Agenda, Detail, Reports, Settings, Topic, Turn, View};
use isthmus_kvdb::{Kvdb, to_beat};
use isthmus_transport::FEW_PEERS;
use isthmusd_admin::access::{ClusterAccess, SHOWN_WITHIN};
use isthmusd_data_path::clock;
use isthmusd_data_path::clock::now_ms;
use isthmusd_data_path::pages::Span;
use proposer::Proposer;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// How far a turn has come.
enum Progress {
    Seen(Turn, Arc<Catalog>, Reports),
    Unconfirmed(Turn),
    Proposed(Turn),
    Stepped(Turn),
}

/// Runs until it is dropped. `client` is a random number of this process, used for nothing else.
pub async fn run(
    cluster: Arc<dyn ClusterAccess>,
    kvdb: Kvdb,
    settings: Settings,
    client: u64,
    waiting: UpdatesWaiting,
    job_progress: JobProgress,
) {
    let proposer = Arc::new(Proposer::new(Arc::clone(&cluster), client));
    let mut tasks = JoinSet::new();
    let mut leading: Option<Agenda> = None;
    let mut pause = PAUSE_MAX;
    let mut news = kvdb.watch();
    // A step may outlast the agenda that it came from.
    let mut is_stepping = false;
    loop {
        let progress = tokio::select! {
            // No task is cancelled, and a panic ends the process.
            Some(joined) = tasks.join_next() => joined.ok(),
            Ok(()) = news.changed() => {
                leading.iter_mut().for_each(Agenda::note_news);
                None
            }
            () = sleep(pause) => None,
        };
        is_stepping &= !matches!(progress, Some(Progress::Stepped(_)));
        let metrics = kvdb.metrics();
        if metrics.leader != Some(cluster.this_node()) {
            (leading, pause) = (None, to_beat(PAUSE_MAX));
            waiting.set(&BTreeMap::new());
            job_progress.lock().clear();
            continue;
        }
        let agenda = leading.get_or_insert_with(|| Agenda::new(settings));
        match progress {
            Some(Progress::Seen(turn, catalog, reports)) => {
                let view = View {
                    catalog: &catalog,
                    voters: &metrics.voters,
                    roster: None,
                    reports: &reports,
                    now: clock::now(),
                    now_ms: now_ms(),
                };
                let findings = agenda.look(turn, &view);
                for note in findings.notes {
                    tracing::warn!("{note}");
                }
                let proposer = Arc::clone(&proposer);
                tasks.spawn(async move {
                    for (command, why) in findings.commands {
                        proposer.propose(&catalog, &why, command).await;
                    }
                    Progress::Proposed(turn)
                });
            }
            Some(Progress::Unconfirmed(turn)) => {
                agenda.doubt(turn.topic);
                agenda.end(turn);
            }
            Some(Progress::Proposed(turn) | Progress::Stepped(turn)) => agenda.end(turn),
            None => {}
        }
        for turn in agenda.begin(&cluster.local(), clock::now()) {
            if turn.detail > Detail::Roster {
                tasks.spawn(see(Arc::clone(&cluster), turn));
            } else if !(is_stepping && turn.topic == Topic::Members)
                && let Some(step) = next_step(agenda, turn, &kvdb)
            {
                is_stepping = true;
                let kvdb = kvdb.clone();
                tasks.spawn(async move {
                    kvdb.take_step(step).await;
                    Progress::Stepped(turn)
                });
            } else {
                agenda.end(turn);
            }
        }
        waiting.set(agenda.waits(Topic::Domains));
        job_progress.lock().clone_from(agenda.job_progress());
        pause = agenda.pause(clock::now());
    }
}

/// A look that needs only what this node's kvdb knows.
fn next_step(agenda: &mut Agenda, turn: Turn, kvdb: &Kvdb) -> Option<Step> {
    let (catalog, roster) = (kvdb.catalog(), kvdb.roster()?);
    let view = View::of_roster(&catalog, &roster, clock::now());
    agenda.look(turn, &view).step
}

async fn see(cluster: Arc<dyn ClusterAccess>, turn: Turn) -> Progress {
    let span = match turn.detail {
        Detail::Roster | Detail::Catalog => None,
        Detail::Nodes => Some(Span::NONE),
        Detail::Replicas => Some(Span::ALL),
    };
    // In a small cluster the links cost little, and `status` shows them as a silent node's last report.
    let has_links = cluster.local().nodes.len() <= FEW_PEERS;
    let observed = async {
        match span {
            None => BTreeMap::new(),
            Some(span) => cluster.observe_some(Span { has_links, ..span }).await,
        }
    };
    let (catalog, observations) = tokio::join!(cluster.confirmed(SHOWN_WITHIN), observed);
    let Ok(catalog) = catalog else {
        return Progress::Unconfirmed(turn);
    };
    let reports = reports(&catalog, &observations);
    Progress::Seen(turn, catalog, reports)
}
