use super::parser::Tree;
use super::reader;
use super::writer::{Entry, TreePack};
use crate::chunks::IdList;
use crate::id::Id;
use crate::index::{self, Index};
use crate::lock::Lock;
use crate::{Access, Credentials, Meter, Repository, pack};
use std::io::Write;
use std::sync::Arc;

#[tokio::test]
async fn a_large_tree_is_written_in_parts_and_read_in_pieces() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("bucket")).unwrap();
    let server = test_s3::Server::start(folder.path(), 0, None, Default::default()).unwrap();
    let access = Access {
        url: "s3://bucket".into(),
        endpoint: Some(server.endpoint()),
        credentials: Credentials::Keys {
            id: test_s3::KEY_ID.into(),
            secret: test_s3::SECRET.into(),
            session_token: None,
        },
        password: "password".into(),
        server_side_encryption: Some("AES256".into()),
        storage_class: Some("STANDARD".into()),
        ..Access::default()
    };
    let (repository, _) = Repository::create(&access, &folder.path().join("cache"))
        .await
        .unwrap();
    let is_long = std::env::var_os("ISTHMUS_LONG_TESTS").is_some();
    let count: u32 = if is_long { 270_000 } else { 5000 };
    let ids = Vec::from_iter((0..count).map(|it| Id::of(&it.to_le_bytes()).0));
    let mut file = repository.cache.scratch().unwrap();
    file.write_all(ids.as_flattened()).unwrap();
    let content = IdList {
        file: Arc::new(file),
        range: 0..ids.len() as u64,
    };
    let mut trees = TreePack::new(repository.clone()).unwrap();
    let entries = [("v.img".into(), Entry::File { bytes: 0, content })].into();
    let id = trees.add(&entries, "2024-01-01T00:00:00Z").unwrap();
    let (pack, file) = trees.finish(pack::Tag([0; 4])).unwrap();
    assert_eq!(pack.bytes() > 8 << 20, is_long);
    let path = pack::path(pack.id);
    repository
        .store
        .put_file(&path, file, pack.bytes())
        .await
        .unwrap();
    assert!(Id::of(&std::fs::read(folder.path().join("bucket").join(path)).unwrap()) == pack.id);
    assert_eq!(
        server.faults().object_settings,
        [["AES256", "", "STANDARD"].map(String::from)].into()
    );
    let (lock, meter) = (Lock::shared(&repository).await.unwrap(), Meter::default());
    index::file::write(&repository, &lock, vec![pack])
        .await
        .unwrap();
    let index = Index::load(&repository, &meter).await.unwrap();
    let tree = reader::read(&repository, &index, id, &meter).await.unwrap();
    assert!(
        tree.file("v.img")
            .unwrap()
            .iter_from(0)
            .map(|it| it.unwrap().1.0)
            .eq(ids)
    );
}

#[test]
fn malformed_trees_are_refused() {
    let parses = |json: &str, id: Id| {
        Tree::parse(json.as_bytes(), id, tempfile::tempfile().unwrap())
            .unwrap()
            .is_some()
    };
    let good = r#"{"nodes":[{"name":"a","content":null,"other":[{}]}]}"#;
    assert!(parses(good, Id::of(good.as_bytes())));
    assert!(!parses(good, Id::of(b"another")));
    let endless = format!(r#"{{"nodes":[{{"name":"{}"}}]}}"#, "a".repeat(2 << 20));
    let wrong = [
        "",
        "null",
        "[]",
        r#"{"nodes":[[]]}"#,
        r#"{"nodes":[{"content":["00"]}]}"#,
        r#"{"nodes":[]}x"#,
        &endless,
    ];
    for json in wrong {
        assert!(!parses(json, Id::of(json.as_bytes())), "{json:.40}");
    }
}
