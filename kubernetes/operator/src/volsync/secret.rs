//! Reads VolSync's Secret for restic. Only S3 with explicit keys is admitted: a folder or the machine's role would belong to the nodes.
//!
//! No message quotes a value of the Secret.

use crate::repositories::{s3_access, s3_location};
use isthmus_api::{RepositoryAccess, S3Keys, Secret};
use isthmus_resources::Error;
use std::collections::BTreeMap;

/// The keys whose values no message may show.
pub const SECRET_KEYS: [&str; 4] = [
    "RESTIC_PASSWORD",
    "AWS_SESSION_TOKEN",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_ACCESS_KEY_ID",
];

/// The server, as `https://HOST[:PORT]`, and all settings of the repository.
pub fn read(values: &BTreeMap<String, String>) -> Result<(String, RepositoryAccess), Error> {
    let optional = |key: &str| {
        values
            .get(key)
            .map(|it| it.trim())
            .filter(|it| !it.is_empty())
    };
    let required =
        |key: &str| optional(key).ok_or_else(|| Error::Refused(format!("it has no {key}")));
    let (server, path) = s3_location(required("RESTIC_REPOSITORY")?).ok_or_else(|| {
        Error::Refused(
            "RESTIC_REPOSITORY must look like s3:https://HOST/BUCKET/PATH; other stores are not supported".to_owned(),
        )
    })?;
    required("RESTIC_PASSWORD")?;
    let access = RepositoryAccess {
        // restic does not trim a password from its environment.
        password: values.get("RESTIC_PASSWORD").cloned().map(Secret),
        keys: Some(S3Keys {
            access_key_id: Secret(required("AWS_ACCESS_KEY_ID")?.to_owned()),
            secret_access_key: Secret(required("AWS_SECRET_ACCESS_KEY")?.to_owned()),
            session_token: optional("AWS_SESSION_TOKEN").map(|it| Secret(it.to_owned())),
        }),
        ..s3_access(&server, &path, optional("AWS_DEFAULT_REGION"))
    };
    Ok((server, access))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(repository: &str) -> BTreeMap<String, String> {
        let mut values = BTreeMap::from(SECRET_KEYS.map(|it| (it.to_owned(), "x".to_owned())));
        values.insert("RESTIC_REPOSITORY".to_owned(), repository.to_owned());
        values
    }

    #[test]
    fn the_s3_locations_of_restic_are_understood() {
        for (text, expected) in [
            (
                "s3:http://minio.test:9000/b/p/\n",
                "http://minio.test:9000|s3://b/p|",
            ),
            ("s3:Store.test/b", "https://store.test|s3://b|"),
            ("s3://store.test/b//p", "https://store.test|s3://b/p|"),
            ("s3:s3.eu-west-1.amazonaws.com/b/p", "|s3://b/p|eu-west-1"),
        ] {
            let (_, access) = read(&values(text)).unwrap();
            let found = [access.endpoint, access.url, access.region].map(Option::unwrap);
            assert_eq!(found.join("|"), expected);
        }
    }

    #[test]
    fn other_stores_and_missing_keys_are_refused_without_a_quote() {
        for text in [
            "/srv/hidden",
            "file:///srv/hidden",
            "local:hidden",
            "s3:file:///srv/hidden",
            "s3:/srv/hidden",
            "s3:https://user:hidden@store.test/b",
            "s3:https://hidden.test",
        ] {
            let error = read(&values(text)).unwrap_err().to_string();
            assert!(!error.contains("hidden"), "{error}");
        }
        for key in [
            "RESTIC_PASSWORD",
            "AWS_ACCESS_KEY_ID",
            "AWS_SECRET_ACCESS_KEY",
        ] {
            let mut values = values("s3:store.test/b");
            values.remove(key);
            assert!(read(&values).unwrap_err().to_string().contains(key));
        }
    }
}
