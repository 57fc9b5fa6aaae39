//! The page on bringing data in, run as written. `libvirt` runs its part on a running guest.

use crate::processes::attaching::machine::Machine;
use crate::processes::rounds::SOON;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::{env, process};
use tests::Node::A1;
use tests::binaries::domain_ctl;
use tests::cluster::{Cluster, Options};
use tests::host::page;
use tests::{random, tool};

const IMAGE_BYTES: u64 = 64 << 20;
/// Like many real disks, not a multiple of 4 KiB.
const DEVICE_BYTES: u64 = (8 << 20) + 512;

#[test]
fn images_and_block_devices_arrive_unchanged() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let image = source(&cluster, "disk.raw", IMAGE_BYTES);
    run(&cluster, "qemu-img convert -O qcow2 disk.raw disk.qcow2");
    for format in ["qcow2", "raw"] {
        let commands = page("operate/importing", "image").replace("qcow2", format);
        let export = "nbd://127.0.0.1:10809/vm-1";
        let script = format!("{commands}nbdcopy {export} copy.{format}");
        run(&cluster, &script.replace("vm-1", format));
        let copy = fs::read(cluster.folder().join(format!("copy.{format}"))).unwrap();
        assert!(copy == image, "the {format} image differs");
    }

    let mut content = source(&cluster, "device.raw", DEVICE_BYTES);
    content.resize(content.len().next_multiple_of(4096), 0);
    // The names in /dev/isthmus belong to the whole machine.
    let volume = format!("imported-{}", process::id());
    let _detaches = Machine::new(&cluster, "a1", &volume);
    let commands = page("operate/importing", "device")
        .replace("/dev/vg0/db", "$loop")
        .replace("attach db", "attach db --config a1.toml")
        .replace(" db", &format!(" {volume}"))
        .replace("/db", &format!("/{volume}"));
    let device = "loop=$(losetup --find --show device.raw); trap 'losetup --detach $loop' EXIT";
    run(&cluster, &format!("{device}\n{commands}"));
    let copy = fs::read(format!("/dev/isthmus/{volume}")).unwrap();
    assert!(copy == content, "the device differs");
}

/// Makes a sparse file with data at both ends and at an odd place between them. Returns its content.
fn source(cluster: &Cluster, name: &str, bytes: u64) -> Vec<u8> {
    let path = cluster.folder().join(name);
    let file = File::create(&path).unwrap();
    for offset in [0, bytes / 3, bytes - (1 << 18)] {
        let words = (0..1 << 15).map(|it| random::mix(offset + it));
        let data = Vec::from_iter(words.flat_map(u64::to_le_bytes));
        file.write_all_at(&data, offset).unwrap();
    }
    fs::read(path).unwrap()
}

#[track_caller]
fn run(cluster: &Cluster, script: &str) {
    let (program, path) = (domain_ctl(), env::var("PATH").unwrap());
    let path = format!("{}:{path}:/usr/sbin", program.parent().unwrap().display());
    let a1 = cluster.addresses(A1);
    let script = script.replace("127.0.0.1:10809", &a1.nbd().to_string());
    let output = tool::command(None, 2 * SOON, "bash")
        .args(["-ec", &script])
        .env("PATH", path)
        .env("ISTHMUS_API", format!("http://{}", a1.api()))
        .current_dir(cluster.folder())
        .output()
        .unwrap();
    assert!(output.status.success(), "{script}\n{output:?}");
}
