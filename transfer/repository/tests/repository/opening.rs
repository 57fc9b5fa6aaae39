//! Creating and opening repositories, and what can be wrong with their settings.

use crate::disk::*;
use crate::site::*;
use isthmus_repository::*;
use std::fs;
use std::sync::Arc;
use test_s3::{Faults, Tls};

#[test]
fn malformed_settings_are_refused_without_repeating_secrets() {
    let keys = |id: &str| Credentials::Keys {
        id: id.into(),
        secret: "hunter2".into(),
        session_token: None,
    };
    let good = Access {
        url: "s3://bucket/a/b/".into(),
        credentials: keys("id"),
        password: "hunter2".into(),
        ..Access::default()
    };
    assert_eq!(good.check(), Ok(()));
    let urls = [
        "",
        "/mnt",
        "file://mnt",
        "file:///a/../b",
        "file:///mnt",
        "s3://",
        "s3://me:hunter2@b",
        "s3://b:9000/x",
        "s3://b//x",
        "s3://b/../x",
    ];
    let endpoints = [
        "",
        "localhost",
        "ftp://localhost",
        "http://",
        "http://localhost:99999",
        "https://me:hunter2@localhost",
        "http://localhost/?hunter2",
    ];
    let mut bad = Vec::from_iter(urls.map(|url| Access {
        url: url.into(),
        ..good.clone()
    }));
    bad.extend(endpoints.map(|it| Access {
        endpoint: Some(it.into()),
        ..good.clone()
    }));
    bad.extend(
        [Credentials::None, keys(""), keys("id\n")].map(|credentials| Access {
            credentials,
            ..good.clone()
        }),
    );
    bad.push(Access {
        password: String::new(),
        ..good.clone()
    });
    bad.push(Access {
        region: Some("a/b".into()),
        ..good.clone()
    });
    bad.push(Access {
        authority_pem: Some("hunter2".into()),
        ..good.clone()
    });
    bad.extend([
        Access {
            storage_class: Some("GLACIER".into()),
            ..good.clone()
        },
        Access {
            server_side_encryption: Some("sse-c".into()),
            ..good.clone()
        },
        Access {
            kms_key_id: Some("without-kms".into()),
            ..good.clone()
        },
    ]);
    for (number, access) in bad.iter().enumerate() {
        assert!(
            matches!(access.check(), Err(Error::Invalid(text)) if !text.contains("hunter2")),
            "{number}"
        );
    }
}

#[tokio::test]
async fn racing_creators_get_one_repository() {
    for site in [Site::folder(), Site::bucket()] {
        let (one, other) = tokio::try_join!(site.try_create(), site.try_create()).unwrap();
        assert!(one.0.id() == other.0.id() && one.1 != other.1);
        assert!(site.files("keys").len() == 1 && site.files("isthmus").is_empty());
    }
}

#[tokio::test]
async fn a_repository_that_restic_made_opens_once_it_has_version_2() {
    let site = Site::folder();
    site.restic("init --repository-version 1");
    assert!(
        site.try_create()
            .await
            .unwrap_err()
            .to_string()
            .contains("restic migrate upgrade_repo_v2")
    );
    site.restic("migrate upgrade_repo_v2");
    let (repository, is_new) = site.try_create().await.unwrap();
    let mut disk = Disk::full(64 * KIB, 1);
    back_up(&repository, &mut disk, 1, None).await;
    assert!(!is_new && site.restic("--no-lock dump latest /v.img") == disk.data);
}

#[tokio::test]
async fn only_the_right_repository_opens_with_the_right_password() {
    let site = Site::folder();
    let (id, cache) = (site.create().await.id().to_owned(), site.cache());
    let wrong = Access {
        password: "wrong".into(),
        ..site.access.clone()
    };
    assert_eq!(
        Repository::create(&wrong, &cache).await.unwrap_err(),
        Error::WrongPassword
    );
    assert!(matches!(
        Repository::open(&site.access, "abc", &cache).await,
        Err(Error::OtherRepository { .. })
    ));
    Repository::open(&site.access, &id, &cache).await.unwrap();
    let key = site.files("keys").remove(0);
    fs::write(
        &key,
        fs::read_to_string(&key)
            .unwrap()
            .replace("32768", "1073741824"),
    )
    .unwrap();
    assert!(
        site.try_create()
            .await
            .unwrap_err()
            .to_string()
            .contains("too costly")
    );
}

#[tokio::test]
async fn nothing_is_written_to_the_mount_point_of_an_unmounted_share() {
    let site = Site::folder();
    let repository = site.create().await;
    let token = repository.write_probe().await.unwrap();
    assert_eq!(sees_probe(&site.access.url, &token).await, Sighting::Same);
    repository.remove_probe(&token).await.unwrap();
    assert_eq!(
        sees_probe(&site.access.url, &token).await,
        Sighting::OtherFolder
    );

    let (mut disk, root) = (Disk::full(64 * KIB, 1), site.root.clone());
    disk.hook = Some(Arc::new(move |_| {
        fs::rename(&root, root.with_extension("unmounted")).unwrap();
        fs::create_dir(&root).unwrap();
        Ok(())
    }));
    let error = try_back_up(&repository, &disk, 1, None).await.unwrap_err();
    assert!(
        error.to_string().contains("mounted") && error.is_transient(),
        "{error}"
    );
    assert_eq!(repository.list().await.unwrap_err(), error);
    assert_eq!(
        Repository::open(&site.access, repository.id(), &site.cache())
            .await
            .unwrap_err(),
        error
    );
    assert_eq!(
        sees_probe(&site.access.url, &token).await,
        Sighting::NoRepository(error.to_string())
    );
    let deep = Access {
        url: format!("{}/a/b", site.access.url),
        ..site.access.clone()
    };
    assert!(matches!(
        Repository::create(&deep, &site.cache()).await,
        Err(Error::Invalid(why)) if why.contains("/a does not exist")
    ));
    assert_eq!(fs::read_dir(&site.root).unwrap().count(), 0);
}

#[tokio::test]
async fn each_fault_of_a_store_has_its_error() {
    let mut site = Site::bucket();
    let none = Faults::default;
    for (faults, error) in [
        (
            Faults {
                ignore_conditions: true,
                ..none()
            },
            Error::NoConditionalWrites,
        ),
        (
            Faults {
                skewed_clock: true,
                ..none()
            },
            Error::ClockSkew,
        ),
        (
            Faults {
                expire_after_writes: Some(0),
                ..none()
            },
            Error::ExpiredKeys,
        ),
        (
            Faults {
                throttle_every: 1,
                ..none()
            },
            Error::Throttled("HTTP 503 SlowDown".into()),
        ),
    ] {
        site.set_faults(faults);
        assert_eq!(site.try_create().await.unwrap_err(), error);
    }
    site.set_faults(none());
    site.access.url = "s3://missing".into();
    assert_eq!(
        site.try_create().await.unwrap_err(),
        Error::NoBucket("missing".into())
    );
    site.access.credentials = Credentials::Keys {
        id: test_s3::KEY_ID.into(),
        secret: "wrong".into(),
        session_token: None,
    };
    assert_eq!(
        site.try_create().await.unwrap_err(),
        Error::Refused("HTTP 403 SignatureDoesNotMatch".into())
    );
    assert!(site.files("").is_empty());
}

#[tokio::test]
async fn a_server_that_never_answers_is_unreachable() {
    let mut site = Site::bucket();
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    site.access.endpoint = Some(format!("http://{}", silent.local_addr().unwrap()));
    if std::env::var_os("ISTHMUS_LONG_TESTS").is_none() {
        // Hanging up fails sooner than the timeout does.
        std::thread::spawn(move || silent.incoming().take(20).for_each(drop));
    }
    assert!(matches!(
        site.try_create().await,
        Err(Error::Unreachable(_))
    ));
}

#[tokio::test]
async fn a_private_authority_must_be_given() {
    let mut parameters = rcgen::CertificateParams::new([]).unwrap();
    parameters.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    parameters
        .distinguished_name
        .push(rcgen::DnType::CommonName, "authority");
    let authority =
        rcgen::CertifiedIssuer::self_signed(parameters, rcgen::KeyPair::generate().unwrap())
            .unwrap();
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = rcgen::CertificateParams::new(["127.0.0.1".into()])
        .unwrap()
        .signed_by(&key, &authority)
        .unwrap();
    let mut site = Site::folder();
    site.serve(
        0,
        Some(Tls {
            certificate_pem: certificate.pem(),
            key_pem: key.serialize_pem(),
        }),
    );
    let error = site.try_create().await.unwrap_err();
    assert!(matches!(error, Error::UntrustedCertificate(_)), "{error}");
    site.access.authority_pem = Some(authority.pem());
    let (repository, mut disk) = (site.create().await, Disk::full(64 * KIB, 1));
    let backup = back_up(&repository, &mut disk, 1, None).await;
    assert_restores(&repository, &backup, &disk.data).await;
}

#[tokio::test]
async fn a_self_signed_certificate_counts_only_if_it_is_given_current_and_for_this_server() {
    let made = |name: &str, year| {
        let mut parameters = rcgen::CertificateParams::new([name.into()]).unwrap();
        parameters.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        parameters.not_after = rcgen::date_time_ymd(year, 1, 1);
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate_pem = parameters.self_signed(&key).unwrap().pem();
        Tls {
            certificate_pem,
            key_pem: key.serialize_pem(),
        }
    };
    let other = made("127.0.0.1", 4000).certificate_pem;
    for (tls, given, refusal) in [
        (made("127.0.0.1", 4000), None, None),
        (made("127.0.0.1", 4000), Some(other), Some("not trusted")),
        (made("127.0.0.1", 2000), None, Some("expired")),
        (made("s3.test", 4000), None, Some("for another name")),
    ] {
        let mut site = Site::folder();
        site.access.authority_pem = given.or(Some(tls.certificate_pem.clone()));
        site.serve(0, Some(tls));
        match (site.try_create().await.err(), refusal) {
            (Some(error), Some(why)) => assert!(error.to_string().contains(why), "{error}"),
            (error, refusal) => assert_eq!((error, refusal), (None, None)),
        }
    }
}

#[tokio::test]
async fn no_repository_is_made_inside_another() {
    let mut site = Site::folder();
    site.create().await;
    site.access.url.push_str("/data/");
    let error = site.try_create().await.unwrap_err();
    assert!(error.to_string().contains("inside another"), "{error}");
}

#[test]
fn a_share_that_hangs_leaves_threads_to_other_repositories() {
    const THREADS: usize = 8;
    let (hung, sound) = (Site::folder(), Site::folder());
    // Opening a named pipe blocks, as a request to a dead file server does.
    fs::create_dir(&hung.root).unwrap();
    succeeded(
        std::process::Command::new("mkfifo")
            .arg(hung.root.join("config"))
            .output()
            .unwrap(),
    );
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder
        .enable_all()
        .max_blocking_threads(THREADS)
        .build()
        .unwrap();
    for _ in 0..2 * THREADS {
        let (access, cache) = (hung.access.clone(), hung.cache());
        runtime.spawn(async move { Repository::open(&access, "", &cache).await.map(drop) });
    }
    let created = runtime.block_on(sound.try_create());
    runtime.shutdown_background();
    created.unwrap();
}
