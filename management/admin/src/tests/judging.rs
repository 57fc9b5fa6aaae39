//! The verdict in each state: its level, its first finding and its next step.

use super::explaining::serve;
use super::links::link_to;
use super::*;
use isthmus_advice::problems::problem;
use isthmus_api::{NodeProblem, NodeProblemKind, Status, Verdict};

const FAIL_OVER: &str = "domain-ctl deactivate clusterdomain site-b --wait";

/// One idle volume; every node hears every other.
async fn healthy() -> Arc<Memory> {
    let memory = with_volume().await;
    for (node, ..) in NODES {
        let peers = || (1..=3).filter(move |peer| *peer != node);
        says(&memory, node, |said| {
            said.uptime_seconds = 60;
            said.sessions = Some(peers().collect());
            let good = |peer| LinkRuntime {
                state: LinkState::Good,
                ..link_to(peer, 100)
            };
            said.links = peers().map(good).collect();
        });
    }
    memory
}

fn says(memory: &Memory, node: u32, change: impl FnOnce(&mut NodeTelemetry)) {
    let mut observations = memory.observations.lock();
    let seen = observations.get_mut(&NodeId(node)).unwrap();
    change(seen.runtime.as_mut().unwrap());
}

fn set_link(memory: &Memory, from: u32, to: u32, state: LinkState) {
    says(memory, from, |said| {
        let link = said.links.iter_mut().find(|it| it.peer == to).unwrap();
        (link.state, link.since_ms) = (state, 7000);
    });
}

fn kill(memory: &Memory, node: u32) {
    memory.silence(node);
    for other in (1..=3).filter(|other| *other != node) {
        set_link(memory, other, node, LinkState::Down);
    }
}

fn shrink_to_a1(memory: &Memory) {
    let [a1, b1] = [1, 2].map(|id| ReplicaId {
        node: NodeId(id),
        incarnation: Incarnation(u64::from(id)),
    });
    let volume = *memory.catalog.lock().volumes.keys().next().unwrap();
    lose_b1(&mut memory.catalog.lock(), volume, a1, b1);
    serving_at_a1(memory);
}

async fn verdict(memory: &Arc<Memory>) -> Verdict {
    let status: Status = serde_json::from_value(get(memory, "/v1/status").await.1).unwrap();
    status.verdict.unwrap()
}

/// Checks that the first finding begins so, and has this in its next step.
async fn expect(memory: &Arc<Memory>, beginning: &str, next: &str) -> Verdict {
    let verdict = verdict(memory).await;
    let first = verdict.findings.first().expect(beginning);
    let line = format!("{}: {}", verdict.level.as_str(), first.text);
    assert!(
        line.starts_with(beginning) && first.next.contains(next),
        "{verdict:#?}"
    );
    verdict
}

#[tokio::test]
async fn idle_and_served_volumes_are_ok() {
    let memory = healthy().await;
    assert_eq!(verdict(&memory).await, Verdict::of(Vec::new()));
    serve(&memory, 1, VolumeRole::Primary, "");
    assert_eq!(verdict(&memory).await, Verdict::of(Vec::new()));
}

#[tokio::test]
async fn a_new_cluster_is_not_ok_before_it_can_take_a_volume() {
    let memory = healthy().await;
    {
        let mut catalog = memory.catalog.lock();
        catalog.volumes = Catalog::default().volumes;
        catalog.nodes.get_mut(&NodeId(2)).unwrap().incarnation = None;
        assert!(catalog.place(1).is_err());
    }
    expect(&memory, "WARNING: node b1 is still joining", "check again").await;
}

#[tokio::test]
async fn a_failover_is_advised_for_a_dead_site_and_not_for_a_cut_link() {
    let memory = healthy().await;
    serve(&memory, 2, VolumeRole::Primary, "");
    kill(&memory, 2);
    let down = "DOWN: demo has no primary, its I/O waits";
    let first = expect(&memory, down, FAIL_OVER).await.findings.remove(0);
    assert_eq!(first.since_ms, Some(7000));
    assert_eq!(first.domain.as_deref(), Some("site-b"));

    set_link(&memory, 3, 2, LinkState::Good);
    let verdict = expect(&memory, "DOWN: demo is frozen", "repair the network").await;
    assert!(
        !format!("{verdict:?}").contains("deactivate"),
        "{verdict:#?}"
    );
}

#[tokio::test]
async fn a_failover_that_would_lose_writes_is_not_advised() {
    let memory = healthy().await;
    shrink_to_a1(&memory);
    kill(&memory, 1);
    expect(
        &memory,
        "DOWN: demo has no primary",
        "a failover would lose writes",
    )
    .await;
}

#[tokio::test]
async fn a_cause_comes_before_its_effect() {
    let memory = healthy().await;
    shrink_to_a1(&memory);
    kill(&memory, 2);
    let verdict = expect(&memory, "WARNING: site-b does not answer", FAIL_OVER).await;
    assert!(
        verdict.findings[1]
            .text
            .starts_with("demo is at one site only")
    );
}

#[tokio::test]
async fn without_a_majority_only_volumes_that_are_served_keep_it_from_being_down() {
    let memory = healthy().await;
    *memory.quorum.lock() = false;
    expect(&memory, "WARNING: a1 reaches no majority", "elect a leader").await;
    kill(&memory, 2);
    kill(&memory, 3);
    expect(&memory, "DOWN: a1 reaches no majority", "start b1 or w1").await;
    serve(&memory, 1, VolumeRole::Primary, "");
    expect(&memory, "WARNING: a1 reaches no majority", "start b1 or w1").await;
    says(&memory, 1, |said| said.volumes[0].role = VolumeRole::Frozen);
    expect(&memory, "DOWN: demo is frozen", "start b1 or w1").await;
}

#[tokio::test]
async fn each_lesser_trouble_is_a_warning() {
    type Trouble = fn(&Memory);
    let troubles: [(Trouble, &str, &str); 9] = [
        (
            |memory| kill(memory, 3),
            "the witness w1 does not answer",
            "start w1",
        ),
        (
            |memory| set_link(memory, 2, 3, LinkState::Down),
            "the link between b1 and w1 is down",
            "get links",
        ),
        (
            |memory| set_link(memory, 1, 2, LinkState::LatencyExceeded),
            "the link between a1 and b1 is too slow",
            "get links",
        ),
        (
            |memory| says(memory, 2, |said| said.store_bytes_used = Some(602 * 4)),
            "the disk of b1 is 80 % full",
            "make room",
        ),
        (
            |memory| says(memory, 2, |said| said.store_bytes_used = Some(602 * 9)),
            "the disk of b1 is nearly full",
            "make room",
        ),
        (
            |memory| says(memory, 2, |said| said.store_bytes_free = Some(99)),
            "the disk of b1 is nearly full",
            "make room",
        ),
        (
            |memory| {
                serve(memory, 1, VolumeRole::Primary, "");
                says(memory, 1, |said| said.volumes[0].disk.bad_blocks = 1);
            },
            "demo has unrepaired bad blocks on a1",
            "explain volume demo",
        ),
        (
            |memory| {
                shrink_to_a1(memory);
                let progress = ReplicaProgress {
                    node: 2,
                    resyncing: true,
                    dirty_bytes: 400,
                    done_bytes: 100,
                    total_bytes: 400,
                    bytes_per_second: 10,
                    since_ms: None,
                    slow: None,
                };
                says(memory, 1, |said| said.volumes[0].absent = vec![progress]);
            },
            "demo is resyncing to b1 (25 % done, 30s left)",
            "wait",
        ),
        (
            |memory| {
                let problem = NodeProblem {
                    node: "b1".to_owned(),
                    kind: NodeProblemKind::CertificateExpiring,
                    reason: "its certificate expires".to_owned(),
                    next: "renew it".to_owned(),
                };
                says(memory, 2, |said| said.problems = vec![problem]);
            },
            "node b1: its certificate expires",
            "renew it",
        ),
    ];
    for (trouble, text, next) in troubles {
        let memory = healthy().await;
        trouble(&memory);
        expect(&memory, &format!("WARNING: {text}"), next).await;
    }
}

#[tokio::test]
async fn writes_that_fail_for_lack_of_space_are_down() {
    let memory = healthy().await;
    serve(&memory, 1, VolumeRole::Primary, "");
    says(&memory, 1, |said| {
        said.volumes[0].disk.short_of_space_since_ms = Some(5)
    });
    expect(
        &memory,
        "DOWN: demo has run out of space",
        "make room on the disk of a1",
    )
    .await;
}

#[tokio::test]
async fn a_volume_is_down_between_refused_writes_while_all_its_disks_are_full() {
    let memory = healthy().await;
    serve(&memory, 1, VolumeRole::Primary, "");
    for (node, beginning) in [
        (1, "WARNING: node a1"),
        (2, "DOWN: demo has run out of space"),
    ] {
        says(&memory, node, |said| {
            let (kind, reason) = (
                isthmus_api::NodeProblemKind::Space,
                "the disk of its data directory is out of space (0 MiB free)".to_owned(),
            );
            let next = format!("make room on the disk of {}", said.name);
            said.problems.push(problem(&said.name, kind, reason, next));
        });
        expect(&memory, beginning, "make room on the disk of a1").await;
    }
}

#[tokio::test]
async fn a_cluster_whose_first_command_is_not_applied_yet_is_not_ok() {
    let memory = healthy().await;
    *memory.catalog.lock() = Catalog::default();
    expect(&memory, "DOWN: there is no cluster yet", "check again").await;
}

#[tokio::test]
async fn many_volumes_with_one_trouble_are_one_finding() {
    let memory = healthy().await;
    for number in 2..9 {
        let wanted = json!({"name": format!("vm{number}"), "bytes": 4096});
        post(&memory, "/v1/volumes", &id(number), wanted).await;
    }
    kill(&memory, 1);
    kill(&memory, 2);
    let down = "DOWN: 8 volumes (demo, vm2, vm3, …) can't be opened";
    let verdict = expect(&memory, down, "start a1").await;
    assert_eq!(verdict.findings[0].volumes.len(), 5);
    assert_eq!(verdict.findings.len(), 3, "it, and the two sites");
}

#[tokio::test]
async fn a_node_that_answers_on_any_path_is_not_to_be_started() {
    use isthmus_api::{PathFault, PathFaultKind};
    let memory = healthy().await;
    serve(&memory, 1, VolumeRole::Frozen, "");
    let advice = async || {
        let mut text = String::new();
        for path in [
            "status",
            "nodes",
            "volumes/demo/explain",
            "clusterdomains/site-b/explain",
        ] {
            text += &get(&memory, &format!("/v1/{path}")).await.1.to_string();
        }
        text.contains("start b1") || text.contains("start it")
    };
    kill(&memory, 2);
    assert!(advice().await);
    set_link(&memory, 3, 2, LinkState::Good);
    assert!(!advice().await, "the witness hears it");
    set_link(&memory, 3, 2, LinkState::Down);
    says(&memory, 3, |said| {
        said.links[1].fault = Some(PathFault {
            kind: PathFaultKind::UdpBlocked,
            reason: "UDP is dropped".to_owned(),
            next: "open it".to_owned(),
            since_ms: 1,
        });
    });
    assert!(!advice().await, "it answers the witness over TCP");
}

#[tokio::test]
async fn a_resync_from_bad_blocks_is_not_left_to_waiting() {
    let memory = healthy().await;
    shrink_to_a1(&memory);
    says(&memory, 1, |said| {
        said.volumes[0].disk.bad_blocks = 1;
        said.volumes[0].absent = vec![ReplicaProgress {
            node: 2,
            resyncing: true,
            dirty_bytes: 4096,
            done_bytes: 0,
            total_bytes: 4096,
            bytes_per_second: 0,
            since_ms: None,
            slow: None,
        }];
    });
    let findings = verdict(&memory).await.findings;
    let resync = findings.iter().find(|it| it.text.contains("resyncing"));
    assert_eq!(resync.unwrap().next, "domain-ctl explain volume demo");
    let remedies = get(&memory, "/v1/volumes/demo/explain").await.1["remedies"].to_string();
    assert!(remedies.contains("write them again"), "{remedies}");
}
