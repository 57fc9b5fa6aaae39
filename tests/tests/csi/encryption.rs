//! Encryption at rest. The long tests run in a guest, because this machine's kernel may lack dm-crypt.

use crate::csi::kernel_nbd::boot;
use crate::csi::requests::{MIB, map};
use crate::csi::used::{Used, text};
use isthmus_csi_interface::v1::*;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::quickstart::{Ports, Quickstart};
use tests::tool::{attempt, run};
use tests::{Node, binaries, turn};
use tonic::Code;

const SECRET: &str = "PLAINTEXT-SECRET";
const CONTROL: &str = "PLAINTEXT-CONTROL";

#[test]
fn half_a_configuration_is_refused() {
    let cluster = Cluster::start(&Options::with_volume(8 << 20));
    let driver = Driver::start(&cluster, Node::DATA[0]);
    let used = Used::new(&cluster, Node::DATA[0], "secret", csi::block());
    let created = driver.done(driver.controller().create_volume(CreateVolumeRequest {
        name: used.id.clone(),
        volume_capabilities: vec![csi::block()],
        parameters: map(&[("encrypted", "true")]),
        capacity_range: Some(CapacityRange {
            required_bytes: 32 * MIB,
            limit_bytes: 0,
        }),
        ..Default::default()
    }));
    let context = created.volume.unwrap().volume_context;
    driver.done(
        driver
            .controller()
            .controller_publish_volume(used.publishing()),
    );
    let secret = |text| map(&[("encryptionPassphrase", text)]);
    for (volume_context, secrets) in [
        (context.clone(), map(&[])),
        (context, secret("")),
        (map(&[]), secret("correct horse")),
    ] {
        let request = NodeStageVolumeRequest {
            volume_context,
            secrets,
            ..used.staging()
        };
        driver.refused(
            Code::InvalidArgument,
            driver.node().node_stage_volume(request),
        );
    }
    assert!(driver.devices().is_empty());
    assert!(!driver.logged().contains("correct horse"));
}

#[test]
fn long_an_attached_volume_leaves_no_plaintext_in_replicas_or_backups() {
    search_after("volumes");
}

#[test]
fn long_a_claim_leaves_no_plaintext_in_replicas_or_backups() {
    search_after("claims");
}

#[test]
fn long_an_encrypted_claim_is_trimmed_cloned_read_by_a_mover_and_failed_over() {
    let _turn = turn::take();
    let folder = tests::scratch::folder(false);
    let quickstart = Quickstart::start(&folder.path().join("data"), &[]);
    quickstart.until("Ctrl-C");
    let ports = [5, 0, 1, 6].map(|it| (Ports::own().base + it).to_string());
    in_guest(&format!("clones {}", ports.join(" ")), &[]);
    assert_eq!(quickstart.stop(), Some(0));
}

#[test]
fn long_nodes_on_luks_say_so_and_leave_no_plaintext_on_the_disk() {
    let _turn = turn::take();
    let folder = tests::scratch::folder(false);
    let disks = ["encrypted", "plain"].map(|name| folder.path().join(name));
    for disk in &disks {
        File::create(disk).unwrap().set_len(4 << 30).unwrap();
    }
    in_guest("disks", &disks);
    assert!(!holds(&disks[0], SECRET));
    assert!(holds(&disks[1], SECRET));
}

/// The guest writes one text to the encrypted volume `secret`, and another to the plain volume `control`.
fn search_after(part: &str) {
    let _turn = turn::take();
    let folder = tests::scratch::folder(false);
    let [data, nas, password, restored] =
        ["data", "nas", "password", "restored"].map(|name| folder.path().join(name));
    let quickstart = Quickstart::start(&data, &[]);
    quickstart.until("Ctrl-C");
    let ports = [5, 0, 1].map(|it| (Ports::own().base + it).to_string());
    in_guest(&format!("{part} {}", ports.join(" ")), &[]);

    fs::write(&password, "password").unwrap();
    let control = |words: &[&str]| {
        run(
            &text(&binaries::domain_ctl()),
            &[&["--api", &Ports::own().api_a()], words].concat(),
        )
    };
    let (nas, password) = (text(&nas), format!("--password-file={}", text(&password)));
    control(&[
        "create",
        "repository",
        "nas",
        &format!("--url=file://{nas}"),
        &password,
    ]);
    control(&[
        "backup",
        "volume",
        "secret",
        "control",
        "--repository=nas",
        "--wait",
    ]);
    assert_eq!(quickstart.stop(), Some(0));
    // The repository has an encryption of its own, which would hide any text.
    run(
        "restic",
        &[
            "--no-cache",
            "--repo",
            &nas,
            &password,
            "restore",
            "latest",
            "--target",
            &text(&restored),
        ],
    );
    run(
        "cryptsetup",
        &["isLuks", &text(&restored.join("secret.img"))],
    );
    for place in [data.join("a1"), data.join("b1"), restored] {
        assert_eq!(
            [SECRET, "correct horse", CONTROL].map(|it| holds(&place, it)),
            [false, false, true],
            "{place:?}"
        );
    }
}

fn in_guest(arguments: &str, disks: &[PathBuf]) {
    let script = binaries::workspace().join("tests/guest/encryption");
    let mut guest = boot(
        &format!("encryption {arguments}"),
        &[binaries::isthmusd(), binaries::domain_ctl(), script],
        disks,
    );
    let mut is_well = false;
    for line in BufReader::new(guest.stdout.take().unwrap())
        .lines()
        .map_while(Result::ok)
    {
        println!("guest: {line}");
        is_well |= line.contains("all is well");
    }
    guest.wait().unwrap();
    assert!(is_well, "see what the guest said");
}

fn holds(place: &Path, words: &str) -> bool {
    let searched = attempt("grep", &["-rqzF", words, &text(place)]);
    assert!(
        matches!(searched.status.code(), Some(0 | 1)),
        "{searched:?}"
    );
    searched.status.success()
}
