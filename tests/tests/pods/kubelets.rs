//! `docs/kubernetes/kubernetes.md`, run as written, while PostgreSQL commits rows. Every confirmed row must survive each step.

mod chart;
mod database;
mod regions;
mod rig;

use database::Database;
use rig::Rig;
use tests::host::page;

const IN_SYNC: &str = "domain-ctl get cds | grep InSync.*InSync";

#[test]
fn the_walk_through_moves_a_database_between_sites_without_losing_a_row() {
    let mut rig = Rig::start();
    let step = |rig: &Rig, name: &str| rig.desk.run(&page("kubernetes/kubernetes", name));
    step(&rig, "claim");
    let database = Database::create(&rig);
    database.check_at(&rig, "source");
    step(&rig, "pair");
    rig.desk
        .until("domain-ctl get clusterpair -n blue --context source | grep Ready");
    rig.desk.until(&page("kubernetes/kubernetes", "schedule"));
    rig.desk
        .until("domain-ctl get migrations -n blue --context source | grep Successful");
    rules_lock_the_database(&rig);

    for is_lost in [false, true] {
        rig.desk.until(IN_SYNC);
        if is_lost {
            rig.source.power_off();
        }
        step(&rig, "fail over");
        database.check_at(&rig, "destination");
        if is_lost {
            rig.source.power_on();
            rig.desk
                .until("domain-ctl get clusterpair -n blue --context source | grep Ready");
        }
        step(&rig, "fail back");
        database.check_at(&rig, "source");
    }

    the_driver_is_updated(&rig);
    database.check_at(&rig, "source");
    a_dead_attachment_gets_its_pod_replaced(&rig);
    database.check_at(&rig, "source");
    // The old driver has staged this volume.
    rig.desk
        .run("kubectl --context source -n blue scale deployment/web --replicas 0");
    rig.desk
        .until("[ $(kubectl --context source get volumeattachments -o name | wc -l) = 1 ]");
}

/// The rules are in `database.yaml`. They fail unless the lock holds, and is released afterwards.
fn rules_lock_the_database(rig: &Rig) {
    rig.desk.run(
        "domain-ctl create migrations locked -c remotecluster --namespaces blue -n blue --context source -a=false \
         --preExecRule lock --postExecRule unlocked --wait --timeout 2m",
    );
    rig.desk
        .run("kubectl --context source exec -n blue db-0 -c client -- psql -c 'table unlocked'");
}

fn the_driver_is_updated(rig: &Rig) {
    let kubectl = "kubectl --context source -n isthmus-system";
    let pods = format!(
        "{kubectl} get pods -l 'app in (isthmus-csi-node, isthmus-csi-controller)' -o name"
    );
    let old = rig.desk.run(&pods).replace('\n', " ");
    rig.desk.run(&format!(
        "{kubectl} rollout restart daemonset/isthmus-csi-node deployment/isthmus-csi-controller
         {kubectl} wait --for delete --timeout 2m {old}"
    ));
    rig.until_driver_runs("source");
}

fn a_dead_attachment_gets_its_pod_replaced(rig: &Rig) {
    let kubectl = "kubectl --context source -n blue";
    let uid = format!("{kubectl} get pod db-0 -o jsonpath={{.metadata.uid}}");
    let old = rig.desk.run(&uid);
    let volume = rig.desk.run(&format!(
        "{kubectl} get pvc data-db-0 -o jsonpath={{.spec.volumeName}}"
    ));
    rig.source.run(&format!(
        "systemctl kill --signal KILL isthmus-attached-{volume}"
    ));
    rig.desk
        .until(&format!("{kubectl} get events | grep VolumeAttachmentDied"));
    rig.desk.until(&format!("{uid} | grep -v {old}"));
}
