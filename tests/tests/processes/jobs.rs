//! Jobs go on without their command, and can be cancelled.

use crate::processes::evacuation::{EVACUATE, add_store, hold_copies, holders, until_copying};
use crate::processes::rounds::{DEMO, SOON, history, load_at, steady};
use isthmus_api::{Evacuation, EventList, Job, JobState, ObservedJob, RestoreBegun, Status};
use tests::cluster::{Cluster, Options};
use tests::patience::wait_until;
use tests::{Node, http, verify};

const SECTORS: u64 = (16 << 20) / 512;

fn job(cluster: &Cluster, id: &str, state: JobState) -> Job {
    wait_until(&format!("job {id} is {state:?}"), SOON, || {
        let shown: ObservedJob = cluster.get(&["describe", "job", id])?;
        (shown.job.state == state).then_some(shown.job)
    })
}

fn leader(cluster: &Cluster) -> String {
    wait_until("kvdb has a leader", SOON, || {
        cluster.get::<Status>(&["status"])?.kvdb.leader
    })
}

#[test]
fn an_evacuation_outlives_its_command_and_the_leader_and_can_be_cancelled() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    let history = history(0x10b5);
    let _ = load_at(&cluster, Node::A1, &history, &steady(SECTORS, 1), 300).finish();
    cluster.done(&["set", "volume", DEMO, "--on-peer-loss", "suspend"]);
    let store = add_store(&mut cluster);
    hold_copies(&mut cluster, DEMO);

    // The job is blocked, says why, and is cancelled.
    cluster.until_done(&[&EVACUATE[..], &["--no-wait"]].concat(), SOON);
    until_copying(&cluster, DEMO, "store-1");
    cluster.kill_worker(store);
    assert_eq!(job(&cluster, "1", JobState::Blocked).next, "start store-1");
    let status = cluster.domain_ctl(&["status", "-o", "json"]).out;
    assert!(
        status.contains("job 1 (evacuate node a1) is blocked"),
        "{status}"
    );
    wait_until("the leader exports the job's progress", SOON, || {
        let page = |node| http::text(cluster.addresses(node).api(), "/metrics").unwrap_or_default();
        let pages = Node::ALL.map(page).concat();
        let series = ["isthmus_job_done_bytes{", "isthmus_job_size_bytes{"];
        series.iter().all(|it| pages.contains(it)).then_some(())
    });
    cluster.done(&["cancel", "job", "1", "--wait"]);
    assert_eq!(holders(&cluster, DEMO), ["a1", "b1"]);
    assert_eq!(
        cluster.domain_ctl(&["describe", "job", "1", "--wait"]).code,
        Some(1)
    );
    cluster.start_worker(store);
    cluster.until_done(&[&EVACUATE[..], &["--dry-run"]].concat(), SOON);

    // The command is killed, and then the leader.
    let command = cluster.begin(&EVACUATE);
    until_copying(&cluster, DEMO, "store-1");
    drop(command);
    let name = leader(&cluster);
    match Node::ALL.into_iter().find(|node| node.name() == name) {
        Some(node) => {
            cluster.kill(node);
            cluster.start_node(node);
        }
        None => {
            cluster.kill_worker(store);
            cluster.start_worker(store);
        }
    }
    cluster.start_node(Node::B1);
    cluster.until_done(
        &["describe", "job", "2", "--wait", "--timeout", "20s"],
        SOON,
    );
    assert_eq!(job(&cluster, "2", JobState::Succeeded).moves.len(), 1);
    let left: Evacuation = cluster.get(&EVACUATE).unwrap();
    assert_eq!(left.moves, []);
    assert!(
        cluster
            .refused(&["cancel", "job", "2"])
            .contains("it succeeded")
    );

    let mut session = verify::open(&cluster.worker_nbd(store), DEMO, SOON);
    verify::check(&mut session, &mut tests::load::lock(&history), 0..SECTORS);
    session.close();
}

#[test]
fn a_cancelled_restore_leaves_the_volume_as_it_was() {
    const BYTES: u64 = 64 << 20;
    let options = Options::with_volume(4096).and_volume("db", BYTES, &[]);
    let cluster = Cluster::start(&options);
    let fill = |byte| {
        let mut session = verify::open(&cluster.nbd(Node::A1), "db", SOON);
        for offset in (0..BYTES).step_by(1 << 20) {
            session.write(offset, &vec![byte; 1 << 20]).unwrap();
        }
        session.close();
    };
    let holds = |byte| {
        let uri = cluster.nbd(Node::A1).uri("db");
        let session = verify::open(&cluster.nbd(Node::A1), "db", SOON);
        tests::tool::run(
            "qemu-io",
            &[
                "-f",
                "raw",
                &uri,
                "-c",
                &format!("read -P {byte} 0 {BYTES}"),
            ],
        );
        session.close();
    };
    fill(1);
    cluster.done(&["create", "snapshot", "ones", "--volume", "db"]);
    fill(2);

    // The cancellation may come before, during or after the writing. The job's end must match the content in each case.
    let restore = ["restore", "volume", "db", "--snapshot", "ones", "--force"];
    let begun: RestoreBegun = cluster
        .get(&[&restore[..], &["--no-wait"]].concat())
        .unwrap();
    let id = begun.job.unwrap();
    let cancelled = cluster.domain_ctl(&["cancel", "job", &id, "--wait"]);
    let (state, byte) = match cancelled.code {
        Some(0) => (JobState::Cancelled, 2),
        _ => (JobState::Succeeded, 1),
    };
    job(&cluster, &id, state);
    holds(byte);

    cluster.done(&restore);
    holds(1);
    let events: EventList = cluster.get(&["get", "events"]).unwrap();
    let said = String::from_iter(events.items.iter().map(|it| it.what.clone() + "\n"));
    for end in ["began", "succeeded"] {
        let line = format!("job 2 (restore volume db to snapshot ones) {end}");
        assert!(said.contains(&line), "{said}");
    }
}
