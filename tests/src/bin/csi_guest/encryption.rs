//! Encrypted volumes by the CSI driver. The other parts are in the script `tests/guest/encryption`.

use super::*;
use isthmus_csi_interface::addons::reclaimspace::NodeReclaimSpaceRequest;
use isthmus_csi_interface::addons::reclaimspace::reclaim_space_node_client::ReclaimSpaceNodeClient;
use isthmus_csi_interface::v1::volume_content_source::{Type, VolumeSource};
use std::collections::HashMap;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::process::Command;
use tonic::Status;

const KEY: &str = "correct horse";

pub fn run(part: &str, ports: &[String]) {
    for port in ports {
        pass_on(port.parse().expect("a port"));
    }
    let api = format!(
        "http://127.0.0.1:{}",
        ports.first().map_or("9440", String::as_str)
    );
    if part == "claims" {
        let driver = Driver::start_in(Path::new("/run"), "guest", &["--api", &api]);
        file_system(&driver);
        devices(&driver);
        assert!(!driver.logged().contains(KEY));
        assert!(!Path::new("/sys/block/dm-0").exists());
    } else if part == "clones" {
        let other = format!("http://127.0.0.1:{}", ports[3]);
        let drivers = [("guest", &api), ("other", &other)]
            .map(|(name, api)| Driver::start_in(Path::new("/run"), name, &["--api", api]));
        clones_trim_and_failover(&drivers, &other);
        assert!(!Path::new("/sys/block/dm-0").exists());
    } else {
        let status = Command::new("encryption")
            .arg(part)
            .env("ISTHMUS_API", api)
            .status();
        assert!(status.expect("the script is there").success());
    }
    println!("all is well");
}

fn entry(key: &str, value: &str) -> HashMap<String, String> {
    HashMap::from([(key.to_owned(), value.to_owned())])
}

fn stage(driver: &Driver, used: &Used, key: &str) -> Result<(), Status> {
    driver.done(
        driver
            .controller()
            .controller_publish_volume(ControllerPublishVolumeRequest {
                volume_id: used.id.to_owned(),
                node_id: node_id(driver),
                volume_capability: Some(used.capability.clone()),
                ..Default::default()
            }),
    );
    let request = NodeStageVolumeRequest {
        volume_id: used.id.to_owned(),
        staging_target_path: STAGING.to_owned(),
        volume_capability: Some(used.capability.clone()),
        volume_context: entry("encrypted", "true"),
        secrets: entry("encryptionPassphrase", key),
        ..Default::default()
    };
    driver
        .run(driver.node().node_stage_volume(request))
        .map(drop)
}

fn publish(driver: &Driver, used: &Used) {
    driver.done(driver.node().node_publish_volume(NodePublishVolumeRequest {
        volume_id: used.id.to_owned(),
        staging_target_path: STAGING.to_owned(),
        target_path: TARGET.to_owned(),
        volume_capability: Some(used.capability.clone()),
        volume_context: entry("encrypted", "true"),
        secrets: entry("encryptionPassphrase", KEY),
        ..Default::default()
    }));
}

fn up(driver: &Driver, used: &Used) {
    for _ in 0..2 {
        stage(driver, used, KEY).expect("it is staged");
    }
    publish(driver, used);
}

#[track_caller]
fn refused(driver: &Driver, used: &Used, key: &str, words: &str) {
    let status = stage(driver, used, key).expect_err("it is refused");
    assert!(status.message().contains(words), "{status:?}");
    assert!(driver.devices().is_empty());
}

fn put(path: &str, bytes: &[u8]) {
    let file = File::create(path).expect("it opens");
    file.write_all_at(bytes, 0)
        .and_then(|()| file.sync_all())
        .expect("it is written");
}

fn file_system(driver: &Driver) {
    let used = Used {
        id: "secret",
        capability: csi::mounted("ext4"),
    };
    used.create(driver, 48 * MIB);
    // A failed mkfs is cleaned up behind the header.
    let mkfs = driver.programs().join("mkfs.ext4");
    fs::create_dir_all(driver.programs()).expect("a folder");
    fs::write(
        &mkfs,
        "#!/bin/sh\nfor device; do :; done\necho half >$device\nexit 1\n",
    )
    .expect("a file");
    fs::set_permissions(&mkfs, fs::Permissions::from_mode(0o755)).expect("a program");
    refused(driver, &used, KEY, "mkfs.ext4 ended with 1");
    fs::remove_file(mkfs).expect("it is there");
    refused(driver, &used, "wrong", "the key is wrong");

    up(driver, &used);
    put(
        &format!("{TARGET}/text"),
        &b"PLAINTEXT-SECRET\n".repeat(4096),
    );
    write(1);
    used.expand(driver, 80 * MIB);
    assert!(used.stats(driver).usage[0].total > 50 * MIB);
    used.down(driver);
    refused(driver, &used, "wrong", "the key is wrong");

    // A replacement pod gets a new mapping after the attachment has died.
    stage(driver, &used, KEY).expect("it is staged");
    for id in driver.attach_processes() {
        kill_process(Pid::from_raw(id).expect("a process id"), Signal::KILL).expect("it runs");
    }
    patience::wait_until("it has died", Duration::from_secs(20), || {
        File::open("/run/csi-guest/secret.lock")
            .ok()?
            .try_lock_shared()
            .ok()
    });
    publish(driver, &used);
    check(1..2);
    write(2);
    used.down(driver);
}

fn devices(driver: &Driver) {
    let [raw, control] = ["raw", "control"].map(|id| Used {
        id,
        capability: csi::block(),
    });
    raw.create(driver, 32 * MIB);
    up(driver, &raw);
    assert_eq!(raw.stats(driver).usage[0].total, 16 * MIB);
    put(TARGET, &b"PLAINTEXT-SECRET\n".repeat(4096));
    raw.down(driver);
    let as_files = Used {
        capability: csi::mounted("ext4"),
        ..raw
    };
    refused(driver, &as_files, KEY, "Nothing was changed");

    control.create(driver, 32 * MIB);
    control.up(driver);
    put(TARGET, &b"PLAINTEXT-CONTROL\n".repeat(4096));
    control.down(driver);
    refused(driver, &control, KEY, "no readable LUKS2 header");
}

/// Claims a volume of an encrypted class, perhaps as a clone.
fn claim(driver: &Driver, used: &Used, bytes: i64, source: Option<&Used>) {
    let source = source.map(|it| {
        Type::Volume(VolumeSource {
            volume_id: it.id.to_owned(),
        })
    });
    driver.done(driver.controller().create_volume(CreateVolumeRequest {
        name: used.id.to_owned(),
        volume_capabilities: vec![used.capability.clone()],
        capacity_range: Some(CapacityRange {
            required_bytes: bytes,
            limit_bytes: 0,
        }),
        parameters: entry("encrypted", "true"),
        volume_content_source: source.map(|it| VolumeContentSource { r#type: Some(it) }),
        ..Default::default()
    }));
}

fn clones_trim_and_failover([driver, other]: &[Driver; 2], other_api: &str) {
    let files = csi::mounted("ext4");
    let readers = csi::capability(
        files.access_type.clone().expect("a file system"),
        Mode::MultiNodeReaderOnly,
    );
    let [disk, state, clone, mover] = [
        ("disk", csi::block()),
        ("state", files.clone()),
        ("clone", files),
        ("mover", readers),
    ]
    .map(|(id, capability)| Used { id, capability });
    claim(driver, &disk, 20 * MIB, None);
    up(driver, &disk);
    assert_eq!(disk.stats(driver).usage[0].total, 20 * MIB);
    disk.expand(driver, 24 * MIB);
    assert_eq!(disk.stats(driver).usage[0].total, 24 * MIB);
    disk.down(driver);

    claim(driver, &state, 10 * MIB, None);
    up(driver, &state);
    let large = format!("{TARGET}/large");
    put(&large, &vec![1; 6 << 20]);
    let trim = || {
        let request = NodeReclaimSpaceRequest {
            volume_id: state.id.to_owned(),
            ..Default::default()
        };
        let answer =
            driver.done(ReclaimSpaceNodeClient::new(driver.channel()).node_reclaim_space(request));
        answer.post_usage.map(|it| it.usage_bytes)
    };
    // Encrypted zeroes take space, so ext4's journal counts with 4 MiB.
    let limit = Duration::from_secs(60);
    let full = patience::wait_until("the file is counted", limit, || {
        trim().filter(|it| *it >= 10 * MIB)
    });
    fs::remove_file(large).expect("it is there");
    rustix::fs::sync();
    let left = patience::wait_until("the space is given back", limit, || {
        trim().filter(|it| *it <= full - 5 * MIB)
    });
    println!("a trim leaves {left} of {full} bytes");
    // The clones get this file only by replaying the journal.
    write(1);
    claim(driver, &clone, 32 * MIB, Some(&state));
    claim(driver, &mover, 10 * MIB, Some(&state));
    state.down(driver);
    up(driver, &mover);
    check(1..2);
    mover.down(driver);

    up(driver, &clone);
    check(1..2);
    write(2);
    clone.down(driver);
    let deactivated = Command::new("domain-ctl")
        .args([
            "--api",
            other_api,
            "deactivate",
            "clusterdomain",
            "site-a",
            "--wait",
        ])
        .status();
    assert!(deactivated.expect("domain-ctl is there").success());
    up(other, &clone);
    check(1..3);
    clone.down(other);
}
