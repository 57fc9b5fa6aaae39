use super::*;
use std::os::unix::fs::symlink;
use std::path::Path;

const VOLUME: &str = "data";

fn attachments(folder: &Path) -> Attachments {
    Attachments {
        folder: folder.to_owned(),
    }
}

/// A path that can't be followed: neither there nor not there.
fn make_unclear(path: &Path) {
    symlink(path, path).unwrap();
}

#[test]
fn whether_an_attachment_lives_is_never_guessed() {
    let folder = tempfile::tempdir().unwrap();
    let attachments = attachments(folder.path());
    assert!(!attachments.lives(VOLUME).unwrap());
    make_unclear(&attachments.mount_point(VOLUME));
    assert!(attachments.lives(VOLUME).is_err());
    assert!(!attachments.is_locked(VOLUME).unwrap());
    make_unclear(&attachments.lock(VOLUME));
    assert!(attachments.is_locked(VOLUME).is_err());
}

#[test]
fn an_attachment_whose_publication_can_not_be_read_is_not_taken_for_this_one() {
    let folder = tempfile::tempdir().unwrap();
    let attachments = attachments(folder.path());
    fs::create_dir(attachments.mount_point(VOLUME)).unwrap();
    fs::write(attachments.file(VOLUME), "").unwrap();
    fs::write(attachments.lock(VOLUME), "7").unwrap();
    assert!(attachments.serves(VOLUME, 7).unwrap());
    assert!(!attachments.serves(VOLUME, 8).unwrap());
    fs::remove_file(attachments.lock(VOLUME)).unwrap();
    make_unclear(&attachments.lock(VOLUME));
    assert!(attachments.serves(VOLUME, 7).is_err());
}
