//! Machines with a node for each disk.

use crate::processes::attaching::machine::Machine;
use crate::processes::evacuation::{add_store, holders};
use crate::processes::rounds::{DEMO, SOON};
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use tests::Node::{A1, B1};
use tests::cluster::{Cluster, Options};
use tests::patience::wait_until;

fn words(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

#[track_caller]
fn refused(cluster: &Cluster, command: &str, why: &str) {
    let said = cluster.refused(&words(command));
    assert!(said.contains(why), "{said}");
}

fn until_status(cluster: &Cluster, text: &str) {
    wait_until(text, SOON, || {
        cluster.done(&["status"]).contains(text).then_some(())
    });
}

#[test]
fn a_machine_spreads_volumes_over_its_disks_and_is_evacuated_as_one() {
    let mut cluster = Cluster::start(&Options::with_volume(4 << 20));
    let disk = cluster.add_disk(A1, "d2");
    until_status(&cluster, "a1 (machine with 2 nodes)");
    refused(
        &cluster,
        "create volume two --size 4MiB --replicas 2",
        "need 2 machines",
    );
    refused(
        &cluster,
        "add replica volume demo --node a1-d2",
        "its machine has a replica",
    );
    let create = "create volume fast --size 4MiB --disk-selector";
    refused(&cluster, &format!("{create} tier:nvme"), "KEY=VALUE");
    refused(
        &cluster,
        &format!("{create} tier=nvme"),
        "domain-ctl label node",
    );
    cluster.done(&words("create volume second --size 4MiB"));
    assert_eq!(holders(&cluster, "second"), ["b1", "a1-d2"]);
    cluster.done(&words("label node a1-d2 tier=nvme"));
    cluster.done(&words("label node b1 tier=nvme"));
    cluster.done(&words(&format!("{create} tier=nvme")));
    assert_eq!(holders(&cluster, "fast"), ["b1", "a1-d2"]);

    let machine = Machine::new(&cluster, "a1", "fast");
    let device = File::options()
        .write(true)
        .open(machine.done("attach"))
        .unwrap();
    device.write_all_at(b"before", 0).unwrap();
    device.sync_all().unwrap();
    let listed = machine.listed().to_string();
    assert!(listed.contains("\"a1-d2\""), "{listed}");

    // The empty disk has the most room, but is on the same machine.
    let empty = cluster.add_disk(A1, "d3");
    refused(&cluster, "evacuate machine none", "not found");
    refused(&cluster, "evacuate machine a1", "of the same machine");
    add_store(&mut cluster);
    refused(&cluster, "evacuate machine a1", "disk selector");
    assert_eq!(holders(&cluster, DEMO), ["a1", "b1"], "nothing has begun");
    cluster.done(&words("label node store-3 tier=nvme"));
    println!("{}", cluster.done(&words("evacuate machine a1")));
    for volume in [DEMO, "second", "fast"] {
        assert_eq!(holders(&cluster, volume), ["b1", "store-3"]);
    }
    device.write_all_at(b" and after", 6).unwrap();
    device.sync_all().unwrap();
    drop(device);
    machine.done("detach");
    assert!(
        fs::read(machine.done("attach"))
            .unwrap()
            .starts_with(b"before and after")
    );
    machine.done("detach");

    cluster.kill(A1);
    cluster.kill_worker(disk);
    cluster.kill_worker(empty);
    until_status(&cluster, "machine a1 does not answer");
}

#[test]
fn a_node_that_names_its_machine_later_keeps_its_replicas_with_a_warning() {
    let mut cluster = Cluster::start(&Options::with_volume(4 << 20).with_stores(&[B1]));
    cluster.done(&words("add replica volume demo --node store-1 --wait"));
    cluster.kill_worker(0);
    let file = cluster.folder().join("store-1.toml");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(file, format!("machine = \"b1\"\n{text}")).unwrap();
    cluster.start_worker(0);
    until_status(&cluster, "volume demo has two replicas on machine b1");
}
