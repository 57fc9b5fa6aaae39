//! storkctl's columns for the backup kinds. Locations and schedules also show their phase.

use crate::commands::applications::tables::{Shown, between, created, time};
use isthmus_resources::backup::Outcome;
use isthmus_resources::cluster::word;
use isthmus_resources::{
    ApplicationBackup, ApplicationBackupSchedule, ApplicationRestore, BackupLocation, marks, times,
};
use kube::api::DynamicObject;

const HIDDEN: &str = "<HIDDEN>";
const SECRETS: [&str; 7] = [
    "/location/repositoryPassword",
    "/location/encryptionKey",
    "/location/encryptionV2Key",
    "/location/s3Config/secretAccessKey",
    "/location/azureConfig",
    "/location/googleConfig",
    "/cluster",
];
const RUN_HEADERS: &[&str] = &[
    "STAGE",
    "STATUS",
    "VOLUMES",
    "RESOURCES",
    "CREATED",
    "ELAPSED",
];

impl Shown for BackupLocation {
    const HEADERS: &'static [&'static str] = &[
        "PATH",
        "ACCESS-KEY-ID",
        "SECRET-ACCESS-KEY",
        "REGION",
        "ENDPOINT",
        "SSL-DISABLED",
        "PHASE",
    ];

    fn cells(&self) -> Vec<String> {
        let (s3, nfs) = (self.location.s3_config.clone(), &self.location.nfs_config);
        let (key, endpoint, is_plain) = match self.location.r#type.as_str() {
            "s3" => (HIDDEN, s3.endpoint, s3.disable_ssl.to_string()),
            "nfs" => (
                "",
                format!("{}:{}", nfs.server_addr, nfs.sub_path),
                String::new(),
            ),
            _ => Default::default(),
        };
        vec![
            self.location.path.clone(),
            s3.access_key_id,
            key.to_owned(),
            s3.region,
            endpoint,
            is_plain,
            word(self.status.phase),
        ]
    }

    fn hide_secrets(object: &mut DynamicObject) {
        marks::remove(object, "kubectl.kubernetes.io/last-applied-configuration");
        for path in SECRETS {
            if let Some(value) = object.data.pointer_mut(path)
                && *value != ""
            {
                *value = HIDDEN.into();
            }
        }
    }
}

impl Shown for ApplicationBackupSchedule {
    const HEADERS: &'static [&'static str] = &[
        "POLICY-NAME",
        "BACKUP-LOCATION",
        "SUSPEND",
        "LAST-SUCCESS-TIME",
        "LAST-SUCCESS-DURATION",
        "PHASE",
    ];

    fn cells(&self) -> Vec<String> {
        let last = self.status.last_success().cloned().unwrap_or_default();
        vec![
            self.spec.schedule_policy_name.clone(),
            self.spec.template.spec.backup_location.clone(),
            self.spec.suspend.to_string(),
            time(last.finish_timestamp),
            between(last.creation_timestamp, last.finish_timestamp),
            word(self.status.phase),
        ]
    }
}

impl Shown for ApplicationBackup {
    const HEADERS: &'static [&'static str] = RUN_HEADERS;

    fn cells(&self) -> Vec<String> {
        // A synced backup is older than its object.
        let (status, begun) = (
            &self.status,
            self.status.trigger_timestamp.or(created(self)),
        );
        vec![
            word(status.stage),
            word(status.status),
            share(status.volumes.iter().map(|it| it.status)),
            status.resource_count.to_string(),
            time(begun),
            between(begun, status.finish_timestamp.or(Some(times::now()))),
        ]
    }
}

impl Shown for ApplicationRestore {
    const HEADERS: &'static [&'static str] = RUN_HEADERS;

    fn cells(&self) -> Vec<String> {
        let status = &self.status;
        vec![
            word(status.stage),
            word(status.status),
            share(status.volumes.iter().map(|it| it.status)),
            status.resource_count.to_string(),
            time(created(self)),
            between(
                created(self),
                status.finish_timestamp.or(Some(times::now())),
            ),
        ]
    }
}

fn share(outcomes: impl ExactSizeIterator<Item = Outcome>) -> String {
    let all = outcomes.len();
    format!(
        "{}/{all}",
        outcomes.filter(|it| *it == Outcome::Successful).count()
    )
}
