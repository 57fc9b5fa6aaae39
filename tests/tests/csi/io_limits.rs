//! I/O limits, from classes and the command line to real clients. `node/nbd/tests/server/throttle.rs` checks the rates on simulated time.

use crate::csi::requests::{MIB, SOON, fill, map};
use crate::csi::used::Used;
use isthmus_api::IoLimits;
use isthmus_csi_interface::v1::ControllerModifyVolumeRequest;
use std::thread;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::quickstart::{Ports, Quickstart};
use tests::tool::run;
use tests::{Node, binaries, turn};
use tonic::Code;

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[test]
fn classes_and_commands_set_change_and_remove_limits() {
    let cluster = Cluster::start(&Options::with_volume(8 << 20));
    let driver = Driver::start(&cluster, Node::DATA[0]);
    let limits = |name| {
        cluster
            .volume(name)
            .unwrap()
            .limits
            .as_ref()
            .map(IoLimits::to_string)
    };
    let used = Used::new(&cluster, Node::DATA[0], "claim", csi::block());
    for _ in 0..2 {
        used.create_with(
            &driver,
            8 * MIB,
            &[("maxIops", "500"), ("burstSeconds", "30")],
        );
    }
    assert_eq!(limits("claim").unwrap(), "500 IOPS, burst 30 s");
    fill(&cluster, "claim", 9, 1);
    let class = |key, value| ControllerModifyVolumeRequest {
        volume_id: used.id.clone(),
        mutable_parameters: map(&[(key, value)]),
        ..Default::default()
    };
    driver.done(
        driver
            .controller()
            .controller_modify_volume(class("maxBandwidth", "50Mi")),
    );
    assert_eq!(limits("claim").unwrap(), "500 IOPS, 50 MiB/s, burst 30 s");
    cluster.done(&words(
        "set volume claim --max-iops none --max-bandwidth none",
    ));
    assert_eq!(limits("claim"), None);
    for (key, value) in [
        ("maxIops", "9"),
        ("maxBandwidth", "50"),
        ("burstSeconds", "5"),
    ] {
        driver.refused(
            Code::InvalidArgument,
            driver
                .controller()
                .controller_modify_volume(class(key, value)),
        );
    }
    assert!(
        cluster
            .refused(&words("set volume claim --burst-seconds 5"))
            .contains("no limit")
    );
    cluster.done(&words(
        "create volume slow --size 8MiB --max-bandwidth 2MiB/s",
    ));
    assert!(
        cluster
            .done(&words("describe volume slow"))
            .contains("2 MiB/s")
    );
}

/// Prints the rates. A busy machine can only lower them, so only the upper bound is asserted.
#[test]
fn long_fio_stays_within_the_limits_and_its_backlog_is_not_reported() {
    let _turn = turn::take();
    let folder = tests::scratch::folder(false);
    let quickstart = Quickstart::start(&folder.path().join("data"), &[]);
    quickstart.until("Ctrl-C");
    let ports = Ports::own();
    let control = |line: &str| {
        run(
            binaries::domain_ctl().to_str().unwrap(),
            &words(&format!("--api {} {line}", ports.api_a())),
        )
    };
    // Each backlog is about five seconds long; requests are overdue after three.
    for (limits, load, expected) in [
        (
            "--max-iops 200",
            "--rw=randrw --bs=4k --iodepth=256 --numjobs=4 --io_size=2m",
            200.0,
        ),
        (
            "--max-iops none --max-bandwidth 4MiB/s",
            "--rw=write --bs=128k --iodepth=160 --io_size=40m",
            32.0,
        ),
    ] {
        control(&format!("set volume demo {limits}"));
        let line = format!(
            "--name=job --ioengine=nbd --uri=nbd://127.0.0.1:{}/demo --size=64m --group_reporting --unified_rw_reporting=1 --output-format=json {load}",
            ports.base
        );
        let fio = thread::spawn(move || run("fio", &words(&line)));
        while !fio.is_finished() {
            let status: isthmus_api::Status =
                serde_json::from_str(&control("status -o json")).unwrap();
            let findings = status.verdict.unwrap().findings;
            assert!(
                findings.iter().all(|it| !it.text.contains("I/O waits for")),
                "{findings:?}"
            );
        }
        let said = fio.join().unwrap();
        let report: serde_json::Value =
            serde_json::from_str(&said[said.find('{').unwrap()..]).unwrap();
        let iops = report["jobs"][0]["mixed"]["iops"].as_f64().unwrap();
        println!("{limits}: {iops} of {expected} IOPS");
        assert!(iops <= expected * 1.05);
    }

    // This ends before fio is killed only if a connected client gets the new limit.
    control("create volume slow --size 16MiB --max-iops 10");
    let line = format!(
        "--name=job --ioengine=nbd --uri=nbd://127.0.0.1:{}/slow --size=16m --rw=write --iodepth=32",
        ports.base
    );
    let fio = thread::spawn(move || run("fio", &words(&line)));
    tests::patience::wait_until("fio writes", SOON, || {
        let volume: isthmus_api::Volume =
            serde_json::from_str(&control("describe volume slow -o json")).unwrap();
        volume.used_bytes.filter(|it| *it > 0)
    });
    control("set volume slow --max-iops none");
    fio.join().unwrap();
}
