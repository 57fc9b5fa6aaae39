//! The pages on installing, upgrading and removing, run as written. Only copying between machines is done for them.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::{fs, thread};
use tests::binaries::{isthmusd, workspace};
use tests::host::{self, Host, page};
use tests::length::short_or_long;
use tests::link::namespace::Namespace;
use tests::{scratch, tool};

const HEALTHY: &str = "domain-ctl get cds | grep InSync.*InSync";
const PROCESS: &str = "systemctl show --value -p MainPID isthmusd";

#[test]
fn the_pages_lead_from_nothing_to_a_volume_and_back() {
    let (folder, switch) = (scratch::folder(false), host::switch());
    // The last is a workstation, and later a node.
    let hosts = install(folder.path(), &switch, ("a2", "10.0.1.11"));
    let [a1, b1, w1, a2] = &hosts;
    check_the_installed_files(b1);
    a1.run("systemd-run --unit load sh -ec 'for n in $(seq 999999); do echo $n >> /srv/db/numbers; sync /srv/db/numbers; sleep 0.02; done'");
    a1.run(&page("start/install", "token"));
    a2.run("cp ../a1/oncall.token ../a1/prod/ca.pem .");
    assert!(a2.run(&page("start/install", "login")).contains("w1"));

    check_the_sandbox(b1);
    move_and_fail_over(a1, b1);
    back_up_to_a_share(a1, b1);
    drill_over_tls(a1);
    upgrade(a1);
    keep_needrestart_away(a1, a2, folder.path());
    detach(a1, w1);
    add_a_node_with_another_data_directory(a1, a2);
    add_a_second_disk(b1);
    remove_and_keep_the_data(a1, a2);
    if short_or_long(false, true) {
        w1.run("systemctl stop isthmusd; chown nobody .");
        let as_nobody = |script: &str| format!("runuser -u nobody -- bash -ec '{script}'");
        w1.run(&as_nobody(&page("start/install", "one machine")));
        w1.until(&as_nobody(HEALTHY));
    }
}

/// The witness is also the workstation, and a folder stands in for the bucket.
#[test]
fn the_pages_lead_on_to_snapshots_backups_and_a_far_copy() {
    let (folder, switch) = (scratch::folder(false), host::switch());
    let [a1, b1, desk, f1] = &install(folder.path(), &switch, ("f1", "10.0.4.10"));
    for host in [a1, b1] {
        host.run("mkdir -p -m 777 /shared/nas; mkdir /mnt/backups; mount --bind /shared/nas /mnt/backups");
        host.run(&page("protect/backups", "share"));
        a1.until(HEALTHY);
    }
    let block = |name| page("start/protect", name);
    a1.run(&block("token"));
    f1.run(&block("receiver"));
    desk.run("cp ../a1/admin.token ../a1/prod/ca.pem ../f1/far.token ../f1/far-ca.pem .");
    for name in ["login", "label", "snapshots"] {
        desk.run(&block(name));
    }
    let store = "s3://backups/isthmus --endpoint https://s3.example.com";
    let repository = block("repository").replace(store, "file:///mnt/backups/isthmus");
    // Until the restarted nodes have found each other, it is refused.
    desk.until(&repository.replace("--credentials s3.env", ""));
    for name in ["backups", "receiver login", "far copy", "check"] {
        desk.run(&block(name));
    }
    desk.until("domain-ctl status --check");
    desk.run(
        "domain-ctl get backups | grep -w db; domain-ctl --context far get volumes | grep '^db '",
    );
    desk.run("domain-ctl get schedules | grep -c 'app=shop (1)' | grep 2");

    // A copy beside its original joins nothing.
    desk.run("domain-ctl restore volume db-copy --repository offsite --volume db; domain-ctl sync protection shop --wait");
    desk.run("domain-ctl --context far get volumes >there; ! grep db-copy there");
}

/// Follows the page on installing, up to a mounted volume. The fourth host gets only the programs.
fn install(folder: &Path, switch: &Namespace, fourth: (&'static str, &str)) -> [Host; 4] {
    fs::set_permissions(folder, fs::Permissions::from_mode(0o755)).unwrap();
    let hosts = thread::scope(|scope| {
        scope.spawn(|| build_packages(folder));
        [
            ("a1", "10.0.1.10"),
            ("b1", "10.0.2.10"),
            ("w1", "10.0.3.10"),
            fourth,
        ]
        .map(|(name, address)| Host::boot(name, address, switch, folder))
    });
    let [a1, b1, w1, _] = &hosts;
    thread::scope(|scope| {
        for host in &hosts {
            let (place, form) = match host.name {
                "a2" => ("/srv/disk", "archive"),
                _ => ("/var/lib/isthmus", "package"),
            };
            scope.spawn(move || {
                add_disk(host, place);
                host.run(&format!(
                    "ln ../isthmus* .; {}",
                    page("start/install", form)
                ));
            });
        }
    });
    a1.run(&page("start/install", "bundles"));
    for host in [w1, b1, a1] {
        host.run(&format!("cp ../a1/prod/{}.tar .", host.name));
        host.run(&page("start/install", "node").replace("a1", host.name));
    }
    a1.until(&format!(
        "{} | grep ^OK",
        page("start/install", "status").trim()
    ));
    a1.run(&page("start/install", "volume"));
    hosts
}

pub fn build_packages(folder: &Path) {
    let (script, program) = (workspace().join("deploy/package/build"), isthmusd());
    let binaries = program.parent().unwrap().to_str().unwrap();
    tool::run(
        script.to_str().unwrap(),
        &[
            "--fast",
            "--binaries",
            binaries,
            "--output",
            folder.to_str().unwrap(),
        ],
    );
}

/// A bind mount stands in for a disk.
fn add_disk(host: &Host, place: &str) {
    host.run(&format!("mkdir -p /disk/lost+found {place}; echo '/disk {place} none bind' >> /etc/fstab; mount {place}"));
}

fn check_the_installed_files(host: &Host) {
    assert_eq!(
        host.run("systemd-analyze verify --man=no /lib/systemd/system/isthmus* 2>&1"),
        ""
    );
    host.run("dpkg -S man1/isthmusd-config-install.1.gz completions/domain-ctl docs/start/install.md; isthmusd config check");
    // Files stand in for the kernel's limits, which belong to the whole machine.
    let limits = host.run("unshare -m sh -ec 'mount -t tmpfs none /proc/sys/net/core; cd /proc/sys/net/core; echo 212992 >wmem_max; echo 67108864 >rmem_max; /var/lib/dpkg/info/isthmus.postinst configure >&2; cat wmem_max rmem_max'");
    assert_eq!(limits, "16777216\n67108864\n");
    assert_eq!(
        host.run(
            "stat -c '%U %a' /etc/isthmus/{isthmusd.toml,tls,tls/ca-key.pem} /var/lib/isthmus"
        ),
        "root 644\nisthmus 755\nisthmus 600\nisthmus 700\n"
    );
}

fn check_the_sandbox(b1: &Host) {
    b1.run("useradd -G isthmus oncall; runuser -u oncall domain-ctl status; ! runuser -u nobody domain-ctl status");
    if fs::read_to_string("/proc/sys/kernel/io_uring_disabled").is_ok_and(|it| it == "0\n") {
        b1.run(&format!("ls -l /proc/$({PROCESS})/fd | grep io_uring"));
    }
    b1.run("systemctl kill -s KILL isthmusd");
    b1.until(HEALTHY);
}

/// A bind mount stands in for the file server.
fn back_up_to_a_share(a1: &Host, b1: &Host) {
    for host in [a1, b1] {
        host.run("mkdir -p -m 777 /shared/nas; mkdir /mnt/backups; mount --bind /shared/nas /mnt/backups");
        // The unit's sandbox is made when it starts.
        host.run("systemctl restart isthmusd");
        a1.until(HEALTHY);
    }
    let create = "echo secret > password; domain-ctl create repository nas --url file:///mnt/backups/isthmus --password-file password";
    // Until the restarted nodes have found each other, it is refused for that reason.
    a1.until(&format!("{create} 2>&1 | grep ReadWritePaths"));
    for host in [a1, b1] {
        host.run(&page("protect/backups", "share"));
        a1.until(HEALTHY);
    }
    a1.until(create);
    a1.run("domain-ctl create volume small --size 1MiB; domain-ctl backup volume small --repository nas --wait");
    a1.run("domain-ctl restore volume copy --repository nas; domain-ctl delete repository nas");
    a1.until("domain-ctl delete volume small --now");
    a1.until("domain-ctl delete volume copy --now");
    for host in [a1, b1] {
        host.run("rm -r /etc/systemd/system/isthmusd.service.d; systemctl daemon-reload");
    }
}

fn upgrade(a1: &Host) {
    let (commands, before) = (page("operate/upgrading", "upgrade"), a1.run(PROCESS));
    let (install, restart) = commands.split_once('\n').unwrap();
    assert!(a1.run(install).contains("keeps running"));
    assert_eq!(a1.run(PROCESS), before);
    a1.run(restart);
    a1.run("systemctl stop var-lib-isthmus.mount; ! systemctl is-active isthmusd");
    a1.run("systemctl start isthmusd; mountpoint /var/lib/isthmus");
    writes_go_on(a1);
}

/// From `a1`, site-b offers only TLS.
fn drill_over_tls(a1: &Host) {
    a1.run("domain-ctl drill site-b --volume db --check 'qemu-img info {nbd} && nbdinfo {nbd}'");
    a1.run(
        "domain-ctl get credentials | grep drill-.*Revoked; test -z \"$(ls /tmp | grep drill-)\"",
    );
    a1.run("domain-ctl create certificate own --volume 'drill-*' --directory own");
    a1.run("domain-ctl drill site-b --volume db --tls-certificates own");
}

/// `a1` has just been upgraded, so its device runs a deleted program. `a2` has the archive.
fn keep_needrestart_away(a1: &Host, a2: &Host, folder: &Path) {
    let file = "/etc/needrestart/conf.d/isthmus.conf";
    assert_eq!(
        a1.run(&format!("cat {file}")),
        a2.run(&format!("cat {file}"))
    );
    if short_or_long(true, false) {
        return;
    }
    let packages = "needrestart libintl-perl libproc-processtable-perl libsort-naturally-perl libterm-readkey-perl libmodule-find-perl";
    tool::run(
        "sh",
        &[
            "-c",
            &format!(
                "cd {}/a1 && apt-get download -qq {packages}",
                folder.display()
            ),
        ],
    );
    a1.run("for package in needrestart*.deb lib*.deb; do dpkg -x $package /tmp/unpacked; done; cp -r /tmp/unpacked/{etc,usr} /");
    a1.run("cp /usr/bin/isthmusd /usr/bin/new; mv /usr/bin/new /usr/bin/isthmusd");
    let restart = || a1.run("needrestart -l -r a -u NeedRestart::UI::stdio 2>&1");
    let before = a1.run(PROCESS);
    assert!(restart().contains("isthmusd.service"));
    assert_eq!(a1.run(PROCESS), before);
    writes_go_on(a1);
    a1.run(&format!("mv {file} .; echo '$nrconf{{override_rc}}{{qr(attach)}} = 0;' >/etc/needrestart/conf.d/attach.conf"));
    restart();
    assert_ne!(a1.run(PROCESS), before, "without the file, it restarts");
    a1.until(HEALTHY);
}

fn writes_go_on(a1: &Host) {
    let before = a1.run("wc -l < /srv/db/numbers");
    a1.until(&format!(
        "test $(wc -l < /srv/db/numbers) -gt $(({before} + 2))"
    ));
    a1.run("systemctl is-active load");
}

/// From `a1`, the device reaches `b1` only over TLS.
fn move_and_fail_over(a1: &Host, b1: &Host) {
    // Refused while `b1` catches up.
    a1.until("domain-ctl relocate volume db --to site-b --wait");
    writes_go_on(a1);
    a1.run("isthmusd attachments | grep 'Connected to b1'");
    a1.run("head -c 8M /dev/urandom | tee large > /srv/db/large; sync /srv/db/large");
    b1.run("isthmusd attach db 2>&1 | grep 'is attached at a1'");
    a1.run("domain-ctl relocate volume db --to site-a --wait; systemctl kill -s STOP isthmusd");
    b1.run("domain-ctl deactivate clusterdomain site-a --wait");
    writes_go_on(a1);
    a1.run("systemctl kill -s CONT isthmusd");
    b1.run("domain-ctl activate clusterdomain site-a --wait");
    a1.until(HEALTHY);
}

fn detach(a1: &Host, w1: &Host) {
    // The unit takes the mount with it, and the mount brings the unit back.
    a1.run("systemctl stop load; cp /srv/db/numbers .; systemctl stop isthmus-attach@db");
    a1.run("test ! -e /dev/isthmus/db; systemctl start srv-db.mount");
    a1.run("systemctl stop isthmus-attach@db; isthmusd attach db; systemctl start srv-db.mount");
    a1.run("systemctl status isthmus-attach@db | grep 'attachment /run'");
    a1.run(&page("operate/removing", "detach"));
    assert_eq!(
        a1.run("ls /dev/isthmus /run/isthmus-volumes | grep -c db || true"),
        "0\n"
    );
    w1.run("mount -o ro $(isthmusd attach db) /mnt; cmp /mnt/numbers ../a1/numbers; cmp /mnt/large ../a1/large; umount /mnt; isthmusd detach db");
    a1.run("domain-ctl create volume my-db.1 --size 1MiB; systemctl start isthmus-attach@my-db.1; test -b /dev/isthmus/my-db.1");
}

fn add_a_node_with_another_data_directory(a1: &Host, a2: &Host) {
    a1.run(&format!(
        "{} --data-dir /srv/disk",
        page("operate/nodes", "bundle").trim()
    ));
    a2.run(
        "isthmusd config install ../a1/a2.tar; umount /srv/disk; systemctl enable --now isthmusd",
    );
    a2.until("domain-ctl get nodes | grep a2");
    a2.run("test -e /disk/store");
}

fn add_a_second_disk(b1: &Host) {
    let add = page("operate/machines", "add");
    let refuses = |why: &str| b1.run(&format!("{} 2>&1 | grep '{why}'", add.trim()));
    refuses("mount the disk");
    b1.run("mkdir /mnt/nvme3");
    refuses("shared-disk");
    b1.run("mount -t tmpfs disk /mnt/nvme3; touch /mnt/nvme3/file");
    refuses("holds other files");
    b1.run("rm /mnt/nvme3/file; test ! -e /etc/isthmus/disks");
    println!("{}", b1.run(&add));
    b1.run("domain-ctl status | grep 'b1 (machine with 2 nodes)'");
    b1.run(&add);
    b1.run("systemctl is-enabled isthmusd-disk@b1-nvme3; test -e /mnt/nvme3/store");
    b1.run(&page("operate/machines", "remove").replace("a1", "b1"));
}

fn remove_and_keep_the_data(a1: &Host, a2: &Host) {
    a1.run(&page("operate/removing", "package"));
    a1.run("ls /var/lib/isthmus/volumes/*/data /etc/isthmus/tls/a1-key.pem; ! systemctl is-active isthmusd");
    a1.run("test ! -e /dev/isthmus/my-db.1");
    assert_eq!(a1.run("find /etc/systemd -name 'isthmus*'"), "");
    // The login was to a1.
    a2.until("domain-ctl get volumes | grep db");
    a2.run(&page("operate/removing", "archive"));
    a2.run("test ! -e /usr/local/bin/isthmusd");

    a1.run(&page("start/install", "archive"));
    let install = "isthmusd config install prod/b1.tar";
    a1.run(&format!(
        "rm -r /etc/isthmus; {install} 2>&1 | grep 'holds the data of another node'"
    ));
    a1.run(&page("operate/removing", "data"));
    assert!(a1.run(install).contains("does not have b1's address"));
}
