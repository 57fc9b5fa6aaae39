//! The rules that the small server shares with the real one. Set `ISTHMUS_REAL_KUBERNETES` to check them against that.

#![allow(
    clippy::unwrap_used,
    reason = "a test may fail loudly in its helpers, too"
)]

#[path = "conformance/access.rs"]
mod access;
#[path = "conformance/kinds.rs"]
mod kinds;
#[path = "conformance/objects.rs"]
mod objects;
#[path = "conformance/steps.rs"]
mod steps;

use std::panic::{AssertUnwindSafe, catch_unwind};
use test_kubernetes::Kubernetes;

#[test]
fn the_server_behaves_as_kubernetes_does() {
    let cluster = Kubernetes::start();
    cluster
        .apply("{apiVersion: v1, kind: Namespace, metadata: {name: blue}}")
        .unwrap();
    let rules = [
        objects::versions_guard_writes,
        objects::lists_are_selected_and_paged,
        objects::watches_resume_and_end,
        objects::managers_own_what_they_apply,
        objects::finalizers_and_owners_decide_deletion,
        kinds::workloads_have_generations_and_fixed_fields,
        kinds::services_get_addresses_and_ports,
        kinds::volumes_are_fixed_and_protected,
        kinds::definitions_prune_default_and_check,
        access::accounts_have_the_rights_of_their_bindings,
        access::faults_end_and_objects_survive_a_stop,
    ];
    // The real server is slow to start, so one run shows all that differs.
    let is_broken =
        |rule: &&fn(&Kubernetes)| catch_unwind(AssertUnwindSafe(|| rule(&cluster))).is_err();
    assert_eq!(rules.iter().filter(is_broken).count(), 0, "see above");
}
