//! A client's files in a backup.

use crate::disk::*;
use crate::site::*;
use isthmus_repository::*;
use std::collections::BTreeMap;
use std::fs;

type Texts = BTreeMap<String, String>;

fn texts(pairs: &[(&str, &str)]) -> Texts {
    pairs
        .iter()
        .map(|(path, text)| ((*path).into(), (*text).into()))
        .collect()
}

async fn back_up_parts(
    repository: &Repository,
    parts: &[Texts],
    number: u64,
) -> Result<Backup, Error> {
    let mut staged = None;
    for part in parts {
        staged = Some(
            repository
                .stage(staged.as_deref(), Texts::new(), part.clone())
                .await?,
        );
    }
    let request = BackupRequest {
        staged,
        volumes: vec![],
        ..request(Disk::empty(4 * KIB), number, None)
    };
    repository.backup(request, &Meter::default()).await
}

#[tokio::test]
async fn restic_restores_each_file_after_a_prune() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut parts = [
        texts(&[
            ("a.b/x", "same"),
            ("a/empty", ""),
            ("a/system:b%20/c.yaml", "first, "),
        ]),
        texts(&[
            ("a/system:b%20/c.yaml", "second"),
            ("a0/x", "same"),
            ("top", "old"),
        ]),
    ];
    let old = back_up_parts(&repository, &parts, 1).await.unwrap();
    assert_eq!(
        repository.files(&old.id, 0).await,
        Ok((parts[0].clone(), true))
    );
    parts[1].insert("top".into(), "new".into());
    let new = back_up_parts(&repository, &parts, 2).await.unwrap();
    assert!(new.files == Some(5) && site.is_tidy());
    forget(&repository, &old).await;
    assert!(prune(&repository).await.unwrap().deleted_packs > 0);
    assert!(check(&repository, 1000).await.is_ok());
    assert_eq!(
        repository.files(&new.id, 1).await,
        Ok((parts[1].clone(), false))
    );

    site.restic("prune --max-unused 0");
    site.restic("check --read-data");
    site.restic("restore latest --target out");
    let restored = |path| fs::read_to_string(site.folder.path().join("out").join(path)).unwrap();
    assert_eq!(
        ["a.b/x", "a/empty", "a/system:b%20/c.yaml", "a0/x", "top"].map(restored),
        ["same", "", "first, second", "same", "new"]
    );
    assert_eq!(
        repository.files(&new.id, 0).await,
        Ok((parts[0].clone(), true))
    );
}

#[tokio::test]
async fn a_damaged_file_fails_the_check_and_the_read() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut data = [0; 20_000];
    noise(1, &mut data);
    let backup = back_up_parts(&repository, &[texts(&[("a/b/c", &format!("{data:?}"))])], 1)
        .await
        .unwrap();
    corrupt(&site.packs()[0], 100);
    let error = repository.files(&backup.id, 0).await.unwrap_err();
    assert!(error.to_string().contains("file a/b/c"), "{error}");
    let problems = check(&repository, 1000).await.problems;
    assert!(
        problems.iter().any(|it| it.contains(&backup.id[..8])),
        "{problems:?}"
    );
}

#[tokio::test]
async fn invalid_files_are_refused_and_abandoned_ones_are_swept() {
    let site = Site::folder();
    let repository = site.create().await;
    let one = |path: &str| texts(&[(path, "hunter2")]);
    let paths = [
        "",
        "/a",
        "a/../b",
        "a//b",
        "a b",
        ".isthmus/kvdb.json",
        "v.img",
        &"a".repeat(251),
    ];
    let mut cases = Vec::from(paths.map(|it| vec![one(it)]));
    cases.extend([
        vec![one("b"), one("a")],
        vec![one("a"), one("a/b")],
        vec![texts(&[("a", &"x".repeat(1 << 20))])],
        vec![
            (0..100_001)
                .map(|it| (it.to_string(), String::new()))
                .collect(),
        ],
    ]);
    for (number, parts) in cases.iter().enumerate() {
        let outcome = back_up_parts(&repository, parts, 1).await;
        assert!(
            matches!(outcome, Err(Error::Invalid(_))),
            "case {number}: {outcome:?}"
        );
    }
    assert!(
        repository
            .stage(Some("../config-1-1-1"), Texts::new(), one("a"))
            .await
            .is_err()
    );
    assert!(
        repository
            .stage(None, texts(&[("a", &"x".repeat(16 << 10))]), one("a"))
            .await
            .is_err()
    );

    let staged = site.files("isthmus/staged");
    assert!(!String::from_utf8_lossy(&fs::read(&staged[0]).unwrap()).contains("hunter2"));
    fs::File::open(&staged[0])
        .unwrap()
        .set_modified(std::time::UNIX_EPOCH)
        .unwrap();
    prune(&repository).await.unwrap();
    assert_eq!(site.files("isthmus/staged"), staged[1..]);
}
