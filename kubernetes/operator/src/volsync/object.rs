//! The fields of VolSync's two kinds that an external provider uses. VolSync owns the definitions.
//!
//! Times stay text, so that no object of another provider can fail to parse. Other fields are dropped, so never replace a whole object.

use isthmus_resources::kind::Kind;
use jiff::Timestamp;
use kube::core::{NamespaceResourceScope, ObjectMeta, TypeMeta};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The one condition that VolSync's objects have.
const SYNCHRONIZING: &str = "Synchronizing";
/// The fields of the spec that select one of VolSync's own methods.
const METHODS: [&str; 5] = ["rclone", "restic", "rsync", "rsyncTLS", "syncthing"];

/// A ReplicationSource.
pub type Source = Replication<true>;
/// A ReplicationDestination.
pub type Destination = Replication<false>;

/// An object of either kind.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Replication<const IS_SOURCE: bool> {
    #[serde(flatten)]
    pub types: TypeMeta,
    pub metadata: ObjectMeta,
    #[serde(default)]
    pub spec: Spec,
    #[serde(default)]
    pub status: Status,
}

/// The object's spec.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Spec {
    /// Only in a source.
    #[serde(rename = "sourcePVC", skip_serializing_if = "String::is_empty")]
    pub claim: String,
    pub trigger: TriggerSpec,
    pub paused: bool,
    pub external: External,
    #[serde(flatten)]
    pub others: BTreeMap<String, Value>,
}

/// When to synchronize. An empty field counts as absent.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TriggerSpec {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub schedule: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub manual: String,
}

/// The provider and its settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct External {
    pub provider: String,
    pub parameters: BTreeMap<String, String>,
}

/// One of this operator's providers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Provider {
    /// `isthmus.dev/peer`.
    Peer,
    /// `isthmus.dev/restic`.
    Restic,
}

/// What has happened so far.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Status {
    /// The end of the last successful sync.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_sync_time: Option<String>,
    /// Set exactly while a sync runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_sync_start_time: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_sync_duration: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_sync_time: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_manual_sync: Option<String>,
    /// Only in a destination.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_image: Option<Image>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_mover_status: Option<MoverStatus>,
    /// Keys that begin with `sync` belong to the running sync.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub external: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// Names a VolumeSnapshot or a claim in the object's namespace.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Image {
    pub api_group: String,
    pub kind: String,
    pub name: String,
}

/// How the last attempt ended.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct MoverStatus {
    /// `Successful` or `Failed`.
    pub result: String,
    pub logs: String,
}

/// A Kubernetes condition.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Condition {
    #[serde(rename = "type")]
    kind: String,
    status: String,
    reason: String,
    message: String,
    last_transition_time: String,
}

/// The state that the condition `Synchronizing` shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    SyncInProgress,
    CleaningUp,
    WaitingForSchedule,
    WaitingForManual,
    Paused,
    Error(String),
}

impl Spec {
    /// The provider, if it is one of ours.
    pub fn provider(&self) -> Option<Provider> {
        match self.external.provider.as_str() {
            "isthmus.dev/peer" => Some(Provider::Peer),
            "isthmus.dev/restic" => Some(Provider::Restic),
            _ => None,
        }
    }

    /// One of VolSync's own methods, if the spec has one. VolSync then writes the status.
    pub fn built_in_method(&self) -> Option<&'static str> {
        METHODS.into_iter().find(|it| self.others.contains_key(*it))
    }
}

impl Status {
    /// Whether the condition shows an error.
    pub fn shows_error(&self) -> bool {
        let mut conditions = self.conditions.iter();
        conditions.any(|it| it.kind == SYNCHRONIZING && it.reason == "Error")
    }

    /// Sets the condition.
    pub fn show(&mut self, state: &State, now: Timestamp) {
        let (reason, message) = match state {
            State::SyncInProgress => ("SyncInProgress", "Synchronization in-progress"),
            State::CleaningUp => ("CleaningUp", "Cleaning up"),
            State::WaitingForSchedule => (
                "WaitingForSchedule",
                "Waiting for next scheduled synchronization",
            ),
            State::WaitingForManual => ("WaitingForManual", "Waiting for manual trigger"),
            State::Paused => ("Paused", "spec.paused is set"),
            State::Error(message) => ("Error", message.as_str()),
        };
        let status = match state {
            State::SyncInProgress => "True",
            _ => "False",
        };
        let mut conditions = self.conditions.iter();
        let unchanged = conditions.find(|it| it.kind == SYNCHRONIZING && it.status == status);
        let condition = Condition {
            kind: SYNCHRONIZING.to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: message.to_owned(),
            last_transition_time: unchanged
                .map_or_else(|| now.to_string(), |it| it.last_transition_time.clone()),
        };
        self.conditions.retain(|it| it.kind != SYNCHRONIZING);
        self.conditions.insert(0, condition);
    }
}

/// A time of the status.
pub fn time(field: Option<&str>) -> Option<Timestamp> {
    field?.parse().ok()
}

/// A time of the storage, which counts ms since 1970.
pub fn time_of_ms(ms: u64) -> Timestamp {
    let time = i64::try_from(ms).ok().map(Timestamp::from_millisecond);
    time.and_then(Result::ok).unwrap_or(Timestamp::MAX)
}

impl<const IS_SOURCE: bool> kube::Resource for Replication<IS_SOURCE> {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind((): &()) -> Cow<'_, str> {
        match IS_SOURCE {
            true => "ReplicationSource".into(),
            false => "ReplicationDestination".into(),
        }
    }
    fn group((): &()) -> Cow<'_, str> {
        "volsync.backube".into()
    }
    fn version((): &()) -> Cow<'_, str> {
        "v1alpha1".into()
    }
    fn plural((): &()) -> Cow<'_, str> {
        format!("{}s", Self::kind(&()).to_lowercase()).into()
    }
    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }
    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

impl<const IS_SOURCE: bool> Kind for Replication<IS_SOURCE> {
    const SCOPE: &'static str = "Namespaced";
    const SHORT_NAMES: &'static [&'static str] = &[];
    const COLUMNS: &'static [(&'static str, &'static str, &'static str)] = &[];

    fn named(name: &str) -> Self {
        Replication {
            types: TypeMeta::resource::<Self>(),
            metadata: ObjectMeta {
                name: Some(name.to_owned()),
                ..ObjectMeta::default()
            },
            ..Self::default()
        }
    }
}
