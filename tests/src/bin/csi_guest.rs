//! The one program of a machine whose kernel has an NBD client: uses volumes there by the CSI driver, and says so on the console. Started by the
//! test `kernel_nbd`, whose machine runs the cluster, as `csi-guest NBD-PORT API-PORT`.
//!
//! `tests/guest/systemd/run` starts it as `csi-guest use LAUNCHER`, which leaves two volumes in use.
//! The tests of encryption start it as `csi-guest encryption PART PORT...`, with the API's port first.

#[path = "csi_guest/encryption.rs"]
mod encryption;

use isthmus_csi_interface::v1::volume_capability::access_mode::Mode;
use isthmus_csi_interface::v1::volume_capability::{AccessType, BlockVolume};
use isthmus_csi_interface::v1::*;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::thread;
use std::time::Duration;
use tests::csi::{self, Driver};
use tests::patience;

const MIB: i64 = 1 << 20;
/// Where the machine is that this one is a guest of.
const HOST: Ipv4Addr = Ipv4Addr::new(10, 0, 2, 2);
const STAGING: &str = "/run/staging";
const TARGET: &str = "/run/target";

fn main() {
    if let [_, word, launcher] = &Vec::from_iter(std::env::args())[..]
        && word == "use"
    {
        return leave_in_use(launcher);
    }
    if let [_, word, part, ports @ ..] = &Vec::from_iter(std::env::args())[..]
        && word == "encryption"
    {
        return encryption::run(part, ports);
    }
    let ports: Vec<u16> = std::env::args()
        .skip(1)
        .map(|port| port.parse().expect("a port"))
        .collect();
    for port in &ports {
        pass_on(*port);
    }
    let api = format!("http://127.0.0.1:{}", ports[1]);
    let driver = Driver::start_in(Path::new("/run"), "guest", &["--api", &api]);
    a_file_system(&driver);
    a_device(&driver);
    println!("all is well");
}

/// Publishes the existing volumes `files` and `raw` at `/var/lib/kubelet/NAME`, as kubelet would, and grows `raw`.
fn leave_in_use(launcher: &str) {
    let launcher = format!("--attach-launcher={launcher}");
    let flags = ["--api", "http://127.0.0.1:9440", &launcher];
    let driver = Driver::start_in(Path::new("/run"), "guest", &flags);
    let block = csi::capability(AccessType::Block(BlockVolume {}), Mode::SingleNodeWriter);
    for (id, capability) in [("files", csi::mounted("ext4")), ("raw", block)] {
        let (used, target) = (Used { id, capability }, format!("/var/lib/kubelet/{id}"));
        used.up_at(&driver, &format!("{target}.staged"), &target);
        if id == "raw" {
            used.expand_at(&driver, 32 * MIB, &target);
        }
    }
    // Dropping it would unmount them.
    std::mem::forget(driver);
}

/// The cluster's nodes are reached as on their own machine.
fn pass_on(port: u16) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).expect("a free port");
    thread::spawn(move || {
        for here in listener.incoming().map_while(Result::ok) {
            let Ok(there) = TcpStream::connect((HOST, port)) else {
                continue;
            };
            for (from, to) in [(&here, &there), (&there, &here)] {
                let [mut from, mut to] = [from, to].map(|end| end.try_clone().expect("a file"));
                thread::spawn(move || {
                    // The end of one way is that of both.
                    let _ = io::copy(&mut from, &mut to);
                    let _ = to.shutdown(Shutdown::Both);
                    let _ = from.shutdown(Shutdown::Both);
                });
            }
        }
    });
}

fn node_id(driver: &Driver) -> String {
    let info = driver.done(driver.node().node_get_info(NodeGetInfoRequest {}));
    info.node_id
}

struct Used {
    id: &'static str,
    capability: VolumeCapability,
}

impl Used {
    fn up(&self, driver: &Driver) {
        self.up_at(driver, STAGING, TARGET);
    }

    fn up_at(&self, driver: &Driver, staging: &str, target: &str) {
        let request = ControllerPublishVolumeRequest {
            volume_id: self.id.to_owned(),
            node_id: node_id(driver),
            volume_capability: Some(self.capability.clone()),
            ..Default::default()
        };
        driver.done(driver.controller().controller_publish_volume(request));
        let request = NodeStageVolumeRequest {
            volume_id: self.id.to_owned(),
            staging_target_path: staging.to_owned(),
            volume_capability: Some(self.capability.clone()),
            ..Default::default()
        };
        driver.done(driver.node().node_stage_volume(request));
        let request = NodePublishVolumeRequest {
            volume_id: self.id.to_owned(),
            staging_target_path: staging.to_owned(),
            target_path: target.to_owned(),
            volume_capability: Some(self.capability.clone()),
            ..Default::default()
        };
        driver.done(driver.node().node_publish_volume(request));
        println!("{} is used", self.id);
    }

    fn down(&self, driver: &Driver) {
        let request = NodeUnpublishVolumeRequest {
            volume_id: self.id.to_owned(),
            target_path: TARGET.to_owned(),
        };
        driver.done(driver.node().node_unpublish_volume(request));
        let request = NodeUnstageVolumeRequest {
            volume_id: self.id.to_owned(),
            staging_target_path: STAGING.to_owned(),
        };
        driver.done(driver.node().node_unstage_volume(request));
        assert!(driver.devices().is_empty(), "no device is left");
        let request = ControllerUnpublishVolumeRequest {
            volume_id: self.id.to_owned(),
            node_id: node_id(driver),
            ..Default::default()
        };
        driver.done(driver.controller().controller_unpublish_volume(request));
        println!("{} is not used any more", self.id);
    }

    fn create(&self, driver: &Driver, bytes: i64) {
        let request = CreateVolumeRequest {
            name: self.id.to_owned(),
            volume_capabilities: vec![self.capability.clone()],
            capacity_range: Some(CapacityRange {
                required_bytes: bytes,
                limit_bytes: bytes,
            }),
            ..Default::default()
        };
        driver.done(driver.controller().create_volume(request));
    }

    fn expand(&self, driver: &Driver, bytes: i64) {
        self.expand_at(driver, bytes, TARGET);
    }

    fn expand_at(&self, driver: &Driver, bytes: i64, target: &str) {
        let capacity_range = Some(CapacityRange {
            required_bytes: bytes,
            limit_bytes: bytes,
        });
        let request = ControllerExpandVolumeRequest {
            volume_id: self.id.to_owned(),
            capacity_range,
            ..Default::default()
        };
        driver.done(driver.controller().controller_expand_volume(request));
        let request = NodeExpandVolumeRequest {
            volume_id: self.id.to_owned(),
            volume_path: target.to_owned(),
            capacity_range,
            ..Default::default()
        };
        let grown = driver.done(driver.node().node_expand_volume(request));
        assert_eq!(grown.capacity_bytes, bytes);
        println!("{} has {bytes} bytes", self.id);
    }

    fn stats(&self, driver: &Driver) -> NodeGetVolumeStatsResponse {
        let request = NodeGetVolumeStatsRequest {
            volume_id: self.id.to_owned(),
            volume_path: TARGET.to_owned(),
            ..Default::default()
        };
        driver.done(driver.node().node_get_volume_stats(request))
    }
}

/// Half a MiB.
fn content(number: u64) -> Vec<u8> {
    number.to_le_bytes().repeat(65536)
}

/// Writes a file, and makes it durable.
fn write(number: u64) {
    let mut file = File::create(format!("{TARGET}/{number}")).expect("a file can be made");
    file.write_all(&content(number)).expect("it can be written");
    file.sync_all().expect("it is made durable");
}

fn check(numbers: std::ops::Range<u64>) {
    for number in numbers {
        let found = fs::read(format!("{TARGET}/{number}")).expect("the file is there");
        assert!(
            found == content(number),
            "file {number} is as it was written"
        );
    }
}

fn a_file_system(driver: &Driver) {
    let used = Used {
        id: "files",
        capability: csi::mounted("ext4"),
    };
    used.create(driver, 32 * MIB);
    used.up(driver);
    let mounts = fs::read_to_string("/proc/mounts").expect("the list of mounts");
    let line = mounts.lines().find(|line| line.contains(TARGET));
    assert!(
        line.is_some_and(|line| line.starts_with("/dev/nbd")),
        "{line:?}"
    );
    // The host ends the node, starts it again, and says so; I/O pauses meanwhile.
    println!("end the node");
    let hearing = thread::spawn(|| io::stdin().read_line(&mut String::new()));
    let mut written = 0;
    while !hearing.is_finished() {
        write(written % 20);
        written += 1;
    }
    println!("{written} files were written meanwhile");
    (0..20).for_each(write);
    used.expand(driver, 64 * MIB);
    let total = used.stats(driver).usage[0].total;
    assert!(total > 50 * MIB, "the file system has grown: {total}");
    // More than there was room for before.
    (20..80).for_each(write);
    check(0..80);
    used.down(driver);

    used.up(driver);
    check(0..80);
    // Without its process, what waits fails, and the volume can be used anew.
    for id in driver.attach_processes() {
        let id = Pid::from_raw(id).expect("a process id");
        kill_process(id, Signal::KILL).expect("it runs");
    }
    let writing = thread::spawn(|| File::create(format!("{TARGET}/more"))?.sync_all());
    patience::wait_until("it is told", Duration::from_secs(20), || {
        let condition = used.stats(driver).volume_condition.expect("a condition");
        condition.abnormal.then_some(())
    });
    assert!(
        writing.join().expect("it ends").is_err(),
        "nothing was kept"
    );
    used.down(driver);
    used.up(driver);
    check(0..80);
    used.down(driver);
}

fn a_device(driver: &Driver) {
    let used = Used {
        id: "device",
        capability: csi::capability(AccessType::Block(BlockVolume {}), Mode::SingleNodeWriter),
    };
    used.create(driver, 8 * MIB);
    used.up(driver);
    let open = || File::options().read(true).write(true).open(TARGET);
    let mut device = open().expect("a device");
    device
        .write_all(&[0xab; 1 << 20])
        .expect("it can be written");
    used.expand(driver, 16 * MIB);
    device
        .seek(SeekFrom::Start(15 << 20))
        .expect("it is as long");
    device.write_all(&[0xcd; 4096]).expect("it has grown");
    device.sync_all().expect("it is durable");
    drop(device);
    used.down(driver);
    used.up(driver);
    let mut data = Vec::new();
    let mut device = open().expect("a device");
    device.read_to_end(&mut data).expect("it can be read");
    assert_eq!(data.len(), 16 << 20);
    assert!(data[..1 << 20].iter().all(|byte| *byte == 0xab));
    assert!(data[1 << 20..15 << 20].iter().all(|byte| *byte == 0));
    assert!(data[15 << 20..][..4096].iter().all(|byte| *byte == 0xcd));
    drop(device);
    used.down(driver);
}
