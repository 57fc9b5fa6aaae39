//! What a one-node cluster says about the far copies that it receives and sends.

mod points;
mod source;
mod unproven;

use isthmus_advice::facts::Facts;
use isthmus_advice::observation::Observation;
use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_advice::{explain, verdict, volumes};
use isthmus_api::{KvdbView, Verdict, VerdictLevel};
use isthmus_catalog::{
    Announcement, Answer, BootId, Catalog, Cause, ClusterCommand, Command, Contact, Destination,
    Direction, DomainRecord, DomainRole, DomainState, FarCommand, Fingerprint, IntakePlan,
    IntakeSource, JobCommand, Level, NewVolume, NodeCommand, NodeEntry, NodeTerms, Pace, Pairing,
    PeerCommand, PlannedVolume, PointId, ProtectionCommand, ProtectionPlan, ProtectionState,
    Request, RequestId, Role, Standing, Subjects, VolumeCommand, starts_counted,
};
use isthmus_control::controller::{Controller, View};
use isthmus_control::far::Points;
use isthmus_engine::{DomainId, Incarnation, NodeId, VolumeId};
use std::sync::Arc;

const NODE: NodeId = NodeId(1);
const DB: VolumeId = VolumeId(1);
const PEER_ID: u64 = 8;
const PROTECTION_ID: u64 = 9;
const NOW_MS: u64 = 1_800_000_000_000;
const POINT: PointId = PointId {
    number: 1,
    at_ms: NOW_MS,
};

#[derive(Default)]
struct Cluster {
    catalog: Catalog,
    requests: u64,
}

impl Cluster {
    fn paired() -> Cluster {
        let domain = DomainRecord {
            name: "far".to_owned(),
            role: DomainRole::Data,
            state: DomainState::Active,
            since_ms: 0,
            created_ms: 0,
        };
        let node = NodeEntry {
            name: "f1".to_owned(),
            domain: DomainId(1),
            peer_address: String::new(),
            api_address: String::new(),
            nbd_address: Some("f1:10809".to_owned()),
        };
        let mut cluster = Cluster::default();
        cluster.apply(Command::Cluster(ClusterCommand::Form {
            cluster_name: "far".to_owned(),
            cluster_id: 7,
            domains: vec![(DomainId(1), domain)],
            nodes: vec![(NODE, node)],
            level: Level::THIRD,
        }));
        cluster.apply(Command::Node(NodeCommand::StartedWith {
            node: NODE,
            incarnation: Incarnation(1),
            starts: 1,
            boot: BootId(1),
            terms: NodeTerms {
                newest: Level::THIRD,
                lease_ms: 1000,
            },
        }));
        let pairing = Pairing {
            cluster_id: PEER_ID,
            contact: Contact {
                authority: "PEM".to_owned(),
                ..Contact::default()
            },
            token: Default::default(),
            admits: Fingerprint([0; 32]),
        };
        cluster.about_peer(PeerCommand::Pair(pairing, Default::default()));
        cluster.about_peer(PeerCommand::Heard(PEER_ID, Announcement::default()));
        cluster
    }

    /// The first point of `shop` is on its way here.
    fn receiving() -> Cluster {
        let mut cluster = Cluster::paired();
        cluster.hear_source(vec![PROTECTION_ID]);
        let volume = PlannedVolume {
            name_in_source: "db".to_owned(),
            bytes: 1 << 20,
            provenance: None,
            destination: Destination::New(NewVolume {
                disk_selector: None,
                name: "db".to_owned(),
                block_bytes: 4096,
                policy: Default::default(),
                labels: [].into(),
                replicas_per_domain: 1,
            }),
        };
        let plan = Box::new(IntakePlan {
            source: IntakeSource::Peer {
                protection: "shop".to_owned(),
                point: POINT,
            },
            volumes: vec![volume],
            force: false,
            keeps_before: false,
            snapshot: Some("shop-1".to_owned()),
        });
        cluster.about_shop(ProtectionCommand::Receive {
            plan,
            labels: [].into(),
        });
        assert!(cluster.catalog.volumes[&DB].is_receiving());
        cluster
    }

    /// Volume `db` is served here.
    fn serving() -> Cluster {
        let mut cluster = Cluster::paired();
        cluster.apply(Command::Volume(VolumeCommand::Create {
            name: "db".to_owned(),
            bytes: 1 << 20,
            block_bytes: 4096,
            policy: Default::default(),
            replicas_per_domain: 1,
        }));
        cluster
    }

    fn protect(&mut self) {
        self.about_shop(ProtectionCommand::Create {
            id: PROTECTION_ID,
            peer: "main".to_owned(),
            plan: plan(),
            volumes: [DB].into(),
        });
    }

    fn hear_source(&mut self, turns: Vec<u64>) {
        self.hear(turns, |_| ());
    }

    fn hear_receiver(&mut self, change: impl FnOnce(&mut ProtectionState)) {
        self.hear(vec![PROTECTION_ID], |it| {
            it.standing.role = Role::Receiver;
            change(it);
        });
    }

    fn hear(&mut self, turns: Vec<u64>, change: impl FnOnce(&mut ProtectionState)) {
        let mut state = ProtectionState {
            id: PROTECTION_ID,
            plan: plan(),
            standing: Standing {
                role: Role::Source,
                direction: Direction(turns),
            },
            is_doubted: false,
            is_demoted: false,
            newest: Some(POINT),
            newest_received: None,
            receiving: None,
            progress: None,
            last_transfer: None,
            request: None,
            answer: None,
            problem: None,
        };
        change(&mut state);
        let said = Announcement {
            protections: [("shop".to_owned(), state)].into(),
            ..Announcement::default()
        };
        self.about_peer(PeerCommand::Heard(PEER_ID, said));
    }

    fn lose_peer(&mut self) {
        self.about_peer(PeerCommand::Unreachable(
            NOW_MS - 600_000,
            "no route".to_owned(),
        ));
    }

    fn about_peer(&mut self, command: PeerCommand) {
        self.apply(Command::Far(Box::new(FarCommand::Peer(
            "main".to_owned(),
            command,
        ))));
    }

    fn about_shop(&mut self, command: ProtectionCommand) {
        self.apply(Command::Far(Box::new(FarCommand::Protection(
            "shop".to_owned(),
            command,
        ))));
    }

    fn apply(&mut self, command: Command) {
        self.requests += 1;
        let answer = self.catalog.apply(&Request {
            id: RequestId {
                client: 1,
                number: self.requests,
            },
            cause: Cause {
                who: "operator".to_owned(),
                why: String::new(),
                at_ms: NOW_MS,
            },
            command,
        });
        assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
    }

    fn facts(&self) -> Facts {
        let said = NodeTelemetry {
            node: NODE.0,
            name: "f1".to_owned(),
            incarnation: Incarnation(1).to_string(),
            starts: starts_counted(1),
            acted_on_revision: self.catalog.revision,
            secret_keys: vec![0],
            ..NodeTelemetry::default()
        };
        let seen = Observation {
            runtime: Some(said),
            heard_at_ms: Some(NOW_MS),
            answers: true,
            ..Observation::default()
        };
        let catalog = Arc::new(self.catalog.clone());
        Facts {
            whole_catalog: Arc::clone(&catalog),
            catalog,
            confirmed: true,
            observations: [(NODE, seen)].into(),
            kvdb: KvdbView {
                leader: Some(NODE.0),
                voters: vec![NODE.0],
                ..KvdbView::default()
            },
            this_node: NODE,
            now_ms: NOW_MS,
        }
    }

    fn verdict(&self) -> Verdict {
        verdict::status(&self.facts()).verdict.expect("a verdict")
    }

    fn findings(&self) -> Vec<String> {
        self.verdict()
            .findings
            .into_iter()
            .map(|it| it.text)
            .collect()
    }
}

fn plan() -> ProtectionPlan {
    ProtectionPlan {
        pace: Pace::Every { seconds: 30 },
        time_zone: "UTC".to_owned(),
        subjects: Subjects::Named(["db".to_owned()].into()),
        keep: 2,
        keep_remote: 2,
        rpo_ms_max: None,
    }
}

#[test]
fn a_routine_transfer_is_no_trouble() {
    let cluster = Cluster::receiving();
    assert_eq!(cluster.findings(), [""; 0]);
    let facts = cluster.facts();
    let shown = volumes::list(&facts).items.remove(0);
    assert_eq!((shown.restore, shown.reason), (None, String::new()));
    assert_eq!(shown.protection.as_deref(), Some("shop"));
    assert!(shown.standby.is_some() && shown.nbd.is_empty());
    let told = explain::volume(&facts, DB, &facts.catalog.volumes[&DB]);
    assert!(
        told.facts.iter().any(|it| it.contains("is a far copy")),
        "{told:#?}"
    );
    assert!(!format!("{told:?}").contains("restore"), "{told:#?}");
}

#[test]
fn a_blocked_transfer_is_shown() {
    let mut cluster = Cluster::receiving();
    let job = cluster.catalog.far.protections["shop"]
        .transfer
        .unwrap()
        .job;
    let record = cluster.catalog.jobs.get(job).unwrap().clone();
    cluster.apply(Command::Job(JobCommand::Advance {
        job,
        fence: record.fence,
        stage: record.stage,
        worker: Some(NODE),
        is_blocked: true,
    }));
    let findings = cluster.findings();
    assert!(
        findings
            .iter()
            .any(|it| it.contains("of protection shop) is blocked")),
        "{findings:#?}"
    );
}

#[test]
fn an_unreachable_peer_is_said_once_with_or_without_a_protection() {
    for mut cluster in [Cluster::paired(), Cluster::receiving()] {
        assert_eq!(cluster.verdict().level, VerdictLevel::Ok);
        cluster.lose_peer();
        let findings = cluster.findings();
        assert_eq!(findings.len(), 1, "{findings:#?}");
        assert!(findings[0].contains("no route"), "{findings:#?}");
    }
}

#[test]
fn a_single_site_warns_of_volumes_in_no_protection() {
    let mut cluster = Cluster::serving();
    assert_eq!(
        cluster.findings(),
        ["db is at one site only, and not in any protection"]
    );
    cluster.protect();
    assert_eq!(cluster.findings(), [""; 0]);
}

#[test]
fn a_superseded_source_is_down() {
    let mut cluster = Cluster::serving();
    cluster.protect();
    cluster.hear_source(vec![PROTECTION_ID, 10]);
    let verdict = cluster.verdict();
    assert_eq!(verdict.level, VerdictLevel::Down, "{verdict:#?}");
    assert_eq!(verdict.findings[0].volumes, ["db"]);
}

#[test]
fn a_relocation_that_the_source_has_not_heard_of_is_shown() {
    let mut cluster = Cluster::receiving();
    let request = isthmus_catalog::RelocationRequest {
        turn: 2,
        force: false,
    };
    cluster.about_shop(ProtectionCommand::Relocate(request));
    assert!(
        cluster
            .findings()
            .concat()
            .contains("has not begun the relocation")
    );
    cluster.about_shop(ProtectionCommand::CancelRelocation);
    assert_eq!(cluster.findings(), [""; 0]);
}

#[test]
fn a_reverse_promises_no_snapshot_of_a_volume_that_the_peer_may_lack() {
    let mut cluster = Cluster::serving();
    cluster.protect();
    cluster.hear_source(vec![PROTECTION_ID, 2]);
    let change = isthmus_advice::far::roles::reverse(&cluster.catalog, "shop", NOW_MS).unwrap();
    assert!(
        change
            .warnings
            .iter()
            .any(|it| it.contains("gets no snapshot") && it.ends_with("db."))
    );
}

#[test]
fn a_source_whose_volumes_are_all_left_out_says_that_it_cuts_no_points() {
    let mut cluster = Cluster::serving();
    cluster.protect();
    cluster.apply(Command::Volume(VolumeCommand::Delete {
        volume: DB,
        idle: None,
    }));
    let findings = Points::default().look(&View {
        catalog: &cluster.catalog,
        voters: &[NODE].into(),
        roster: None,
        reports: &Default::default(),
        now: Default::default(),
        now_ms: NOW_MS,
    });
    let said = format!("{:?}", findings.commands);
    assert!(
        said.contains("no points are cut, because all volumes are left out: db does not exist"),
        "{said}"
    );
}
