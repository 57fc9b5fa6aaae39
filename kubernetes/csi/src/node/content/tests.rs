use super::*;
use std::process::{Command, Stdio};
use tempfile::NamedTempFile;

const MIB: u64 = 1 << 20;

/// A file that stands for a device: a hole of that size.
fn device(bytes: u64) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    file.as_file().set_len(bytes).unwrap();
    file
}

fn run(program: &str, arguments: &[&str], device: &NamedTempFile) {
    let ended = Command::new(program)
        .env("PATH", "/usr/sbin:/sbin:/usr/bin:/bin")
        .args(arguments)
        .arg(device.path())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    assert!(ended.unwrap().success(), "{program}");
}

fn found(device: &NamedTempFile) -> Content {
    let bytes = device.as_file().metadata().unwrap().len();
    look(device.path().to_str().unwrap(), bytes, || None).unwrap()
}

fn write(device: &NamedTempFile, at: u64, bytes: &[u8]) {
    device.as_file().write_all_at(bytes, at).unwrap();
}

fn trace(content: Content) -> (u64, String) {
    match content {
        Content::Unknown { at, trace } => (at, trace.unwrap_or_default()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn only_a_device_without_a_single_byte_is_empty() {
    let device = device(3 * MIB + 4096);
    assert_eq!(found(&device), Content::Empty(Empty(())));
    for at in [0, 4095, 2 * MIB, 3 * MIB + 4095] {
        write(&device, at, &[1]);
        assert_eq!(trace(found(&device)), (at, String::new()));
        write(&device, at, &[0]);
    }
    assert_eq!(found(&device), Content::Empty(Empty(())));
}

#[test]
fn what_has_no_size_or_is_not_there_is_not_empty() {
    let nothing = look(device(0).path().to_str().unwrap(), 0, || None);
    assert!(nothing.unwrap_err().message().contains("no size"));
    let nowhere = look("/no/such/device", MIB, || None).unwrap_err();
    assert!(nowhere.message().contains("can't be opened"), "{nowhere}");
    // Shorter than it is said to be: the rest was not read.
    let short = device(MIB);
    let unread = look(short.path().to_str().unwrap(), 2 * MIB, || None).unwrap_err();
    assert!(
        unread.message().contains(&format!("at byte {MIB}")),
        "{unread}"
    );
}

#[test]
fn a_file_system_without_its_first_superblock_is_recognized_by_what_is_left() {
    for (block_bytes, copy) in [("1024", "-b 8193 -B 1024"), ("4096", "-b 32768 -B 4096")] {
        let device = device(200 * MIB);
        run("mkfs.ext4", &["-q", "-b", block_bytes], &device);
        assert_eq!(found(&device), Content::FileSystem("ext4".to_owned()));
        write(&device, 0, &[0; 4096]);
        let (at, trace) = trace(found(&device));
        assert!(at >= 4096 && trace.contains(copy), "{at}: {trace}");
    }
    let device = device(320 * MIB);
    run("mkfs.xfs", &["-q"], &device);
    assert_eq!(found(&device), Content::FileSystem("xfs".to_owned()));
    write(&device, XFS_IN_PROGRESS_AT, &[1]);
    assert_eq!(found(&device), Content::Unfinished("xfs".to_owned()));
    write(&device, 0, &[0; 4096]);
    let (at, trace) = trace(found(&device));
    assert!(at >= 4096 && trace.contains("xfs_repair"), "{at}: {trace}");
}

#[test]
fn what_is_no_file_system_is_named() {
    let swap = device(4 * MIB);
    run("mkswap", &[], &swap);
    assert_eq!(found(&swap), Content::Other("swap".to_owned()));

    let encrypted = device(4 * MIB);
    write(&encrypted, 0, b"LUKS\xba\xbe\x00\x01");
    assert_eq!(found(&encrypted), Content::Other("crypto_LUKS".to_owned()));

    let partitioned = device(4 * MIB);
    // The first entry: type 0x83, 1000 sectors from the 2048th on.
    write(
        &partitioned,
        446 + 4,
        &[0x83, 0, 0, 0, 0, 8, 0, 0, 0xe8, 3, 0, 0],
    );
    write(&partitioned, 510, &[0x55, 0xaa]);
    let table = Content::Other("a partition table (dos)".to_owned());
    assert_eq!(found(&partitioned), table);

    // Two that do not know of each other.
    let both = device(320 * MIB);
    run("mkfs.xfs", &["-q"], &both);
    let swap_header = swap.as_file();
    let mut page = vec![0; 4096];
    swap_header.read_exact_at(&mut page, 0).unwrap();
    write(&both, 1024, &page[1024..]);
    let Content::Other(several) = found(&both) else {
        panic!("{:?}", found(&both));
    };
    assert!(
        several.contains("xfs") && several.contains("swap"),
        "{several}"
    );
}
