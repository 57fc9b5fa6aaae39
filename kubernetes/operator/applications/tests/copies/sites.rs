//! Two clusters without controllers, and blocking forms of the crate's functions.

use crate::manifests::namespace;
use isthmus_applications::copy::{self, Change, Direction, Route, Stamp, Verb};
use isthmus_applications::scale::{self, Scope, Wish};
use isthmus_applications::{Error, Selection};
use isthmus_resources::Cluster;
use serde_json::{Value, json};
use std::ops::Deref;
use std::sync::LazyLock;
use test_kubernetes::Kubernetes;
use tokio::runtime::Runtime;

pub const START: Wish = Wish::Start { stopped_by: None };
pub const STOP: Wish = Wish::Stop { by: None };

pub fn wait<T>(future: impl Future<Output = T>) -> T {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("a runtime"));
    RUNTIME.block_on(future)
}

pub struct Site {
    server: Kubernetes,
    pub cluster: Cluster,
}

impl Deref for Site {
    type Target = Kubernetes;

    fn deref(&self) -> &Kubernetes {
        &self.server
    }
}

impl Site {
    pub fn empty() -> Site {
        let server = Kubernetes::start_without_controllers();
        let cluster = wait(Cluster::open(Some(&server.kubeconfig()), None)).expect("a cluster");
        Site { server, cluster }
    }

    pub fn with(objects: &[Value]) -> Site {
        let site = Site::empty();
        site.add(&[namespace("blue")]);
        site.add(objects);
        site
    }

    /// Gives the last one as it was stored.
    #[track_caller]
    pub fn add(&self, objects: &[Value]) -> Value {
        let mut last = Value::Null;
        for object in objects {
            last = self.apply_object(object).expect("a valid object");
        }
        last
    }

    #[track_caller]
    pub fn read(&self, kind: &str, name: &str) -> Value {
        self.get(kind, "blue", name).expect("the object exists")
    }

    pub fn has(&self, kind: &str, name: &str) -> bool {
        self.get(kind, "blue", name).is_ok()
    }

    #[track_caller]
    pub fn change(&self, kind: &str, name: &str, patch: Value) -> Value {
        self.patch(kind, "blue", name, &patch)
            .expect("a valid change")
    }

    #[track_caller]
    pub fn report(&self, kind: &str, name: &str, status: Value) {
        (self.patch_status(kind, "blue", name, &status)).expect("a valid status");
    }

    /// Deletes an object at once.
    #[track_caller]
    pub fn erase(&self, kind: &str, name: &str) {
        self.delete(kind, "blue", name).expect("the object exists");
        if self.has(kind, name) {
            self.change(kind, name, json!({"metadata": {"finalizers": null}}));
        }
    }

    /// How many changes were asked for so far.
    pub fn writes(&self) -> usize {
        self.requests()
            .iter()
            .filter(|request| request.is_write())
            .count()
    }

    pub fn steps(&self, selection: &Selection, wish: &Wish, scope: Scope) -> Vec<scale::Step> {
        wait(scale::plan(&self.cluster, selection, wish, scope)).expect("a plan")
    }

    /// Grants a wish for all of `blue`, and gives the lines.
    pub fn scale(&self, wish: &Wish) -> Vec<String> {
        let steps = self.steps(&blue(), wish, Scope::All);
        let lines = steps.iter().map(|step| wait(step.apply(&self.cluster)));
        lines.collect::<Result<_, _>>().expect("every step works")
    }
}

pub fn blue() -> Selection {
    Selection::everything(vec!["blue".to_owned()])
}

/// `blue` with these fields of a migration's spec.
pub fn selection(spec: Value) -> Selection {
    let spec = serde_json::from_value(spec).expect("a valid spec");
    Selection { spec, ..blue() }
}

pub fn route(from: &Site, to: &Site, direction: Direction) -> Route {
    Route {
        from: from.cluster.clone(),
        to: to.cluster.clone(),
        to_admin: None,
        direction,
    }
}

pub fn run(route: &Route, selection: &Selection) -> Result<Vec<Change>, Error> {
    let stamp = Stamp {
        migration: "move".to_owned(),
        namespace: "blue".to_owned(),
        time: jiff::Timestamp::now(),
    };
    wait(copy::run(route, selection, &stamp))
}

/// Copies forward; nothing may fail.
#[track_caller]
pub fn migrate(from: &Site, to: &Site, selection: &Selection) -> Vec<Change> {
    flawless(run(&route(from, to, Direction::Forward), selection))
}

/// Copies back; nothing may fail.
#[track_caller]
pub fn fail_back(from: &Site, to: &Site, selection: &Selection) -> Vec<Change> {
    flawless(run(&route(from, to, Direction::Back), selection))
}

#[track_caller]
fn flawless(outcome: Result<Vec<Change>, Error>) -> Vec<Change> {
    let changes = outcome.expect("the copy ends");
    assert_eq!(errors(&changes), [""; 0]);
    changes
}

/// The objects with this verb, sorted.
pub fn named(changes: &[Change], verb: Verb) -> Vec<String> {
    let chosen = changes
        .iter()
        .filter(|change| change.verb == verb && !change.is_groundwork());
    let mut names: Vec<String> = chosen.map(|change| change.object.to_string()).collect();
    names.sort();
    names
}

pub fn errors(changes: &[Change]) -> Vec<String> {
    let error = |change: &Change| Some(format!("{}: {}", change.object, change.error.as_ref()?));
    changes.iter().filter_map(error).collect()
}

/// An object's error or else its notes, as one text.
#[track_caller]
pub fn said(changes: &[Change], object: &str) -> String {
    let change = changes
        .iter()
        .find(|change| change.object.to_string() == object);
    let change = change.expect("the object is listed");
    change
        .error
        .clone()
        .unwrap_or_else(|| change.notes.join("; "))
}

/// One of stork's annotations.
pub fn mark<'a>(object: &'a Value, name: &str) -> &'a Value {
    &object["metadata"]["annotations"][format!("stork.libopenstorage.org/{name}")]
}

pub fn uid(object: &Value) -> &Value {
    &object["metadata"]["uid"]
}

/// An object without what every write changes.
pub fn content(mut object: Value) -> Value {
    for key in ["resourceVersion", "generation", "managedFields"] {
        object["metadata"][key] = Value::Null;
    }
    object["metadata"]["annotations"]["deprecated.daemonset.template.generation"] = Value::Null;
    object
}
