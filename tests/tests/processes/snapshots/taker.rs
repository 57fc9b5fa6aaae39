//! Takes one group snapshot after the other, whatever happens to the cluster, and notes where in the ledger each may be.

use super::ledger::Ledger;
use crate::processes::rounds::SOON;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use tests::cluster::Cluster;
use tests::length::short_or_long;
use tests::patience::{wait_until, within};
use tests::{Node, binaries, tool};

const PERIOD: Duration = Duration::from_secs(1);

/// By name: the requests that were answered before a snapshot was asked for, up to those begun when it was ready.
pub type Points = BTreeMap<String, RangeInclusive<usize>>;

/// It stops when dropped.
pub struct Taker {
    points: Arc<Mutex<Points>>,
    stops: Arc<AtomicBool>,
    /// It pauses at so many: on a slow machine it would take more than can be checked.
    points_max: Arc<AtomicUsize>,
    thread: Option<JoinHandle<()>>,
}

impl Taker {
    pub fn start(cluster: &Cluster, ledger: Arc<Ledger>, volumes: &[&str]) -> Taker {
        let api = Node::ALL.map(|node| format!("http://{}", cluster.addresses(node).api()));
        let flags = ["--api", &api.join(","), "--volume", &volumes.join(",")].map(str::to_owned);
        let (points, stops) = (
            Arc::<Mutex<Points>>::default(),
            Arc::<AtomicBool>::default(),
        );
        let (taken, stop) = (Arc::clone(&points), Arc::clone(&stops));
        let points_max = Arc::new(AtomicUsize::new(1));
        let most = Arc::clone(&points_max);
        let thread = thread::spawn(move || {
            for number in 0.. {
                let (name, answered) = (format!("s{number:04}"), ledger.answered());
                let mut command = tool::command(None, SOON * 2, binaries::domain_ctl());
                let said = command.args(["create", "snapshot", &name]).args(&flags);
                let said = said.output().unwrap();
                match said.status.success() {
                    true => {
                        _ = taken
                            .lock()
                            .unwrap()
                            .insert(name, answered..=ledger.begun())
                    }
                    false => eprintln!("{name}: {}", String::from_utf8_lossy(&said.stderr)),
                }
                loop {
                    if within(PERIOD, || stop.load(SeqCst).then_some(())).is_some() {
                        return;
                    }
                    if taken.lock().unwrap().len() < most.load(SeqCst) {
                        break;
                    }
                }
            }
        });
        Taker {
            points,
            stops,
            points_max,
            thread: Some(thread),
        }
    }

    pub fn points(&self) -> Points {
        self.points.lock().unwrap().clone()
    }

    /// Waits for one more.
    #[track_caller]
    pub fn goes_on(&self) {
        let before = self.points().len();
        self.points_max.store(before + short_or_long(3, 20), SeqCst);
        wait_until("a snapshot is taken", SOON * 2, || {
            (self.points().len() > before).then_some(())
        });
    }

    /// Deletes the one with this many before it.
    #[track_caller]
    pub fn delete(&self, cluster: &Cluster, index: usize) {
        let name = self.points().into_keys().nth(index).unwrap();
        cluster.done(&["delete", "snapshot", &name]);
        self.points.lock().unwrap().remove(&name);
    }

    pub fn stop(mut self) -> Points {
        self.stops.store(true, SeqCst);
        self.thread.take().unwrap().join().unwrap();
        self.points()
    }
}

impl Drop for Taker {
    fn drop(&mut self) {
        self.stops.store(true, SeqCst);
    }
}
