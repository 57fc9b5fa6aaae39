//! Two paired sites on one storage cluster, or on one each, with the application of `sites/blue.yaml` running at the source.
//!
//! Operators and the pair have the rights that `deploy/kubernetes` gives them. While any test runs, the pods check that
//! * the destination starts nothing before the storage says that the source's domain is inactive;
//! * both sites use the volumes at once only while that is so, and the source then gets no write through;
//! * whoever opens a volume finds every write that was acknowledged at either site.
//!
//! Reading order: [`storage`], [`line`](mod@line), [`site`], [`kubelet`], [`writer`], [`ledger`].

mod kubelet;
mod ledger;
mod line;
mod site;
mod storage;
mod writer;

pub use ledger::Ledger;
pub use site::{SHELL, SYSTEM, Site};
pub use storage::{Judge, Storage, VOLUMES, options};

use isthmus_api::{DomainState, SyncStatus};
use line::Line;
use serde_json::Value;
use std::time::{Duration, SystemTime};
use tests::nbd::endpoint::Endpoint;
use tests::{Node, patience};

pub const SCHEDULE: &str = "blueschedule";
pub const PAIR: &str = "remotecluster";
/// For a destination whose source lives: a slow machine must not pass for a dead one.
pub const PATIENT: [&str; 2] = ["--source-timeout", "60"];
const SOON: Duration = Duration::from_secs(90);

pub struct Sites {
    pub source: Site,
    pub destination: Site,
    /// The pair's way to the destination.
    pub line: Line,
    pub ledger: Ledger,
    pub storage: Storage,
    /// The destination's, if it has its own.
    pub far: Option<Storage>,
}

impl Sites {
    /// Returns once the schedule has run, and the source has written to the volumes.
    pub fn start(storage: Storage) -> Sites {
        Sites::start_on(storage, None)
    }

    /// Two operators, without an application, pods or a pair.
    pub fn empty(storage: Storage, far: Option<Storage>) -> Sites {
        let source = Site::new(&storage, Node::A1);
        let destination = Site::new(far.as_ref().unwrap_or(&storage), Node::B1);
        let address = destination
            .cluster
            .url()
            .trim_start_matches("http://")
            .parse()
            .unwrap();
        let line = Line::to(Endpoint {
            namespace: None,
            address,
        });
        let mut sites = Sites {
            source,
            destination,
            line,
            ledger: Ledger::default(),
            storage,
            far,
        };
        sites.source.restart_operator(&PATIENT);
        sites.destination.restart_operator(&PATIENT);
        sites
    }

    pub fn start_on(storage: Storage, far: Option<Storage>) -> Sites {
        let mut sites = Sites::empty(storage, far);
        let judges = [sites.judge(), sites.judge()];
        for (site, judge) in [&mut sites.source, &mut sites.destination]
            .into_iter()
            .zip(judges)
        {
            site.start_kubelet(judge, &sites.ledger);
        }
        sites
            .source
            .cluster
            .apply(include_str!("sites/blue.yaml"))
            .unwrap();
        sites.pair();
        sites.source.until(
            "MigrationSchedule",
            SCHEDULE,
            "/status/items/Interval/0/status",
            "Successful",
        );
        sites.until_running_at(Node::A1);
        sites
    }

    pub fn judge(&self) -> Judge {
        match &self.far {
            Some(far) => Judge::Far(far.access(Node::B1)),
            None => Judge::Domains(self.storage.access(Node::B1)),
        }
    }

    /// Generates the pair at the destination and applies it at the source.
    pub fn pair(&self) {
        let mode = self.far.as_ref().map_or("", |_| "--mode async-dr");
        let flags = format!("--server {} {mode}", self.line.url());
        self.source.pair_with(&self.destination, PAIR, &flags);
    }

    /// Starts a `failover` or `failback` at the destination. The action's name.
    #[track_caller]
    pub fn begin(&self, verb: &str) -> String {
        next_second();
        let said = self
            .destination
            .done(&format!("perform {verb} -m {SCHEDULE}"));
        // A far failover first tells what it will lose.
        let outlook = self
            .far
            .as_ref()
            .filter(|_| verb == "failover")
            .and(said.find('\n'));
        assert!(
            said[outlook.map_or(0, |it| it + 1)..].starts_with(&format!(
                "Started {verb} for MigrationSchedule blue/{SCHEDULE}\n"
            )),
            "{said}"
        );
        said.split_whitespace()
            .find(|word| word.starts_with(&format!("{verb}-")))
            .unwrap()
            .to_owned()
    }

    /// Waits for the end of an action, which must be this one. Its status.
    #[track_caller]
    pub fn end(&self, action: &str, outcome: &str) -> Value {
        let status = self
            .destination
            .until("Action", action, "/status/stage", "Final")["status"]
            .take();
        assert_eq!(status["status"], outcome, "{status:#}");
        status
    }

    #[track_caller]
    pub fn fail_over(&self) -> Value {
        let status = self.end(&self.begin("failover"), "Successful");
        self.until_written_at(Node::B1);
        assert_eq!(self.source_state(), DomainState::Inactive);
        status
    }

    #[track_caller]
    pub fn fail_back(&self) {
        self.end(&self.begin("failback"), "Successful");
        self.until_home();
    }

    /// Waits until all is as at the start: the application runs at the source, and the schedule copies it.
    #[track_caller]
    pub fn until_home(&self) {
        self.until_running_at(Node::A1);
        self.until_in_sync();
        assert_eq!(
            self.source.get("MigrationSchedule", SCHEDULE)["spec"]["suspend"],
            false
        );
        assert_ne!(
            self.destination.get("MigrationSchedule", SCHEDULE)["status"]["applicationActivated"],
            true
        );
    }

    /// Waits until one site runs all of the application, and the other one nothing.
    #[track_caller]
    pub fn until_running_at(&self, site: Node) {
        until(|| {
            let pods = self.ledger.lock().pods.clone();
            let runs_all = ["db-0", "vm-0", "web-0", "web-1"]
                .iter()
                .all(|pod| pods[site.index()].contains_key(*pod));
            (runs_all && pods[site.other().index()].is_empty())
                .then_some(())
                .ok_or(format!("the pods are not all at {site:?}: {pods:?}"))
        });
        self.until_written_at(site);
    }

    /// Waits until a site has checked both volumes and written to them again.
    #[track_caller]
    pub fn until_written_at(&self, site: Node) {
        for volume in VOLUMES {
            self.until_written(site, volume);
        }
    }

    #[track_caller]
    pub fn until_written(&self, site: Node, volume: &str) {
        let before = self.ledger.lock().written_by(site, volume);
        let violations = until(|| {
            let ledger = self.ledger.lock();
            let is_decided =
                ledger.written_by(site, volume) > before || !ledger.violations.is_empty();
            is_decided
                .then(|| ledger.violations.clone())
                .ok_or(format!("{site:?} does not write to {volume}"))
        });
        assert!(violations.is_empty(), "{violations:#?}");
    }

    #[track_caller]
    pub fn until_in_sync(&self) {
        until(|| {
            let domains = self
                .destination
                .access
                .domains()
                .ok_or("no majority")?
                .domains;
            let in_sync = domains
                .iter()
                .filter(|domain| domain.sync_status == Some(SyncStatus::InSync));
            (in_sync.count() >= 2)
                .then_some(())
                .ok_or(format!("not in sync: {domains:#?}"))
        });
    }

    #[track_caller]
    pub fn source_state(&self) -> DomainState {
        until(|| self.judge().source_state().ok_or("no majority".to_owned()))
    }

    /// What must hold at the end of every test.
    #[track_caller]
    pub fn finish(self) {
        self.until_written_at(Node::A1);
        self.check_logs();
    }

    #[track_caller]
    pub fn check_logs(&self) {
        for log in [self.source.log(), self.destination.log()] {
            // A missing right; the Secret, plain and in base64; the beginning of a token's claims.
            for word in ["forbidden", "swordfish", "c3dvcmRmaXNo", ".eyJ", "panicked"] {
                let line = log.lines().find(|line| line.contains(word));
                assert_eq!(line, None, "in an operator's log");
            }
        }
    }
}

/// Waits until `look` is content. Its last complaint is the failure.
#[track_caller]
pub fn until<T>(mut look: impl FnMut() -> Result<T, String>) -> T {
    let mut last = String::new();
    match patience::within(SOON, || look().map_err(|complaint| last = complaint).ok()) {
        Some(found) => found,
        None => panic!("after {SOON:?}: {last}"),
    }
}

/// Actions and migrations are named after the second in which they begin.
pub fn next_second() {
    let second = || SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let first = second();
    patience::wait_until("the clock goes on", SOON, || {
        (second() != first).then_some(())
    });
}
