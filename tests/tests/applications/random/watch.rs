//! Polls both API servers for a moment at which both want pods of the application.

use crate::applications::sites::Sites;
use serde_json::Value;
use std::sync::mpsc::{self, RecvTimeoutError, TryRecvError};
use std::thread;
use std::time::Duration;
use test_kubernetes::Client;

const POLL_EVERY: Duration = Duration::from_millis(50);

pub struct Watch {
    violations: mpsc::Receiver<String>,
    _stop: mpsc::Sender<()>,
}

impl Watch {
    pub fn start(sites: &Sites) -> Watch {
        let [source, destination] =
            [&sites.source, &sites.destination].map(|it| (*it.cluster).clone());
        let ((stop, stopped), (report, violations)) = (mpsc::channel(), mpsc::channel());
        thread::spawn(move || {
            while stopped.recv_timeout(POLL_EVERY) == Err(RecvTimeoutError::Timeout) {
                // A workload with the same generation before and after ran while the destination was read.
                let (before, there) = (running(&source), running(&destination));
                let after = running(&source);
                if !there.is_empty() && before.iter().any(|it| after.contains(it)) {
                    drop(report.send(format!("both copies run: {before:?} and {there:?}")));
                }
            }
        });
        Watch {
            violations,
            _stop: stop,
        }
    }

    #[track_caller]
    pub fn check(&self) {
        assert_eq!(self.violations.try_recv(), Err(TryRecvError::Empty));
    }
}

/// The name and generation of each Deployment that wants pods.
fn running(cluster: &Client) -> Vec<[Value; 2]> {
    let all = cluster.list("Deployment", "blue").unwrap();
    let running = all.iter().filter(|it| it["spec"]["replicas"] != 0);
    running
        .map(|it| ["name", "generation"].map(|field| it["metadata"][field].clone()))
        .collect()
}
