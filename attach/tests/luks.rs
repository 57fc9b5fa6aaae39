//! When a volume gets a LUKS header. Files stand in for devices.
#![allow(
    clippy::unwrap_used,
    reason = "a test may fail loudly in its helpers, too"
)]

use isthmus_attach::luks::{Key, Unlock, format_if_blank};
use std::fs;
use std::os::unix::fs::FileExt;
use std::process::Command;
use tempfile::NamedTempFile;

const BYTES: u64 = 32 << 20;

fn volume() -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    file.as_file().set_len(BYTES).unwrap();
    file
}

/// Whether the volume changed, and the error.
fn format(file: &NamedTempFile, bytes: u64, may_format: bool) -> (bool, String) {
    let before = fs::read(file).unwrap();
    let how = Unlock {
        read_only: false,
        may_format: &|| may_format,
        allocation: &|| None,
    };
    let error = format_if_blank(
        file.path(),
        bytes,
        4096,
        &Key::read(&b"key\n"[..]).unwrap(),
        &how,
    )
    .err();
    (
        fs::read(file).unwrap() != before,
        error.map(|it| it.to_string()).unwrap_or_default(),
    )
}

#[test]
fn a_blank_volume_is_formatted_once_and_stock_cryptsetup_takes_the_same_key_file() {
    let (file, key) = (volume(), NamedTempFile::new().unwrap());
    assert_eq!(format(&file, BYTES, true), (true, String::new()));
    assert_eq!(format(&file, BYTES, true), (false, String::new()));
    fs::write(&key, "key\n").unwrap();
    let opened = Command::new("cryptsetup")
        .args(["open", "--test-passphrase", "--key-file"])
        .args([key.path(), file.path()])
        .status();
    assert!(opened.unwrap().success());
}

#[test]
fn one_byte_anywhere_prevents_formatting() {
    for at in [0, 4096, 16 << 20, BYTES - 1] {
        let file = volume();
        file.as_file().write_all_at(&[1], at).unwrap();
        assert_eq!(format(&file, BYTES, true), (false, String::new()), "{at}");
    }
}

#[test]
fn an_unreadable_shared_or_tiny_volume_is_not_formatted() {
    for (bytes, may_format, words) in [
        (BYTES + 4096, true, "can't be read"),
        (BYTES, false, "not shared"),
        (BYTES / 2, true, "at least 32 MiB"),
    ] {
        let (has_changed, error) = format(&volume(), bytes, may_format);
        assert!(!has_changed && error.contains(words), "{words}: {error}");
    }
}
