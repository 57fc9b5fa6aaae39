//! These only parse text: nothing is contacted.

use super::*;
use clap::{Args, Command, FromArgMatches};
use serde_json::{Value, json};

/// `ENDPOINT URL`, or the refusal.
fn outcome(flag: &str, location: Value) -> String {
    let flags = ["run"].into_iter().chain(flag.split_whitespace());
    let matches = Options::augment_args(Command::new("run")).get_matches_from(flags);
    let options = Options::from_arg_matches(&matches).unwrap();
    let keys = ["repositoryPassword", "accessKeyID", "secretAccessKey"];
    let secret = keys.map(|it| (it.to_owned(), "hidden\n".to_owned())).into();
    match read(
        &options,
        "shop",
        serde_json::from_value(location).unwrap(),
        &secret,
    ) {
        Ok(it) => format!("{} {}", it.endpoint.unwrap_or_default(), it.url.unwrap()),
        Err(why) => why,
    }
}

#[test]
fn a_user_reaches_only_admitted_servers_with_own_keys() {
    let only = "--allow-backup-server https://store.test/";
    for (flag, config, expected) in [
        (
            only,
            json!({"endpoint": "Store.test"}),
            "https://store.test s3://b/p",
        ),
        (only, json!({"endpoint": "other.test"}), "not allowed"),
        (
            "",
            json!({"endpoint": "[::1]:9", "disableSSL": true}),
            "http://[::1]:9 s3://b/p",
        ),
        ("", json!({"endpoint": "169.254.7.7:80"}), "link-local"),
        (
            "",
            json!({"endpoint": "[::ffff:169.254.7.7]"}),
            "link-local",
        ),
        ("", json!({"endpoint": "[fe80::7]"}), "link-local"),
        ("", json!({"endpoint": "0x7f000001"}), "malformed"),
        (
            "",
            json!({"endpoint": "user:hidden@store.test"}),
            "HOST[:PORT]",
        ),
        (
            "",
            json!({"endpoint": "store.test", "region": "x.test/"}),
            "region",
        ),
        (
            "",
            json!({"endpoint": "store.test", "useIam": true}),
            "only in namespace kube-system",
        ),
    ] {
        let found = outcome(
            flag,
            json!({"type": "s3", "path": "/b//p/", "s3Config": config}),
        );
        assert!(
            found.contains(expected) && !found.contains("hidden"),
            "{config}: {found}"
        );
    }
}

#[test]
fn a_folder_stays_inside_its_share() {
    for (export, path, expected) in [
        ("/srv/b", "shop", " file:///mnt/b/shop"),
        ("srv/b/team/", "/shop", " file:///mnt/b/team/shop"),
        ("/srv/bb", "shop", "not mounted"),
        ("/srv/b", "../etc", "a path takes"),
        ("/srv/b/..", "etc", "a path takes"),
        ("/srv/b", "%2e%2e/etc", "a path takes"),
        ("/srv/b", "other/locks", "another repository"),
    ] {
        let config = json!({"serverAddr": "files.test", "subPath": export});
        let location = json!({"type": "nfs", "path": path, "nfsConfig": config});
        let found = outcome("--nfs-share files.test:/srv/b=/mnt/b", location);
        assert!(found.contains(expected), "{export} {path}: {found}");
    }
}
