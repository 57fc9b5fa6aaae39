//! KubeVirt machines with the run strategy Manual. No field starts one, so an annotation says that it ran, and a request starts it.

use crate::kinds::MACHINE;
use crate::object::Object;
use crate::store;
use crate::workload::{self, WAS_RUNNING};
use isthmus_resources::{Cluster, Error};

/// Marks a manual machine that runs.
pub(crate) fn note_if_running(object: &mut Object) {
    if is_manual(object)
        && object.at(&["status", "created"]) == true
        && !workload::is_shut_down(object)
    {
        object.annotate(WAS_RUNNING, "true");
    }
}

/// An original whose site was lost has no mark, though its copy ran.
pub(crate) fn with_mark_of(original: &Object, copy: &Object) -> Object {
    let mut original = original.clone();
    if copy.is_marked(WAS_RUNNING) {
        original.annotate(WAS_RUNNING, "true");
    }
    original
}

/// Whether it has its strategy back, and still has to be started.
pub(crate) fn is_to_start(object: &Object) -> bool {
    is_manual(object) && object.is_marked(WAS_RUNNING)
}

pub(crate) async fn start(cluster: &Cluster, machine: &Object) -> Result<(), Error> {
    match store::start_machine(cluster, machine).await {
        // It runs already, or it is gone.
        Err(error) if matches!(error.code(), Some(404 | 409)) => {}
        outcome => outcome?,
    }
    let unmark = |it: &mut Object| {
        it.remove_annotation(WAS_RUNNING);
        Ok(())
    };
    store::edit(cluster, machine, &unmark).await.map(drop)
}

fn is_manual(object: &Object) -> bool {
    object.id() == MACHINE && object.at(&["spec", "runStrategy"]) == "Manual"
}
