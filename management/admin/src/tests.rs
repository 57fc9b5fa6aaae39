//! The routes over a catalog in memory.

mod advising;
mod checks;
mod credentials;
mod deactivating;
mod evacuating;
mod explaining;
mod jobs;
mod judging;
mod kubernetes;
mod links;
mod recovering;
mod scrub;
mod snapshots;

use crate::access::{
    Change, ClusterAccess, Condition, ImageAnswer, ImageQuestion, Objections, Question,
    SHOWN_WITHIN,
};
use crate::certificates::call::{Call, Reply};
use crate::guard::{Audience, Entrance};
use crate::routes;
use crate::server::Connection;
use crate::visitors::denials::Denials;
use axum::body::{Body, to_bytes};
use axum::extract::ConnectInfo;
use axum::http::{Method, Request, StatusCode};
use isthmus_advice::observation::{Observation, Observations};
use isthmus_advice::rejection::Unavailable;
use isthmus_advice::snapshots::held::HeldImage;
use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_api::{
    KeptOut, KvdbView, LinkAction, LinkChange, LinkRuntime, LinkState, ReplicaProgress,
    SlowReplica, VolumeRole, VolumeRuntime,
};
use isthmus_catalog::{
    Answer, Catalog, Cause, ClusterCommand, Command, DomainRecord, DomainRole, DomainState, Level,
    Lineage, NodeCommand, NodeEntry, ReplicaCommand, RequestId,
};
use isthmus_engine::{DomainId, Incarnation, NodeId, ReplicaId, VolumeId};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use test_openapi::Description;
use tower::ServiceExt;

/// Two data nodes and a witness; all answer unless said otherwise.
pub struct Memory {
    pub catalog: Mutex<Catalog>,
    pub observations: Mutex<Observations>,
    quorum: Mutex<bool>,
    /// What this node has applied, while it is behind.
    behind: Mutex<Option<Catalog>>,
    /// What this node was told to change to.
    change: Mutex<Option<Change>>,
    link_action: Mutex<LinkAction>,
    /// What each node holds of snapshots.
    images: Mutex<BTreeMap<NodeId, Vec<HeldImage>>>,
    /// What each node has against new replicas and snapshots.
    objections: Mutex<Objections>,
}

pub const NODES: [(u32, &str, &str); 3] = [
    (1, "a1", "site-a"),
    (2, "b1", "site-b"),
    (3, "w1", "witness"),
];

pub fn runtime(node: u32) -> NodeTelemetry {
    NodeTelemetry {
        snapshots_read: Vec::new(),
        encrypted: None,
        transfers: Vec::new(),
        secret_keys: Vec::new(),
        failover: None,
        node,
        name: NODES[node as usize - 1].1.to_owned(),
        version: "0".to_owned(),
        incarnation: Incarnation(u64::from(node)).to_string(),
        starts: 1,
        uptime_seconds: 1,
        observed_at_ms: 1,
        kvdb: KvdbView::default(),
        acted_on_revision: u64::MAX,
        https_url: None,
        https_aliases: Vec::new(),
        nbds_address: None,
        clients: None,
        volumes: Vec::new(),
        sessions: Some(Vec::new()),
        updates_waiting: Vec::new(),
        links: Vec::new(),
        terms: None,
        certificates: None,
        freezes: Vec::new(),
        problems: Vec::new(),
        store_bytes_total: Some(1000),
        store_bytes_used: Some(400),
        store_bytes_free: Some(600 + u64::from(node)),
    }
}

pub fn heard(runtime: NodeTelemetry) -> Observation {
    Observation {
        runtime: Some(runtime),
        heard_at_ms: Some(1),
        answers: true,
        ..Observation::default()
    }
}

pub fn apply(catalog: &mut Catalog, number: u64, command: Command) -> Answer {
    let cause = Cause {
        who: "test".to_owned(),
        why: String::new(),
        at_ms: 1_000,
    };
    catalog.apply(&isthmus_catalog::Request {
        id: RequestId { client: 1, number },
        cause,
        command,
    })
}

/// A formed cluster whose nodes have registered.
pub fn formed() -> Catalog {
    let mut catalog = Catalog::default();
    let domains = NODES.map(|(id, _, domain)| {
        let role = if id == 3 {
            DomainRole::Witness
        } else {
            DomainRole::Data
        };
        let record = DomainRecord {
            name: domain.to_owned(),
            role,
            state: DomainState::Active,
            since_ms: 1_000,
            created_ms: 1_000,
        };
        (DomainId(id), record)
    });
    let nodes = NODES.map(|(id, name, _)| {
        let record = NodeEntry {
            name: name.to_owned(),
            domain: DomainId(id),
            peer_address: format!("127.0.0.1:{}", 9539 + id),
            api_address: format!("127.0.0.1:{}", 9439 + id),
            nbd_address: (id != 3).then(|| format!("127.0.0.1:{}", 10808 + id)),
        };
        (NodeId(id), record)
    });
    let form = Command::Cluster(ClusterCommand::Form {
        cluster_name: "test".to_owned(),
        cluster_id: 7,
        domains: domains.to_vec(),
        nodes: nodes.to_vec(),
        level: Level::FIRST,
    });
    assert_eq!(apply(&mut catalog, 1, form), Answer::Done);
    for (id, ..) in NODES {
        let started = Command::Node(NodeCommand::Started {
            node: NodeId(id),
            incarnation: Incarnation(u64::from(id)),
            starts: 1,
            boot: None,
        });
        assert!(!matches!(
            apply(&mut catalog, 1 + u64::from(id), started),
            Answer::Refused(_)
        ));
    }
    catalog
}

impl Memory {
    fn new() -> Arc<Memory> {
        let observations = NODES.map(|(id, ..)| (NodeId(id), heard(runtime(id))));
        Arc::new(Memory {
            catalog: Mutex::new(formed()),
            observations: Mutex::new(observations.into()),
            quorum: Mutex::new(true),
            behind: Mutex::new(None),
            change: Mutex::new(None),
            link_action: Mutex::default(),
            images: Mutex::default(),
            objections: Mutex::default(),
        })
    }

    fn silence(&self, node: u32) {
        self.observations
            .lock()
            .get_mut(&NodeId(node))
            .unwrap()
            .answers = false;
    }
}

#[async_trait::async_trait]
impl ClusterAccess for Memory {
    async fn propose(
        &self,
        id: RequestId,
        cause: Cause,
        command: Command,
    ) -> Result<Answer, Unavailable> {
        self.confirmed(SHOWN_WITHIN).await?;
        Ok(self
            .catalog
            .lock()
            .apply(&isthmus_catalog::Request { id, cause, command }))
    }

    async fn confirmed(&self, _within: Duration) -> Result<Arc<Catalog>, Unavailable> {
        if *self.quorum.lock() {
            *self.behind.lock() = None;
            Ok(self.local())
        } else {
            Err(Unavailable("no majority".to_owned()))
        }
    }

    fn local(&self) -> Arc<Catalog> {
        let behind = self.behind.lock().clone();
        Arc::new(behind.unwrap_or_else(|| self.catalog.lock().clone()))
    }

    fn kvdb(&self) -> KvdbView {
        KvdbView {
            leader: Some(1),
            term: 1,
            voters: vec![1, 2, 3],
            revision: self.catalog.lock().revision,
            ..KvdbView::default()
        }
    }

    async fn observe(&self) -> Observations {
        self.observations.lock().clone()
    }

    fn heard(&self) -> Observations {
        self.observations.lock().clone()
    }

    async fn latencies(&self, _: Option<VolumeId>) -> Vec<isthmus_api::LatencySeries> {
        Vec::new()
    }

    async fn past_events(&self) -> Vec<isthmus_advice::timeline::NodeEvent> {
        Vec::new()
    }

    async fn scrub(&self, node: NodeId, _: VolumeId) -> isthmus_api::ScrubOutcome {
        match self.observations.lock()[&node].said() {
            Some(_) => isthmus_api::ScrubOutcome::Started,
            None => isthmus_api::ScrubOutcome::Unreachable,
        }
    }

    async fn metrics(&self) -> Arc<str> {
        "isthmus_node_info 1\n".into()
    }

    async fn own_runtime(&self) -> NodeTelemetry {
        runtime(1)
    }

    async fn objections(&self, nodes: BTreeSet<NodeId>, _: Question) -> Objections {
        let mut objections = self.objections.lock().clone();
        objections.retain(|node, _| nodes.contains(node));
        objections
    }

    async fn awaited(&self, _: Duration, _: &Condition<'_>) -> Arc<Catalog> {
        self.local()
    }

    async fn about_images(&self, node: NodeId, question: ImageQuestion) -> Option<ImageAnswer> {
        self.observations.lock()[&node].said()?;
        let held = self.images.lock().get(&node).cloned().unwrap_or_default();
        Some(snapshots::answer(node, held, question))
    }

    async fn diagnostics(&self, node: NodeId) -> Result<isthmus_api::Diagnostics, String> {
        Err(format!("{node} keeps none"))
    }

    async fn about_certificates(&self, _: NodeId, _: Call) -> Reply {
        Ok(String::new())
    }

    fn keep_deleted(&self) -> Duration {
        Duration::from_secs(86_400)
    }

    fn link_action(&self) -> LinkAction {
        *self.link_action.lock()
    }

    fn this_node(&self) -> NodeId {
        NodeId(1)
    }

    fn lineage(&self) -> Lineage {
        self.catalog.lock().lineage.clone()
    }

    fn cluster_id(&self) -> u64 {
        self.catalog.lock().cluster_id
    }

    fn change_generation(&self, change: Change) -> bool {
        self.change.lock().replace(change).is_none()
    }
}

/// As on loopback.
fn router(memory: Arc<Memory>, client: u64) -> axum::Router {
    router_for(Audience::Machine, memory, client)
}

fn router_for(audience: Audience, memory: Arc<Memory>, client: u64) -> axum::Router {
    let entrance = Entrance {
        audience,
        denials: Denials::channel().0,
        authority: "no such file".into(),
    };
    let connection = ConnectInfo(Connection::new([127, 0, 0, 1].into()));
    routes::router(memory, client, entrance).layer(axum::Extension(connection))
}

/// Every answer is what the API's description says.
async fn send(memory: &Arc<Memory>, request: Request<Body>) -> (StatusCode, Value) {
    let (method, path) = (request.method().clone(), request.uri().to_string());
    // Each router counts its own requests from 1.
    let client = 1000 + memory.local().revision;
    let response = router(Arc::clone(memory), client)
        .oneshot(request)
        .await
        .unwrap();
    let status = response.status();
    let bytes = to_bytes(response.into_body(), 1 << 20).await.unwrap();
    let answer = serde_json::from_slice(&bytes).unwrap_or(Value::Null);
    if method != Method::HEAD && path != "/metrics" {
        if status.as_u16() >= 400 && !crate::input::is_kubernetes_path(&path) {
            let code = answer["code"].as_str();
            assert!(code.is_some_and(|it| it != "other"), "{path}: {answer}");
        }
        let description = Description::generated();
        let differences = match status.is_success() || !crate::input::is_kubernetes_path(&path) {
            true => {
                description.answer_differences(method.as_str(), &path, status.as_u16(), &answer)
            }
            false => description.differences("KubernetesStatus", &answer),
        };
        assert!(
            differences.is_empty(),
            "{method} {path}: {status}\n{answer:#}\n{differences:#?}"
        );
    }
    (status, answer)
}

async fn get(memory: &Arc<Memory>, path: &str) -> (StatusCode, Value) {
    let request = Request::get(path)
        .header("host", "127.0.0.1:9440")
        .body(Body::empty())
        .unwrap();
    send(memory, request).await
}

async fn post(memory: &Arc<Memory>, path: &str, id: &str, body: Value) -> (StatusCode, Value) {
    let request = Request::post(path)
        .header("host", "localhost:9440")
        .header("content-type", "application/json")
        .header("isthmus-request-id", id)
        .body(Body::from(body.to_string()))
        .unwrap();
    send(memory, request).await
}

fn id(number: u32) -> String {
    format!("00000000000000aa-{number}")
}

async fn with_volume() -> Arc<Memory> {
    let memory = Memory::new();
    let (status, made) = post(
        &memory,
        "/v1/volumes",
        &id(1),
        json!({"name": "demo", "bytes": 1 << 30}),
    )
    .await;
    assert_eq!(
        (status, &made["name"]),
        (StatusCode::CREATED, &json!("demo")),
        "{made}"
    );
    memory
}

#[tokio::test]
async fn a_repeated_creation_is_applied_once() {
    let memory = with_volume().await;
    let wanted = json!({"name": "demo", "bytes": 1 << 30});
    assert_eq!(
        post(&memory, "/v1/volumes", &id(1), wanted.clone()).await.0,
        StatusCode::CREATED
    );
    assert_eq!(memory.catalog.lock().volumes.len(), 1);
    let (status, error) = post(&memory, "/v1/volumes", &id(2), wanted).await;
    assert_eq!(status, StatusCode::CONFLICT, "{error}");
}

#[tokio::test]
async fn a_repeated_deletion_is_still_a_success() {
    let memory = with_volume().await;
    let delete = |number| {
        let request = Request::delete("/v1/volumes/demo")
            .header("host", "[::1]")
            .header("isthmus-request-id", id(number));
        request.body(Body::empty()).unwrap()
    };
    assert_eq!(send(&memory, delete(2)).await.0, StatusCode::OK);
    assert_eq!(send(&memory, delete(2)).await.0, StatusCode::OK);
    assert_eq!(send(&memory, delete(3)).await.0, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn a_volume_is_deleted_though_its_primary_brings_another_replica_back() {
    let memory = with_volume().await;
    let volume = *memory.catalog.lock().volumes.keys().next().unwrap();
    let [a1, b1] = [1, 2].map(|id| ReplicaId {
        node: NodeId(id),
        incarnation: Incarnation(u64::from(id)),
    });
    lose_b1(&mut memory.catalog.lock(), volume, a1, b1);
    serving_at_a1(&memory);
    let delete = |number| {
        let request = Request::delete("/v1/volumes/demo")
            .header("host", "[::1]")
            .header("isthmus-request-id", id(number));
        request.body(Body::empty()).unwrap()
    };
    assert_eq!(send(&memory, delete(2)).await.0, StatusCode::CONFLICT);
    {
        let mut observations = memory.observations.lock();
        let said = observations.get_mut(&NodeId(1)).unwrap();
        said.runtime.as_mut().unwrap().volumes[0].clients = 0;
    }
    assert_eq!(send(&memory, delete(3)).await.0, StatusCode::OK);
}

#[tokio::test]
async fn a_publication_stays_while_its_holder_has_a_replica_and_forwards_a_client() {
    for (verb, node) in [("publish", "a1"), ("unpublish", "b1")] {
        let memory = with_volume().await;
        let to_b1 = json!({"node": "b1"});
        let (status, _) = post(&memory, "/v1/volumes/demo/publish", &id(2), to_b1).await;
        assert_eq!(status, StatusCode::OK);
        // As after b1's disk hung: a1 is the primary, and serves b1's client.
        {
            let mut catalog = memory.catalog.lock();
            let volume = *catalog.volumes.keys().next().unwrap();
            let mut record = catalog.volumes[&volume].clone();
            (record.primary, record.opened) = (record.in_sync.first().copied(), true);
            catalog.volumes.insert(volume, record);
        }
        serving_at_a1(&memory);
        let (path, body) = (format!("/v1/volumes/demo/{verb}"), json!({"node": node}));
        let (status, error) = post(&memory, &path, &id(3), body.clone()).await;
        assert_eq!(status, StatusCode::CONFLICT, "{verb}: {error}");
        let next = error["next"].as_str().unwrap();
        assert!(next.starts_with("disconnect its clients"), "{error}");
        memory
            .observations
            .lock()
            .insert(NodeId(1), heard(runtime(1)));
        let (status, shown) = post(&memory, &path, &id(4), body).await;
        assert_eq!(status, StatusCode::OK, "{verb}: {shown}");
    }
}

#[tokio::test]
async fn wrong_input_is_refused_with_the_name_of_its_field() {
    let memory = Memory::new();
    for (body, field) in [
        (json!({"name": "UPPER", "bytes": 4096}), "name"),
        (json!({"name": "demo", "bytes": 1000}), "bytes"),
        (json!({"name": "demo", "bytes": "big"}), "bytes"),
        (
            json!({"name": "demo", "bytes": 4096, "block_bytes": 1024}),
            "block_bytes",
        ),
        (json!({"name": "demo", "bytes": 4096, "sise": 1}), "sise"),
        (
            json!({"name": "demo", "bytes": 4096, "preferred_domain": "witness"}),
            "preferred_domain",
        ),
    ] {
        let (status, error) = post(&memory, "/v1/volumes", &id(1), body).await;
        assert_eq!(status, StatusCode::BAD_REQUEST);
        assert!(
            error["error"].as_str().unwrap().starts_with(field),
            "{error}"
        );
    }
    let (status, error) = post(
        &memory,
        "/v1/volumes",
        "nonsense",
        json!({"name": "demo", "bytes": 4096}),
    )
    .await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{error}");
    assert!(memory.catalog.lock().volumes.is_empty());
}

#[tokio::test]
async fn what_a_web_page_could_send_is_refused() {
    let memory = with_volume().await;
    let rebound = Request::get("/v1/status")
        .header("host", "evil.example:9440")
        .body(Body::empty())
        .unwrap();
    assert_eq!(send(&memory, rebound).await.0, StatusCode::FORBIDDEN);
    let simple = Request::post("/v1/clusterdomains/site-a/deactivate")
        .header("host", "127.0.0.1")
        .body(Body::from("{}"))
        .unwrap();
    assert_eq!(
        send(&memory, simple).await.0,
        StatusCode::UNSUPPORTED_MEDIA_TYPE
    );
    let long = post(
        &memory,
        "/v1/volumes",
        &id(5),
        json!({"name": "x".repeat(100_000)}),
    )
    .await;
    assert_eq!(long.0, StatusCode::PAYLOAD_TOO_LARGE);
}

#[tokio::test]
async fn unknown_things_are_not_found() {
    let memory = Memory::new();
    let (status, error) = post(
        &memory,
        "/v1/clusterdomains/nowhere/activate",
        &id(1),
        json!({}),
    )
    .await;
    assert_eq!(
        (status, &error["error"]),
        (
            StatusCode::NOT_FOUND,
            &json!("provided cluster domain nowhere not found")
        )
    );
    assert_eq!(
        get(&memory, "/v1/volumes/none").await.0,
        StatusCode::NOT_FOUND
    );
    assert_eq!(get(&memory, "/v2").await.0, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn without_quorum_reads_say_so_and_changes_are_refused_with_what_to_do() {
    let memory = with_volume().await;
    *memory.quorum.lock() = false;
    let (status, error) = post(
        &memory,
        "/v1/clusterdomains/site-a/deactivate",
        &id(2),
        json!({}),
    )
    .await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(
        error["next"]
            .as_str()
            .unwrap()
            .contains("domain-ctl status"),
        "{error}"
    );
    // What this node does not know may be there all the same.
    let (status, _) = get(&memory, "/v1/volumes/other").await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    let (status, list) = get(&memory, "/v1/volumes").await;
    assert_eq!(
        (status, &list["observed"]["confirmed"]),
        (StatusCode::OK, &json!(false))
    );
    assert_eq!(list["items"][0]["sync_status"], json!("SyncStatusUnknown"));
    let (_, verdict) = get(&memory, "/v1/status").await;
    assert_eq!(verdict["site_loss"][0]["zero_data_loss"], json!(false));
}

#[tokio::test]
async fn a_resync_shows_its_progress_as_the_primary_tells_it() {
    let memory = with_volume().await;
    let volume = *memory.catalog.lock().volumes.keys().next().unwrap();
    let a1 = ReplicaId {
        node: NodeId(1),
        incarnation: Incarnation(1),
    };
    let b1 = ReplicaId {
        node: NodeId(2),
        incarnation: Incarnation(2),
    };
    lose_b1(&mut memory.catalog.lock(), volume, a1, b1);
    let mut said = runtime(1);
    let absent = ReplicaProgress {
        node: 2,
        resyncing: true,
        dirty_bytes: 400,
        done_bytes: 100,
        total_bytes: 400,
        bytes_per_second: 50,
        since_ms: Some(5),
        slow: None,
    };
    said.volumes.push(VolumeRuntime {
        role: VolumeRole::Primary,
        may_serve: true,
        clients: 1,
        absent: vec![absent],
        ..idle(volume)
    });
    memory.observations.lock().insert(NodeId(1), heard(said));
    let (_, shown) = get(&memory, "/v1/volumes/demo").await;
    assert_eq!(
        (&shown["service"], &shown["sync_status"]),
        (&json!("Serving"), &json!("SyncInProgress")),
        "{shown}"
    );
    assert_eq!(shown["replicas"][1]["seconds_left"], json!(6), "{shown}");
    memory.silence(1);
    let (_, shown) = get(&memory, "/v1/volumes/demo").await;
    assert_eq!(
        (&shown["service"], &shown["replicas"][1]["state"]),
        (&json!("Unknown"), &json!("Unknown")),
        "{shown}"
    );
}

#[tokio::test]
async fn a_replica_that_nobody_waits_for_says_why_since_when_and_until_when() {
    let memory = with_volume().await;
    let volume = *memory.catalog.lock().volumes.keys().next().unwrap();
    let replica = |node: u32| ReplicaId {
        node: NodeId(node),
        incarnation: Incarnation(node.into()),
    };
    lose_b1(&mut memory.catalog.lock(), volume, replica(1), replica(2));
    let mut said = runtime(1);
    let absent = ReplicaProgress {
        node: 2,
        resyncing: true,
        dirty_bytes: 400,
        done_bytes: 400,
        total_bytes: 400,
        bytes_per_second: 0,
        since_ms: None,
        slow: Some(SlowReplica {
            since_ms: 51_131_000,
            back_in_ms: 14_200,
        }),
    };
    said.volumes.push(VolumeRuntime {
        role: VolumeRole::Primary,
        may_serve: true,
        absent: vec![absent],
        ..idle(volume)
    });
    memory.observations.lock().insert(NodeId(1), heard(said));
    let (_, shown) = get(&memory, "/v1/volumes/demo").await;
    let reason = shown["replicas"][1]["reason"].as_str().unwrap();
    assert!(
        reason.contains("slow since 1970-01-01 14:12:11 UTC") && reason.contains("for 15 s"),
        "{reason}"
    );
}

#[tokio::test]
async fn prometheus_is_answered_in_its_text_format() {
    let memory = Memory::new();
    let request = Request::get("/metrics").header("host", "localhost");
    let request = request.body(Body::empty()).unwrap();
    let response = router(Arc::clone(&memory), 99)
        .oneshot(request)
        .await
        .unwrap();
    let kind = response.headers()["content-type"].to_str().unwrap();
    assert!(kind.starts_with("text/plain; version=0.0.4"), "{kind}");
    let bytes = to_bytes(response.into_body(), 1 << 20).await.unwrap();
    assert_eq!(bytes, "isthmus_node_info 1\n");
}

#[tokio::test]
async fn a_node_shows_its_own_room_and_none_when_it_does_not_answer() {
    let memory = Memory::new();
    memory.silence(2);
    let (_, nodes) = get(&memory, "/v1/nodes").await;
    assert_eq!(nodes["items"][0]["store_bytes_total"], json!(1000));
    assert_eq!(nodes["items"][0]["store_bytes_free"], json!(601));
    assert_eq!(nodes["items"][2]["store_bytes_free"], json!(603));
    let silent = nodes["items"][1].as_object().unwrap();
    assert!(!silent.contains_key("store_bytes_total"), "{nodes}");
    assert!(!silent.contains_key("store_bytes_free"), "{nodes}");
}

/// a1 says that it serves the only volume, and what b1 lacks.
fn serving_at_a1(memory: &Memory) {
    let volume = *memory.catalog.lock().volumes.keys().next().unwrap();
    let mut observations = memory.observations.lock();
    let said = observations.get_mut(&NodeId(1)).unwrap();
    said.runtime.as_mut().unwrap().volumes = vec![VolumeRuntime {
        role: VolumeRole::Primary,
        may_serve: true,
        clients: 1,
        ..idle(volume)
    }];
}

/// What a node says of a replica that nobody uses.
fn idle(volume: VolumeId) -> VolumeRuntime {
    VolumeRuntime {
        schedule_bytes: [].into(),
        volume: volume.0,
        epoch: (0, 3),
        role: VolumeRole::Idle,
        may_serve: false,
        committed_seq: 1,
        last_epoch: (0, 0),
        last_seq: 0,
        whole: true,
        clients: 0,
        welcomed: false,
        absent: Vec::new(),
        moved_bytes: 0,
        used_bytes: None,
        images: None,
        reason: String::new(),
        frozen_since_ms: None,
        overdue: None,
        grants: Vec::new(),
        disk: isthmus_api::DiskState::default(),
    }
}

/// a1 becomes primary, serves, and goes on without b1.
pub fn lose_b1(catalog: &mut Catalog, volume: VolumeId, a1: ReplicaId, b1: ReplicaId) {
    let expected = catalog.volumes[&volume].epoch;
    apply(
        catalog,
        100,
        Command::Replica(ReplicaCommand::Promote {
            volume,
            expected,
            candidate: a1,
        }),
    );
    let epoch = catalog.volumes[&volume].epoch;
    apply(
        catalog,
        101,
        Command::Replica(ReplicaCommand::Opened {
            volume,
            epoch,
            primary: a1,
        }),
    );
    let answer = apply(
        catalog,
        102,
        Command::Replica(ReplicaCommand::Shrink {
            volume,
            epoch,
            primary: a1,
            leaving: [b1].into(),
            committed: None,
        }),
    );
    assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
}

#[tokio::test]
async fn the_description_names_exactly_the_routes_that_are_there() {
    let memory = Memory::new();
    let unknown = get(&memory, "/v1/nothing").await.1;
    assert_eq!(unknown["code"], "unknown-path");
    // Clients of 0.3 match this sentence.
    assert_eq!(unknown["error"], "there is no /v1/nothing in this API");
    let document = get(&memory, "/v1/openapi.json").await.1;
    let paths = document["paths"].as_object().unwrap();
    for (path, operations) in paths {
        let real = path.replace("{name}", "demo");
        for method in [
            Method::GET,
            Method::POST,
            Method::PUT,
            Method::DELETE,
            Method::PATCH,
        ] {
            let described = operations.get(method.as_str().to_lowercase()).is_some();
            let request = Request::builder()
                .method(&method)
                .uri(&real)
                .header("host", "127.0.0.1")
                .body(Body::empty())
                .unwrap();
            let status = send(&memory, request).await.0;
            assert_eq!(
                status != StatusCode::METHOD_NOT_ALLOWED,
                described,
                "{method} {path}: {status}"
            );
        }
        let unknown = format!("there is no {real} in this API");
        assert_ne!(
            get(&memory, &real).await.1["error"],
            json!(unknown),
            "{path}"
        );
    }
}
