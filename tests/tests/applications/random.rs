//! A seeded random life of one application on real API servers: edits, deletions, backups, restores, failovers and failbacks, with
//! operators killed meanwhile. After each success, objects and data must equal the [`model`]. At no time may both copies run ([`watch`]).
//!
//! Each run takes a fresh seed and prints it. `ISTHMUS_SEED=N` repeats its steps; the timing of the kills can't be repeated.

mod model;
mod watch;

use crate::applications::regions::migrate;
use crate::applications::restores::rig::{ADMIN, Bucket, RESTORE, create_in};
use crate::applications::sites::{PATIENT, SCHEDULE, Site, Sites, next_second, options, until};
use model::Application;
use serde_json::{Value, json};
use std::time::{Duration, SystemTime};
use tests::cluster::{Cluster, Options};
use tests::pair::Pair;
use tests::random::Random;
use watch::Watch;

const STEPS: u64 = 60;
const PARTS: u64 = 4;

#[test]
fn long_between_sites() {
    Life::new(Sites::empty(Cluster::start(&no_volumes()).into(), None)).run();
}

#[test]
fn long_between_regions() {
    let Pair { near, far } = Pair::start_apart(&no_volumes());
    Life::new(Sites::empty(near.into(), Some(far.into()))).run();
}

fn no_volumes() -> Options {
    Options {
        volumes: Vec::new(),
        ..options()
    }
}

struct Life {
    sites: Sites,
    random: Random,
    step: u64,
    /// Of migrations and backups. Only the Deployments have the label.
    selectors: Value,
    has_failed_over: bool,
    /// The last failover was to a point.
    has_gone_back: bool,
    model: Application,
    backups: Vec<(String, Application)>,
    /// The far points since the last failback, by number.
    points: Vec<(u64, Application)>,
    _bucket: Bucket,
}

impl Life {
    fn new(sites: Sites) -> Life {
        let fresh = || SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
        let seed = std::env::var("ISTHMUS_SEED").map_or_else(|_| fresh(), |it| it.parse().unwrap());
        eprintln!("ISTHMUS_SEED={seed}");
        let bucket = Bucket::start();
        for site in [&sites.source, &sites.destination] {
            site.cluster
                .apply(include_str!("random/base.yaml"))
                .unwrap();
            for namespace in ["blue", ADMIN] {
                let location = bucket.location(namespace);
                site.cluster.apply_object(&location).unwrap();
            }
        }
        sites.pair();
        Life {
            sites,
            random: Random::new(seed),
            step: 0,
            selectors: [json!({}), json!({"app": "shop"})][(seed % 2) as usize].clone(),
            has_failed_over: false,
            has_gone_back: false,
            model: Application::default(),
            backups: Vec::new(),
            points: Vec::new(),
            _bucket: bucket,
        }
    }

    fn run(mut self) {
        self.edit();
        let template = json!({"clusterPair": "remotecluster", "namespaces": ["blue"], "selectors": self.selectors, "includeVolumes": self.sites.far.is_some(), "purgeDeletedResources": true});
        let spec = json!({"schedulePolicyName": "hourly", "autoSuspend": true, "template": {"spec": template}});
        self.create("MigrationSchedule", "blue", SCHEDULE, &spec);
        let first = "/status/items/Interval/0/status";
        self.active()
            .until("MigrationSchedule", SCHEDULE, first, "Successful");
        let watch = Watch::start(&self.sites);
        for step in 1..=STEPS {
            self.step = step;
            match self.random.below(20) {
                0..8 => self.edit(),
                8..10 => self.delete(),
                10..12 => self.migrate(),
                12..14 => self.back_up(),
                14..17 => self.restore(),
                _ => self.change_sides(),
            }
            watch.check();
            assert_eq!(Application::at(self.active(), "blue"), self.model);
        }
        self.sites.check_logs();
    }

    fn active(&self) -> &Site {
        match self.has_failed_over {
            true => &self.sites.destination,
            false => &self.sites.source,
        }
    }

    fn tell(&self, what: &str) {
        eprintln!("step {}: {what}", self.step);
    }

    fn create(&self, kind: &str, namespace: &str, name: &str, spec: &Value) {
        let object = json!({"spec": spec});
        create_in(&self.active().cluster, kind, namespace, name, object);
    }

    fn any_part(&mut self) -> String {
        format!("part-{}", self.random.below(PARTS))
    }

    /// Creates what a part lacks, and changes all of it.
    fn edit(&mut self) {
        let (part, replicas) = (self.any_part(), self.random.below(4));
        self.tell(&format!("edit {part}, with {replicas} replicas"));
        let mut model = self.model.clone();
        model.edit(self.active(), &part, replicas, self.step);
        self.model = model;
    }

    fn delete(&mut self) {
        let (part, how) = (self.any_part(), self.random.below(3));
        let mut model = self.model.clone();
        if how == 0 {
            self.tell(&format!("delete the settings of {part}"));
            model.delete_settings(self.active(), &part);
        } else {
            self.tell(&format!("delete {part}; retain its volume: {}", how == 1));
            model.delete(self.active(), &part, how == 1);
        }
        self.model = model;
    }

    fn migrate(&mut self) {
        if self.has_failed_over {
            return;
        }
        self.tell("migrate");
        migrate(&self.sites.source, SCHEDULE);
        let copy = self.sites.destination.get("MigrationSchedule", SCHEDULE);
        let points = copy["status"]["far"]["points"].as_array();
        let newest = points.and_then(|it| it.last()?["number"].as_u64());
        if let Some(number) = newest.filter(|it| *it > 0) {
            self.points.push((number, self.model.clone()));
        }
    }

    fn back_up(&mut self) {
        let name = format!("backup-{}", self.step);
        self.tell(&name);
        let spec =
            json!({"backupLocation": "hub", "namespaces": ["blue"], "selectors": self.selectors});
        self.create("ApplicationBackup", "blue", &name, &spec);
        self.kill_operators();
        self.until_successful("ApplicationBackup", "blue", &name);
        self.backups.push((name, self.model.clone()));
    }

    /// Over the application, or into a new namespace.
    fn restore(&mut self) {
        if self.backups.is_empty() {
            return self.back_up();
        }
        let chosen = self.random.below(self.backups.len() as u64) as usize;
        let (backup, content) = self.backups[chosen].clone();
        let name = format!("restore-{}", self.step);
        let (namespace, target) = match self.random.below(3) {
            0 => (ADMIN, name.as_str()),
            _ => ("blue", "blue"),
        };
        self.tell(&format!("restore {backup} into {target}"));
        let spec = json!({"backupLocation": "hub", "backupName": backup, "replacePolicy": "Delete", "namespaceMapping": {"blue": target}});
        self.create(RESTORE, namespace, &name, &spec);
        self.kill_operators();
        self.until_successful(RESTORE, namespace, &name);
        match target {
            "blue" => self.model.overwrite_with(content),
            _ => assert_eq!(Application::at(self.active(), target), content),
        }
    }

    fn change_sides(&mut self) {
        let mut command = format!("perform failback -m {SCHEDULE}");
        if !self.has_failed_over {
            command = format!("perform failover -m {SCHEDULE}");
            let mut points = std::mem::take(&mut self.points);
            let chosen = self.random.below(2 * points.len() as u64 + 1) as usize;
            if chosen < points.len() {
                let (number, content) = points.swap_remove(chosen);
                command += &format!(" --point {number}");
                self.model = content;
                self.has_gone_back = true;
            }
        }
        if self.has_failed_over {
            let has_gone_back = std::mem::take(&mut self.has_gone_back);
            self.model
                .delete_leftovers(&self.sites.source, &self.sites.destination, has_gone_back);
        }
        self.tell(&command);
        next_second();
        let said = self.sites.destination.done(&command);
        let is_action = |it: &&str| it.starts_with("failover-") || it.starts_with("failback-");
        let action = said.split_whitespace().find(is_action).unwrap();
        self.kill_operators();
        self.sites.end(action, "Successful");
        self.has_failed_over = !self.has_failed_over;
    }

    /// None to two times, in the next few seconds.
    fn kill_operators(&mut self) {
        for _ in 0..self.random.below(3) {
            std::thread::park_timeout(Duration::from_millis(self.random.below(2500)));
            let (side, site) = match self.random.below(2) {
                0 => ("source", &mut self.sites.source),
                _ => ("destination", &mut self.sites.destination),
            };
            eprintln!("  kill the {side}'s operator");
            site.restart_operator(&PATIENT);
        }
    }

    #[track_caller]
    fn until_successful(&self, kind: &str, namespace: &str, name: &str) {
        let status = until(|| {
            let mut object = self.active().cluster.get(kind, namespace, name).unwrap();
            match object["status"].take() {
                status if status["stage"] == "Final" => Ok(status),
                status => Err(format!("{kind} {name}: {status:#}")),
            }
        });
        assert_eq!(status["status"], "Successful", "{status:#}");
    }
}
