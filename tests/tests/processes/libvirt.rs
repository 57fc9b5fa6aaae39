//! The page on libvirt, run on two hosts with the package, Debian's libvirt, and an emulated guest that writes and verifies two disks.

mod hypervisor;

use crate::processes::installing::build_packages;
use hypervisor::{Hypervisor, ROUND, VOLUMES, page};
use isthmus_api::{Attachment, Volume};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use tests::binaries::workspace;
use tests::host::{self, Host};
use tests::{scratch, tool};

const FILES: &str = "tests/tests/processes/libvirt";
const IN_SYNC: &str = "domain-ctl status | grep ^OK";

#[test]
fn a_guest_migrates_and_fails_over_with_every_write_and_never_runs_twice() {
    let (folder, switch) = (scratch::folder(true), host::switch());
    gather_files(folder.path());
    let boot = |name, address| Host::boot(name, address, &switch, folder.path());
    let w1 = boot("w1", "10.0.3.10");
    let a1 = Hypervisor(boot("a1", "10.0.1.10"));
    let b1 = Hypervisor(boot("b1", "10.0.2.10"));
    install_cluster([&a1.0, &b1.0, &w1]);
    for host in [&a1.0, &b1.0] {
        host.run("/shared/prepare");
        host.run(&page("hook"));
    }

    a1.0.run("qemu-img create -f qcow2 /srv/data.qcow2 64M; cp ../vm-1.xml .");
    a1.0.run(&page("start"));
    a1.writes(ROUND);
    import_the_second_disk(&a1);
    a_migration_that_starts_nothing_admits_no_second_guest(&a1, &b1);
    a_leftover_device_admits_no_second_guest(&a1, &b1);
    another_guest_on_the_same_host_is_refused(&a1);
    a_failed_migration_changes_nothing(&a1, &b1, &w1);
    migrate(&a1, &b1);
    // The devices' processes belong to libvirt's unit.
    b1.0.run(&page("hook"));
    // The hook edits this part of the XML.
    b1.0.run("virsh metadata vm-1 urn:test --key test --set '<kept/>'");
    migrate(&b1, &a1);
    a1.0.run("virsh metadata vm-1 urn:test | grep kept");
    lose_site_a(&a1, &b1);
    take_over_by_force(&b1, &a1);

    a1.0.run("virsh destroy vm-1");
    a1.has_no_device();
    assert_eq!(attachments(&w1), [[], []]);
}

/// Fills the folder that the hosts share.
fn gather_files(folder: &Path) {
    fs::set_permissions(folder, fs::Permissions::from_mode(0o755)).unwrap();
    build_packages(folder);
    let guest = Path::new(env!("CARGO_TARGET_TMPDIR")).join("libvirt-guest");
    let script = r#"tree=$1 guest=$2 program=$3; cd "$4"
        "$tree/tests/guest/make" "$guest" "$program"
        cp "$guest/vmlinuz" "$guest/initrd" "$tree/$5/prepare" .
        mkdir libvirt; cd libvirt
        apt-get download -qq libvirt-daemon-system libvirt-daemon-system-systemd"#;
    let program = Path::new(env!("CARGO_BIN_EXE_disk-guest"));
    let paths = [workspace(), &guest, program, folder].map(|it| it.to_str().unwrap());
    tool::run(
        "sh",
        &[&["-ec", script, "sh"][..], &paths, &[FILES]].concat(),
    );

    let text = fs::read_to_string(workspace().join("docs/operate/libvirt.md")).unwrap();
    let (_, rest) = text.split_once("```xml\n").unwrap();
    let (disk, _) = rest.split_once("```").unwrap();
    let xml = fs::read_to_string(workspace().join(FILES).join("vm-1.xml")).unwrap();
    let xml = xml.replace("<!-- the page's disk -->", disk);
    fs::write(folder.join("vm-1.xml"), xml).unwrap();
}

fn install_cluster(hosts: [&Host; 3]) {
    let step = |name| host::page("start/install", name);
    for host in hosts {
        host.run("dpkg -i ../isthmus_*.deb");
    }
    hosts[0].run(&step("bundles"));
    for host in hosts {
        host.run(&format!("cp ../a1/prod/{}.tar .", host.name));
        host.run(&step("node").replace("a1", host.name));
    }
    hosts[0].until(IN_SYNC);
}

/// The guest never flushes this disk, so its device always holds writes that it might resend.
fn import_the_second_disk(a1: &Hypervisor) {
    let commands = host::page("operate/importing", "guest");
    let said =
        a1.0.run(&commands.replace("--size", "--durability flush --size"));
    assert!(said.contains("/dev/isthmus/vm-1-data\n\n"), "{said}");
    a1.0.run("rm /srv/data.qcow2");
    a1.writes(ROUND);
}

/// libvirt announces both of these migrations to the hook, and never says that they are over.
fn a_migration_that_starts_nothing_admits_no_second_guest(a1: &Hypervisor, b1: &Hypervisor) {
    a1.0.run("virsh dumpxml vm-1 --inactive | grep -v '<uuid>' > ../namesake.xml");
    b1.0.run("virsh define ../namesake.xml");
    assert!(a1.refused(&page("migrate")).contains("already exists"));
    only_one_runs(a1, b1);
    b1.0.run("virsh undefine vm-1");

    a1.0.run(&page("copy"));
    only_one_runs(a1, b1);
}

fn a_leftover_device_admits_no_second_guest(a1: &Hypervisor, b1: &Hypervisor) {
    for volume in VOLUMES {
        b1.0.run(&format!("isthmusd attach {volume} --hand-over"));
    }
    a1.0.run(&page("destination is lost"));
    assert_eq!(holders(&a1.0), [vec!["a1"], vec!["a1", "b1"]]);
    a1.writes(10);
    b1.0.until("isthmusd attachments | grep '^vm-1 .*Ended'");
    b1.0.run("isthmusd attach vm-1 --hand-over");
    only_one_runs(a1, b1);
}

fn another_guest_on_the_same_host_is_refused(a1: &Hypervisor) {
    let said = a1.refused(
        "sed 's/<name>vm-1/<name>vm-2/' ../namesake.xml > vm-2.xml; virsh create vm-2.xml",
    );
    assert!(said.contains("open in process"), "{said}");
    a1.writes(10);
}

fn a_failed_migration_changes_nothing(a1: &Hypervisor, b1: &Hypervisor, w1: &Host) {
    let before = attachments(w1);
    let slowly = format!("{} --bandwidth 1", page("migrate").trim());
    for (host, failure) in [
        (a1, "virsh domjobabort vm-1"),
        (b1, "kill -9 $(cat /run/libvirt/qemu/vm-1.pid)"),
    ] {
        a1.0.run(&format!("systemd-run --collect --unit migration {slowly}"));
        a1.0.until("virsh domjobinfo vm-1 | grep 'Memory processed: *[1-9]'");
        w1.run("isthmusd attach vm-1 --hand-over 2>&1 | grep 'being handed over'");
        assert_eq!(holders(w1), [["a1", "b1"]; 2]);
        a1.writes(10);
        host.0.run(failure);
        a1.0.until("! systemctl is-active migration");
        b1.has_no_device();
        only_one_runs(a1, b1);
        assert_eq!(attachments(w1), before);
    }
}

fn migrate(source: &Hypervisor, target: &Hypervisor) {
    source.0.run(&page("migrate").replace("b1", target.0.name));
    source.has_no_device();
    only_one_runs(target, source);
    target.writes(ROUND);
    for volume in VOLUMES {
        target.0.until(&format!(
            "isthmusd attachments | grep '^{volume} .*Connected to {}'",
            target.0.name
        ));
    }
}

/// The site is cut off instead of switched off, so that its guest still has a write to make when it returns.
fn lose_site_a(a1: &Hypervisor, b1: &Hypervisor) {
    a1.0.until(IN_SYNC);
    a1.0.connect(false);
    b1.0.run(&page("site-a is lost"));
    let acknowledged = continues(a1, b1);

    a1.0.connect(true);
    is_fenced(a1, b1, acknowledged);
    a1.0.run(&page("site-a is back"));
    a1.0.until(IN_SYNC);
    only_one_runs(b1, a1);
}

fn take_over_by_force(old: &Hypervisor, new: &Hypervisor) {
    new.0.run("isthmusd attach vm-1-data --force");
    new.0.run(&page("host is lost"));
    let acknowledged = continues(old, new);
    is_fenced(old, new, acknowledged);
    old.0.run("virsh destroy vm-1");
    only_one_runs(new, old);
}

/// A guest that was booted on `new` finds every write that completed on `old`. Returns the last one's number.
fn continues(old: &Hypervisor, new: &Hypervisor) -> u64 {
    // After a whole round, a late write of the old guest would differ from the block that it hits.
    new.writes(ROUND);
    let (acknowledged, found) = (old.reported("w").unwrap(), new.reported("found").unwrap());
    assert!(
        found >= acknowledged,
        "{acknowledged} writes were acknowledged, and {found} found"
    );
    acknowledged
}

fn is_fenced(old: &Hypervisor, new: &Hypervisor, acknowledged: u64) {
    old.0
        .until("virsh domstate vm-1 --reason | grep 'paused (I/O error)'");
    for volume in VOLUMES {
        old.0
            .until(&format!("isthmusd attachments | grep '^{volume} .*Ended'"));
        let write = format!(
            "dd if=/dev/urandom of=/dev/isthmus/{volume} bs=1M count=1 oflag=direct conv=nocreat"
        );
        old.refused(&write);
    }
    new.writes(ROUND);
    assert_eq!(old.reported("w"), Some(acknowledged));
}

#[track_caller]
fn only_one_runs(owner: &Hypervisor, other: &Hypervisor) {
    let (name, said) = (owner.0.name, other.refused("virsh start vm-1"));
    assert!(said.contains(&format!("is attached at {name}")), "{said}");
    other.has_no_device();
    assert_eq!(holders(&owner.0), [[name]; 2]);
    owner.writes(10);
}

fn attachments(host: &Host) -> [Vec<Attachment>; 2] {
    VOLUMES.map(|name| {
        let output = host.attempt(&format!("domain-ctl describe volume {name} -o json"));
        let volume: Volume = serde_json::from_slice(&output.stdout).unwrap();
        volume.attachments
    })
}

fn holders(host: &Host) -> [Vec<String>; 2] {
    attachments(host).map(|all| {
        let mut nodes = Vec::from_iter(all.into_iter().map(|it| it.node));
        nodes.sort();
        nodes
    })
}
