//! Kubernetes events, which `kubectl describe` shows. Each is also a line in the log.

use crate::workers::subject;
use isthmus_resources::{Cluster, times};
use k8s_openapi::api::core::v1::{Event, EventSource};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{ObjectMeta, PostParams};
use kube::{Resource, ResourceExt};

/// Names that a message shows at most.
const NAMES_MAX: usize = 5;

/// Whether somebody should look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// No.
    Normal,
    /// Yes.
    Warning,
}

impl Severity {
    /// A warning unless all is well.
    pub const fn unless(is_well: bool) -> Severity {
        match is_well {
            true => Severity::Normal,
            false => Severity::Warning,
        }
    }
}

/// Records an event. If that fails, the log still has it.
pub async fn record<K: Resource<DynamicType = ()>>(
    cluster: &Cluster,
    object: &K,
    severity: Severity,
    reason: &str,
    text: &str,
) {
    let subject = subject(object);
    match severity {
        Severity::Normal => tracing::info!(subject, reason, text),
        Severity::Warning => tracing::warn!(subject, reason, text),
    }
    let now = Some(Time(times::now()));
    let unique = format!("{:x}", jiff::Timestamp::now().as_nanosecond());
    let event = Event {
        metadata: ObjectMeta {
            name: Some(times::name(&object.name_any(), &unique)),
            ..ObjectMeta::default()
        },
        involved_object: object.object_ref(&()),
        type_: Some(format!("{severity:?}")),
        reason: Some(reason.to_owned()),
        message: Some(text.to_owned()),
        count: Some(1),
        first_timestamp: now.clone(),
        last_timestamp: now,
        source: Some(EventSource {
            component: Some("isthmus-operator".to_owned()),
            host: None,
        }),
        ..Event::default()
    };
    let namespace = object.namespace().unwrap_or_else(|| "default".to_owned());
    if let Err(error) = cluster
        .within(&namespace)
        .create(&PostParams::default(), &event)
        .await
    {
        tracing::warn!(subject, %error, "can't record the event");
    }
}

/// The first few of a list, for a message.
pub fn some_of(all: &[String]) -> String {
    let shown = all[..all.len().min(NAMES_MAX)].join("; ");
    match all.len().saturating_sub(NAMES_MAX) {
        0 => shown,
        more => format!("{shown}; and {more} more"),
    }
}
