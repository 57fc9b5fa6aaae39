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

use test_kubernetes::Kubernetes;

#[test]
fn the_server_behaves_as_kubernetes_does() {
    let cluster = Kubernetes::start();
    cluster
        .apply("{apiVersion: v1, kind: Namespace, metadata: {name: blue}}")
        .unwrap();
    objects::versions_guard_writes(&cluster);
    objects::lists_are_selected_and_paged(&cluster);
    objects::watches_resume_and_end(&cluster);
    objects::managers_own_what_they_apply(&cluster);
    objects::finalizers_and_owners_decide_deletion(&cluster);
    kinds::workloads_have_generations_and_fixed_fields(&cluster);
    kinds::services_get_addresses_and_ports(&cluster);
    kinds::volumes_are_fixed_and_protected(&cluster);
    kinds::definitions_prune_default_and_check(&cluster);
    access::accounts_have_the_rights_of_their_bindings(&cluster);
    access::faults_end_and_objects_survive_a_stop(&cluster);
}
