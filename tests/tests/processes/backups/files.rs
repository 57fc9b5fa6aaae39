//! A client's files, backup sets and warm restores, all through the witness.

use super::store::*;
use crate::processes::rounds::{DEMO, SOON};
use isthmus_api::client::{Client, Options as ClientOptions, Route};
use isthmus_api::endpoint::Request;
use isthmus_api::*;
use serde::de::DeserializeOwned;
use std::mem::take;
use tests::cluster::{Cluster, Options};
use tests::{Node, patience::wait_until};

const SET: &str = "shop/hourly";
const SECRET: &str = "password: swordfish";

struct Site {
    cluster: Cluster,
    store: Store,
    client: Client,
}

#[test]
fn a_client_backs_up_files_in_its_own_set() {
    let site = Site::start();
    site.run("set repository offsite --server-side-encryption aws:kms --kms-key-id alias/k --storage-class STANDARD_IA");
    site.counts();
    let files = objects();
    let first = site.back_up(&files, None, "east").backup.unwrap();
    assert_eq!(
        site.counts().object_settings,
        [["aws:kms", "alias/k", "STANDARD_IA"].map(String::from)].into()
    );
    assert!(site.read(&first).files == files.files);
    let requests = site.counts().requests;
    assert!(
        requests < files.files.len() as u64 / 20,
        "{requests} requests"
    );
    assert!(
        site.store.restic(&["dump", &first, "/objects/large"])
            == files.files["objects/large"].as_bytes()
    );
    let listed = String::from_utf8(site.store.restic(&["ls", &first])).unwrap();
    assert!(listed.contains("/objects/7/secrets/7.yaml") && !listed.contains("kvdb.json"));

    site.run("delete repository offsite");
    site.store.add_to(&site.cluster);
    let second = site.back_up(&files, None, "east").backup.unwrap();
    let list = backups(&site.cluster);
    assert_eq!(
        (list[0].sequence, list[1].sequence, &list[1].labels),
        (1, 2, &files.labels)
    );
    assert!(list[1].stored_bytes < 32 << 10, "{list:?}");
    println!(
        "{requests} requests; stored {}, then {}",
        list[0].stored_bytes, list[1].stored_bytes
    );

    let (none, west) = (BackupFiles::default(), Some("west".to_owned()));
    let set = || {
        site.call(endpoints::get_backup_set(
            NAME,
            &BackupSetQuery {
                set: SET.into(),
                writer: west.clone(),
            },
        ))
    };
    assert_says(&site.back_up(&none, None, "west").reason, "BackupCollision");
    assert!(!set().is_ours && set().writer.unwrap().starts_with("east"));
    site.finish(endpoints::take_over_set(
        NAME,
        &TakeOverSet {
            set: SET.into(),
            writer: west.clone(),
            ..Default::default()
        },
    ));
    assert!(set().is_ours);
    assert_says(&site.back_up(&none, None, "east").reason, "BackupCollision");
    let delete = |writer: &str| {
        site.finish(endpoints::delete_backup(
            &first,
            &BackupQuery {
                writer: Some(writer.into()),
                ..Default::default()
            },
        ))
    };
    assert_says(&delete("east").reason, "BackupCollision");
    assert_eq!(delete("west").state, JobState::Succeeded);
    site.run(&format!("delete backup {second}"));
    assert!(backups(&site.cluster).is_empty() && set().is_ours);

    assert!(files_under(site.store.file("s3/bucket/isthmus/isthmus/staged").as_ref()).is_empty());
    let mut grep = tests::tool::command(None, SOON, "grep");
    let found = grep
        .args(["-rlF", SECRET])
        .args([site.cluster.folder(), site.store.folder.path()])
        .output()
        .unwrap();
    assert_eq!(String::from_utf8_lossy(&found.stdout), "");
}

#[test]
fn warm_restores_download_only_changes_and_leave_no_snapshots() {
    let site = Site::start();
    let cluster = &site.cluster;
    site.run("create volume small --size 4096");
    site.run("create schedule daily --volume demo --every 24h --keep 1");
    back_up(cluster, &[DEMO]);
    site.run("delete schedule daily");
    write(cluster, Node::A1, DEMO, (0, 8 * MIB), 9);
    for round in 0..3 {
        write(
            cluster,
            Node::A1,
            DEMO,
            (usize::from(round) * MIB, 4096),
            round,
        );
        let snapshot = format!("app-{round}");
        site.run(&format!(
            "create snapshot {snapshot} --volume demo --volume small"
        ));
        site.run(&format!("hold snapshot {snapshot}"));
        let id = site
            .back_up(&BackupFiles::default(), Some(snapshot), "east")
            .backup;
        let volume = |name: &str, from: &str| RestoredVolume {
            name: name.into(),
            from: Some(from.into()),
            labels: Some([("round".into(), round.to_string())].into()),
        };
        let wanted = RestoreBackup {
            backup: BackupChoice {
                id,
                ..Default::default()
            },
            volumes: vec![
                volume("warm", DEMO),
                volume(&format!("new-{round}"), "small"),
            ],
            in_place: true,
            discard_previous: true,
            ..Default::default()
        };
        site.counts();
        let job = site.ended(&site.call(endpoints::restore_backup(NAME, &wanted)).job);
        assert_eq!(job.state, JobState::Succeeded, "{job:?}");
        let bytes = site.counts().downloaded_bytes;
        println!("round {round} downloaded {bytes} bytes");
        assert_eq!(bytes < 256 << 10, round > 0);
    }
    assert_eq!(
        content(cluster, Node::A1, "warm"),
        content(cluster, Node::A1, DEMO)
    );
    assert_eq!(cluster.volume("warm").unwrap().labels["round"], "0");
    let snapshots = site.run("get snapshots");
    assert!(!snapshots.contains("before-restore"), "{snapshots}");
    // The newer backups have no schedules.
    site.run("restore volumes --all --repository offsite --skip-existing");
    assert_says(&site.run("get schedules"), "daily");
}

/// In long runs, these are close to a backup's limits.
fn objects() -> BackupFiles {
    let is_long = std::env::var_os("ISTHMUS_LONG_TESTS").is_some();
    let (count, width) = if is_long {
        (99_999, 2600)
    } else {
        (10_000, 100)
    };
    let file = |it| {
        (
            format!("objects/{}/secrets/{it}.yaml", it % (count / 200)),
            format!("{SECRET} {it:width$}"),
        )
    };
    let large = ("objects/large".to_owned(), "\u{1}é".repeat(MIB / 2));
    BackupFiles {
        labels: [("app".into(), "shop".into())].into(),
        files: (0..count).map(file).chain([large]).collect(),
    }
}

impl Site {
    fn start() -> Site {
        let (cluster, store) = (
            Cluster::start(&Options::with_volume(8 * MIB as u64)),
            Store::start(),
        );
        store.add_to(&cluster);
        let options = ClientOptions {
            program: "test",
            caller: "test".into(),
            silence_max: SOON,
        };
        let client = Client::new(
            &[format!("http://{}", cluster.addresses(Node::W1).api())],
            options,
        )
        .unwrap();
        Site {
            cluster,
            store,
            client,
        }
    }

    fn run(&self, line: &str) -> String {
        self.cluster.done(&Vec::from_iter(line.split(' ')))
    }

    /// The S3 server's counters since the last call.
    fn counts(&self) -> test_s3::Faults {
        take(&mut self.store.server.as_ref().unwrap().faults())
    }

    fn call<T: DeserializeOwned>(&self, request: Request<T>) -> T {
        self.client
            .call(Route::InTurn, &request)
            .unwrap()
            .parse()
            .unwrap()
    }

    fn ended(&self, id: &str) -> Job {
        wait_until("the job ends", 4 * SOON, || {
            Some(self.call(endpoints::get_job(id)).job).filter(|it| it.ended_ms.is_some())
        })
    }

    fn finish(&self, request: Request<ObservedJob>) -> Job {
        self.ended(&self.call(request).job.id)
    }

    fn back_up(&self, files: &BackupFiles, snapshot: Option<String>, writer: &str) -> Job {
        let stage = |after, part| {
            Some(
                self.call(endpoints::stage_files(NAME, &StageFiles { after, part }))
                    .id,
            )
        };
        let wanted = CreateBackup {
            repository: NAME.into(),
            files: files
                .clone()
                .into_parts()
                .unwrap()
                .into_iter()
                .fold(None, stage),
            snapshot,
            set: Some(SET.into()),
            writer: Some(writer.into()),
            ..Default::default()
        };
        let job = self.finish(endpoints::create_backup(&wanted));
        assert_eq!(
            self.finish(endpoints::create_backup(&wanted)).backup,
            job.backup,
            "a repeated request writes no second backup"
        );
        job
    }

    fn read(&self, backup: &str) -> BackupFiles {
        let (mut all, mut query) = (
            BackupFiles::default(),
            FilesQuery {
                backup: backup.into(),
                part: 0,
            },
        );
        loop {
            let read = self.call(endpoints::get_backup_files(NAME, &query));
            all.append(read.part);
            if !read.has_more {
                return all;
            }
            query.part += 1;
        }
    }
}
