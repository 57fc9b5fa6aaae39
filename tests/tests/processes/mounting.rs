//! `domain-ctl mount` and `unmount`. LUKS needs dm-crypt, and is in `tests/guest/encryption`.

use crate::processes::backups::store::{Store, back_up};
use crate::processes::far::recovery::with_bad_block;
use crate::processes::far::steps::*;
use crate::processes::limits::Mounted;
use isthmus_api::SnapshotList;
use serde_json::Value;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use tests::tool;

const MEBI: u64 = MIB as u64;
/// Partition types.
const LINUX: u8 = 0x83;
const EXTENDED: u8 = 0x05;

/// An image file whose file systems stay mounted. So its copies are dirty, and have the UUIDs of mounted file systems.
struct Disk {
    file: PathBuf,
    mounts: Vec<Mounted>,
}

impl Disk {
    fn new(cluster: &Cluster, bytes: u64) -> Disk {
        let file = cluster.folder().join("disk.img");
        File::create(&file).unwrap().set_len(bytes).unwrap();
        let mounts = Vec::new();
        Disk { file, mounts }
    }

    /// Formats a range, given in MiB, and returns where it is mounted.
    fn format(&mut self, kind: &str, (start, size): (u64, u64)) -> PathBuf {
        let [part, folder] =
            ["part", "live"].map(|it| self.file.with_extension(format!("{it}{start}")));
        File::create(&part).unwrap().set_len(size * MEBI).unwrap();
        tool::run(&format!("mkfs.{kind}"), &["-q", text(&part)]);
        let copy = format!(
            "if={} of={} bs=1M seek={start} conv=sparse,notrunc",
            text(&part),
            text(&self.file)
        );
        tool::run("dd", &Vec::from_iter(copy.split(' ')));
        fs::create_dir(&folder).unwrap();
        let options = format!("loop,offset={},sizelimit={}", start * MEBI, size * MEBI);
        tool::run("mount", &["-o", &options, text(&self.file), text(&folder)]);
        self.mounts.push(Mounted(folder.clone()));
        folder
    }

    /// Writes an MBR, or the table of an extended partition. The ranges are in MiB from `offset`.
    fn write_table(&self, offset: u64, sector_bytes: u64, kind: u8, ranges: &[(u64, u64)]) {
        let mut table = [0; 66];
        for (entry, (start, size)) in table.chunks_mut(16).zip(ranges) {
            let sectors = |mib: u64| ((mib * MEBI / sector_bytes) as u32).to_le_bytes();
            entry.copy_from_slice(
                &[[0; 4], [kind, 0, 0, 0], sectors(*start), sectors(*size)].concat(),
            );
        }
        table[64..].copy_from_slice(&[0x55, 0xaa]);
        let file = File::options().write(true).open(&self.file).unwrap();
        file.write_all_at(&table, offset + 446).unwrap();
    }

    fn copy_to(&self, cluster: &Cluster) {
        let uri = cluster.nbd(Node::A1).uri(DEMO);
        tool::run("nbdcopy", &[text(&self.file), &uri]);
    }
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// After fsync, only the journal knows of the file.
fn save(path: PathBuf, content: &[u8]) {
    let mut file = File::create(path).unwrap();
    file.write_all(content).unwrap();
    file.sync_all().unwrap();
}

fn noise(bytes: usize) -> Vec<u8> {
    let mut data = vec![0; bytes];
    blake3::Hasher::new().finalize_xof().fill(&mut data);
    data
}

fn mount(cluster: &Cluster, flags: &str) -> (Mounted, Value) {
    let folder = cluster.folder().join("old");
    let report = run(
        cluster,
        &format!("mount volume demo {} {flags} -o json", text(&folder)),
    );
    (Mounted(folder), serde_json::from_str(&report).unwrap())
}

/// The process id in the name of the mount's source.
fn server(mounted: &Mounted) -> String {
    let all = fs::read_to_string("/proc/self/mounts").unwrap();
    let line = all
        .lines()
        .find(|it| it.contains(&format!(" {} ", text(&mounted.0))));
    let folder = line.unwrap().split('/').nth(3).unwrap();
    folder.rsplit_once("-p").unwrap().1.to_owned()
}

/// Returns the warnings.
fn unmount(cluster: &Cluster, mounted: &Mounted) -> String {
    let name = format!("-p{}", server(mounted));
    let said = cluster.domain_ctl(&["unmount", text(&mounted.0)]);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_eq!(fs::read_dir(&mounted.0).unwrap().count(), 0);
    let mut folders = fs::read_dir("/run/isthmus-mounts").unwrap().flatten();
    assert!(folders.all(|it| !text(&it.path()).ends_with(&name)));
    assert_eq!(holds(cluster), 0);
    said.complaints
}

fn holds(cluster: &Cluster) -> usize {
    let list: SnapshotList = cluster.get(&["get", "snapshots"]).unwrap();
    let all = list.items.iter().flat_map(|it| &it.holds);
    all.filter(|it| it.tag.starts_with("mount-")).count()
}

#[test]
fn dirty_partitions_of_a_snapshot_are_mounted_read_only_and_survive_a_nodes_death() {
    let mut cluster = Cluster::start(&Options::with_volume(340 * MEBI));
    run(&cluster, "create snapshot blank --volume demo");
    let nowhere = cluster.folder().join("nowhere");
    let blank = format!("mount volume demo {} --snapshot blank", text(&nowhere));
    assert_says(&refused(&cluster, &blank), "it holds no file system");
    assert!(!nowhere.exists() && holds(&cluster) == 0);
    let full = blank.replace(text(&nowhere), text(cluster.folder()));
    assert_says(&refused(&cluster, &full), "it is not empty");
    fs::create_dir(&nowhere).unwrap();
    let rival = File::open(&nowhere).unwrap();
    rival.lock().unwrap();
    assert_says(&refused(&cluster, &blank), "another command is mounting");
    drop(rival);
    fs::remove_dir(&nowhere).unwrap();

    let mut disk = Disk::new(&cluster, 340 * MEBI);
    let ranges = [(1, 16), (17, 1), (20, 320)];
    disk.write_table(0, 512, LINUX, &ranges);
    save(disk.format("ext4", ranges[0]).join("note"), b"of ext4");
    save(disk.format("xfs", ranges[2]).join("large"), &noise(3 * MIB));
    disk.copy_to(&cluster);
    run(&cluster, "create snapshot monday --volume demo");
    let before = hash_of(&cluster, Node::A1, "demo@monday", 17 * MEBI);
    disk.write_table(0, 4096, LINUX, &ranges);
    disk.copy_to(&cluster);
    run(&cluster, "create snapshot tuesday --volume demo");

    let (old, _) = mount(&cluster, "--snapshot tuesday");
    assert_eq!(fs::read(old.0.join("p1/note")).unwrap(), b"of ext4");
    tool::run("kill", &["-KILL", &server(&old)]);
    unmount(&cluster, &old);

    let small = Mounted(cluster.folder().join("small"));
    fs::create_dir(&small.0).unwrap();
    tool::run(
        "mount",
        &["-t", "tmpfs", "-o", "size=4k", "small", text(&small.0)],
    );
    let mut command = tool::command(None, SOON, tests::binaries::domain_ctl());
    command.args([
        "--api",
        &format!("http://{}", cluster.addresses(Node::A1).api()),
    ]);
    command.args([
        "mount",
        "volume",
        DEMO,
        text(&nowhere),
        "--snapshot",
        "monday",
    ]);
    let said = command.env("TMPDIR", &small.0).output().unwrap().stderr;
    assert_says(&String::from_utf8_lossy(&said), "room for the journal");
    assert!(!nowhere.exists() && holds(&cluster) == 0);

    // Only the journal has the file.
    let (old, _) = mount(&cluster, "--snapshot monday --no-replay");
    assert!(old.0.join("p1/lost+found").exists() && !old.0.join("p1/note").exists());
    unmount(&cluster, &old);

    let (raw, _) = mount(&cluster, "--snapshot monday --raw");
    let (image, mut start) = (raw.0.join("demo.img"), vec![0; 17 * MIB]);
    File::open(&image)
        .unwrap()
        .read_exact_at(&mut start, 0)
        .unwrap();
    assert_eq!(blake3::hash(&start), before);
    assert!(File::options().write(true).open(image).is_err());
    unmount(&cluster, &raw);

    let (old, report) = mount(&cluster, "--snapshot monday");
    assert_eq!(
        report["notes"][0],
        "left out partition 2: it holds no file system"
    );
    assert_eq!(report["notes"].as_array().unwrap().len(), 1, "{report}");
    assert_says(&refused(&cluster, "delete snapshot monday"), "is held");
    assert!(fs::write(old.0.join("p1/new"), "").is_err());
    let open = File::open(old.0.join("p3/large")).unwrap();
    assert_says(
        &refused(&cluster, &format!("unmount {}", text(&old.0))),
        "close its files",
    );
    drop(open);
    cluster.kill(Node::A1);
    assert!(fs::read(old.0.join("p3/large")).unwrap() == noise(3 * MIB));
    assert_eq!(fs::read(old.0.join("p1/note")).unwrap(), b"of ext4");
    assert_eq!(
        hash_of(&cluster, Node::B1, "demo@monday", 17 * MEBI),
        before
    );
    assert_eq!(unmount(&cluster, &old), "");
}

#[test]
fn a_file_from_a_backup_downloads_little_and_damage_is_an_error() {
    let (cluster, store) = (
        Cluster::start(&Options::with_volume(64 * MEBI)),
        Store::start(),
    );
    store.add_to(&cluster);
    let mut disk = Disk::new(&cluster, 64 * MEBI);
    let live = disk.format("ext4", (0, 64));
    save(live.join("large"), &noise(32 * MIB));
    save(live.join("note"), b"first");
    disk.copy_to(&cluster);
    back_up(&cluster, &[DEMO]);
    save(live.join("note"), b"second");
    disk.copy_to(&cluster);
    back_up(&cluster, &[DEMO]);
    cluster.until_done(&["delete", "volume", DEMO], SOON);

    let downloaded = || store.server.as_ref().unwrap().faults().downloaded_bytes;
    let before = downloaded();
    let (old, _) = mount(&cluster, "--backup latest");
    assert_eq!(fs::read(old.0.join("note")).unwrap(), b"second");
    assert!(
        downloaded() - before < 2 * MEBI,
        "{}",
        downloaded() - before
    );
    assert!(fs::read(old.0.join("large")).unwrap() == noise(32 * MIB));
    assert_eq!(unmount(&cluster, &old), "");

    let (old, _) = mount(&cluster, "--backup latest --previous 1");
    assert_eq!(fs::read(old.0.join("note")).unwrap(), b"first");
    let pack = store
        .packs()
        .into_iter()
        .max_by_key(|it| it.metadata().unwrap().len());
    let pack = File::options().write(true).open(pack.unwrap()).unwrap();
    pack.write_all_at(&[0; 64], 4 * MEBI).unwrap();
    assert!(fs::read(old.0.join("large")).is_err());
    assert_says(&unmount(&cluster, &old), "damaged");
    assert_says(&cluster.domain_ctl(&["status"]).out, "repository offsite");
}

#[test]
fn an_older_far_point_is_mounted_at_the_receiver_while_points_arrive() {
    let pair = Pair::start(&Options::with_volume(16 * MEBI));
    let Pair { near, far } = &pair;
    protect(&pair, "--volume demo --keep-remote 2");
    let mut disk = Disk::new(near, 16 * MEBI);
    let note = disk.format("ext4", (0, 16)).join("note");
    let send = |content: &str| {
        save(note.clone(), content.as_bytes());
        disk.copy_to(near);
        sync(near, far);
    };
    ["first", "second"].into_iter().for_each(send);
    let (old, _) = mount(far, "--point latest --previous 1");
    ["third", "fourth"].into_iter().for_each(send);
    assert_eq!(fs::read(old.0.join("note")).unwrap(), b"first");
    assert_eq!(unmount(far, &old), "");
    until(far, |it| it.points.len() == 2);
}

#[test]
fn a_logical_partition_is_mounted_and_its_container_is_not_mentioned() {
    let cluster = Cluster::start(&Options::with_volume(20 * MEBI));
    let mut disk = Disk::new(&cluster, 20 * MEBI);
    disk.write_table(0, 512, LINUX, &[]);
    disk.copy_to(&cluster);
    run(&cluster, "create snapshot empty --volume demo");
    let line = format!(
        "mount volume demo {}/old --snapshot empty",
        text(cluster.folder())
    );
    assert_says(&refused(&cluster, &line), "its partition table is empty");

    disk.write_table(0, 512, EXTENDED, &[(1, 19)]);
    disk.write_table(MEBI, 512, LINUX, &[(1, 16)]);
    save(disk.format("ext4", (2, 16)).join("note"), b"logical");
    disk.copy_to(&cluster);
    run(&cluster, "create snapshot monday --volume demo");
    let (old, report) = mount(&cluster, "--snapshot monday");
    assert_eq!(fs::read(old.0.join("p5/note")).unwrap(), b"logical");
    assert_eq!(report["notes"].as_array().unwrap().len(), 0, "{report}");
    unmount(&cluster, &old);
}

#[test]
fn a_bad_block_does_not_spoil_its_neighbours() {
    let (Pair { near, far }, _) = &with_bad_block(false);
    let mut source = tests::verify::open(&near.nbd(Node::A1), DEMO, SOON);
    let (raw, _) = mount(far, "--point latest --raw");
    let image = File::open(raw.0.join("demo.img")).unwrap();
    let [mut block, mut expected] = [[0; 4096]; 2];
    for offset in [MEBI - 4096, MEBI + 4096] {
        image.read_exact_at(&mut block, offset).unwrap();
        source.read(offset, &mut expected).unwrap();
        assert!(block == expected);
    }
    assert!(image.read_exact_at(&mut block, MEBI).is_err());
    drop(image);
    assert_says(&unmount(far, &raw), "a read at byte 1048576 failed");
}
