//! Volumes with the same trouble share one finding.

use crate::facts::Facts;
use isthmus_api::{Finding, VerdictLevel, Volume, timestamp};
use isthmus_engine::NodeId;
use std::collections::BTreeMap;

/// Names in one finding.
const NAMES_MAX: usize = 5;
/// Of these, in its text.
const NAMED_MAX: usize = 3;

/// What is wrong with one volume.
pub struct Ailment {
    pub level: VerdictLevel,
    /// What follows the volume's name. `[has|have]` gives a word for one volume and for several.
    pub text: String,
    pub next: String,
    pub since_ms: Option<u64>,
    pub node: Option<NodeId>,
    /// Of a resync: bytes done, bytes in all, bytes per second.
    pub progress: [u64; 3],
}

impl Ailment {
    pub fn new(level: VerdictLevel, text: impl Into<String>, next: impl Into<String>) -> Ailment {
        Ailment {
            level,
            text: text.into(),
            next: next.into(),
            since_ms: None,
            node: None,
            progress: [0; 3],
        }
    }

    pub fn at(self, node: NodeId, since_ms: Option<u64>) -> Ailment {
        Ailment {
            node: Some(node),
            since_ms,
            ..self
        }
    }
}

/// Ailments by their text, in the order in which they were first met.
#[derive(Default)]
pub struct Groups {
    list: Vec<Group>,
    places: BTreeMap<(String, Option<NodeId>), usize>,
}

struct Group {
    /// That of the first volume, with the earliest time and the progress of all.
    ailment: Ailment,
    names: Vec<String>,
    count: usize,
}

impl Groups {
    pub fn add(&mut self, volume: &Volume, ailment: Option<Ailment>) {
        let Some(ailment) = ailment else { return };
        let place = self.places.entry((ailment.text.clone(), ailment.node));
        let place = *place.or_insert(self.list.len());
        let Some(group) = self.list.get_mut(place) else {
            return self.list.push(Group {
                ailment,
                names: vec![volume.name.clone()],
                count: 1,
            });
        };
        let all = &mut group.ailment;
        all.since_ms = all.since_ms.into_iter().chain(ailment.since_ms).min();
        for (sum, part) in all.progress.iter_mut().zip(ailment.progress) {
            *sum = sum.saturating_add(part);
        }
        group.count += 1;
        if group.names.len() < NAMES_MAX {
            group.names.push(volume.name.clone());
        }
    }

    pub fn findings(self, facts: &Facts) -> impl Iterator<Item = Finding> {
        self.list.into_iter().map(|group| group.finding(facts))
    }
}

impl Group {
    fn finding(self, facts: &Facts) -> Finding {
        let Group {
            ailment,
            names,
            count,
        } = self;
        let subject = match names.split_last() {
            Some((last, [])) => last.clone(),
            Some((last, first)) if count <= NAMED_MAX => format!("{} and {last}", first.join(", ")),
            _ => format!("{count} volumes ({}, …)", names[..NAMED_MAX].join(", ")),
        };
        let (text, progress) = (inflected(&ailment.text, count), progress(ailment.progress));
        let domain = ailment.node.and_then(|node| facts.catalog.domain_of(node));
        Finding {
            level: ailment.level,
            text: format!("{subject} {text}{progress}"),
            since_ms: ailment.since_ms,
            next: ailment.next,
            volumes: names,
            domain: domain.map(|domain| facts.domain_name(domain)),
            node: ailment.node.map(|node| facts.node_name(node)),
        }
    }
}

/// The text with one side of each `[one|several]`.
fn inflected(text: &str, count: usize) -> String {
    let parts = text
        .split(['[', ']'])
        .map(|part| match part.split_once('|') {
            Some((one, _)) if count == 1 => one,
            Some((_, several)) => several,
            None => part,
        });
    parts.collect()
}

fn progress([done, total, per_second]: [u64; 3]) -> String {
    let Some(percent) = done.min(total).saturating_mul(100).checked_div(total) else {
        return String::new();
    };
    let left = total.saturating_sub(done).checked_div(per_second);
    let left = left.map(|seconds| timestamp::age(seconds.saturating_mul(1000), 0));
    let left = left.map_or_else(String::new, |left| format!(", {left} left"));
    format!(" ({percent} % done{left})")
}
