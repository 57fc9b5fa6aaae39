//! The storage cluster, through its admin API. Nothing here ever accepts data loss.

mod copying;

use isthmus_api::client::{Answer, Client, ClientError, Options, Route, is_confirmed};
use isthmus_api::endpoint::Request;
use isthmus_api::{
    BackupFiles, ClusterDomain, ClusterDomainsStatus, DetachVolume, DomainChange, DomainChanged,
    DomainState, FilesQuery, Published, StageFiles, UnpublishVolume, UpdateAction, UpdateStatus,
    Volume, VolumeQuery, endpoints,
};
use isthmus_resources::Error;
use isthmus_resources::domains::Domains;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const SILENCE_MAX: Duration = Duration::from_secs(3);
/// The audit trail takes 512 bytes, and names are ASCII.
const REASON_CHARACTERS_MAX: usize = 500;
/// A node that was too slow for one request goes on loading the repository's index, so a later try can succeed.
const PART_TRIES: usize = 3;

/// The storage cluster.
#[derive(Debug)]
pub struct Storage {
    client: Arc<Client>,
}

/// A domain on its way to active or inactive. Call [`Storage::switch`] until it is there.
#[derive(Debug)]
pub struct Switch {
    domain: String,
    action: UpdateAction,
    reason: String,
    /// The storage's record of it, once there is one.
    update: Option<String>,
}

/// How far a [`Switch`] is.
#[derive(Debug, PartialEq, Eq)]
pub enum Switched {
    /// What it waits for.
    Waiting(String),
    /// A majority of kvdb's voters has confirmed it. For a deactivation, this is the proof of the fence.
    Done(String),
}

impl Switch {
    /// Asks nothing yet. `reason` goes into the audit trail.
    pub fn new(domain: &str, action: UpdateAction, reason: &str) -> Switch {
        Switch {
            domain: domain.to_owned(),
            action,
            reason: reason.chars().take(REASON_CHARACTERS_MAX).collect(),
            update: None,
        }
    }
}

impl Storage {
    /// A client that tries these addresses in this order.
    pub fn new(addresses: &[String]) -> Result<Storage, String> {
        let options = Options {
            program: "isthmus-operator",
            caller: "isthmus-operator".to_owned(),
            silence_max: SILENCE_MAX,
        };
        let client = Arc::new(Client::new(addresses, options)?);
        Ok(Storage { client })
    }

    /// The domain of the first address's node.
    pub async fn first_domain(&self) -> Result<String, Error> {
        let answer = self.send(Route::FirstOnly, endpoints::list_domains());
        Ok(decode(answer.await?)?.local_domain)
    }

    /// The storage cluster's certificate authority, as PEM.
    pub async fn authority(&self) -> Result<String, Error> {
        let client = Arc::clone(&self.client);
        blocking(move || {
            client
                .text_at_last(&endpoints::get_authority().path)
                .map_err(explain)
        })
        .await
    }

    /// The domains; without a majority, as some node knew them last.
    pub async fn domains(&self) -> Result<ClusterDomainsStatus, Error> {
        self.call(endpoints::list_domains()).await
    }

    /// One domain, as a majority has it now.
    pub async fn domain(&self, name: &str) -> Result<ClusterDomain, Error> {
        let status = self.confirmed(endpoints::list_domains()).await?;
        let found = status
            .domains
            .into_iter()
            .find(|domain| domain.name == name);
        found.ok_or_else(|| Error::Refused(format!("provided cluster domain {name} not found")))
    }

    /// Those of the domains of which no node answers.
    pub async fn silent_domains(&self, domains: &Domains) -> Result<Vec<String>, Error> {
        let nodes = self.confirmed(endpoints::list_nodes()).await?.items;
        let names = domains
            .cluster_domain_infos
            .iter()
            .map(|it| it.name.clone());
        let is_heard = |name: &str| nodes.iter().any(|it| it.domain == name && it.answers);
        Ok(names.filter(|it| !is_heard(it)).collect())
    }

    /// Checks that a domain could be deactivated now without losing a write.
    pub async fn check_deactivation(&self, domain: &str) -> Result<(), Error> {
        let change = DomainChange {
            dry_run: true,
            ..DomainChange::default()
        };
        match self
            .change(domain, UpdateAction::Deactivate, &change)
            .await?
            .refusal
        {
            refusal if refusal.is_empty() => Ok(()),
            _ if self.domain(domain).await?.state != DomainState::Active => Ok(()),
            refusal => Err(Error::Refused(format!(
                "`domain-ctl deactivate clusterdomain {domain}` would be refused: {refusal}"
            ))),
        }
    }

    /// Takes a switch one step further. Asking for the same one again does no harm.
    pub async fn switch(&self, switch: &mut Switch) -> Result<Switched, Error> {
        let Switch { domain, action, .. } = switch;
        let (there, in_the_way) = match action {
            UpdateAction::Activate => (DomainState::Active, DomainState::Deactivating),
            UpdateAction::Deactivate => (DomainState::Inactive, DomainState::Activating),
        };
        let state = self.domain(domain).await?.state;
        let updates = self.confirmed(endpoints::list_domain_updates()).await?;
        let mut updates = updates
            .items
            .iter()
            .rev()
            .filter(|update| update.cluster_domain == *domain);
        let ours = updates
            .clone()
            .find(|update| Some(&update.name) == switch.update.as_ref());
        match ours.map(|update| (update.status, update)) {
            Some((UpdateStatus::Failed, update)) => {
                return Err(Error::Refused(update.reason.clone()));
            }
            Some((UpdateStatus::Successful, update)) => {
                return Ok(Switched::Done(update.detail.clone()));
            }
            Some((_, update)) => return Ok(Switched::Waiting(update.detail.clone())),
            None => {}
        }
        let last = updates.next();
        if state == in_the_way && last.is_some_and(|last| last.status == UpdateStatus::InProgress) {
            return Ok(Switched::Waiting(format!(
                "cluster domain {domain} is {state:?}"
            )));
        }
        // Also where it is there already: a domain that the failover policy deactivated would come back by itself.
        let change = DomainChange {
            reason: switch.reason.clone(),
            ..DomainChange::default()
        };
        switch.update = match self.change(domain, *action, &change).await {
            // Another action has asked for the same a moment earlier.
            Err(Error::Refused(_)) if self.domain(domain).await?.state != state => {
                return Ok(Switched::Waiting(String::new()));
            }
            changed => changed?.update,
        };
        Ok(match switch.update.is_none() && state == there {
            true => Switched::Done(last.map(|last| last.detail.clone()).unwrap_or_default()),
            false => Switched::Waiting(String::new()),
        })
    }

    /// Who outside domain `free_for` has one of these volumes in use, in words.
    pub async fn users(&self, names: &[String], free_for: &str) -> Result<Vec<String>, Error> {
        let nodes = self.confirmed(endpoints::list_nodes()).await?;
        let volumes = self.confirmed(endpoints::list_volumes()).await?;
        let clients = self
            .confirmed(endpoints::list_clients(&VolumeQuery::default()))
            .await?;
        let is_in_the_way = |name: &str| {
            let node = nodes.items.iter().find(|node| node.name == name);
            node.is_some_and(|node| {
                node.domain != free_for && node.domain_state != DomainState::Inactive
            })
        };
        let volumes: BTreeMap<&str, &Volume> = (volumes.items.iter())
            .filter(|volume| names.contains(&volume.name))
            .map(|volume| (volume.name.as_str(), volume))
            .collect();
        let mut users = Vec::new();
        for (name, volume) in &volumes {
            let published = volume.published.iter().map(|it| ("published", &it.node));
            let attached = volume.attachments.iter().map(|it| ("attached", &it.node));
            let open = (clients.items.iter())
                .filter(|client| client.volume == *name)
                .map(|client| ("open", client.via.as_ref().unwrap_or(&client.node)));
            let mut uses = published.chain(attached).chain(open);
            if let Some((how, node)) = uses.find(|(_, node)| is_in_the_way(node)) {
                users.push(format!("volume {name} is {how} at {node}"));
            }
        }
        Ok(users)
    }

    /// Ends these volumes' publications in an inactive domain, shared ones too. Until then, I/O of its pods hangs instead of failing.
    pub async fn unpublish(&self, names: &[String], domain: &str) -> Result<(), Error> {
        let nodes = self.confirmed(endpoints::list_nodes()).await?;
        let is_fenced = |name: &str| {
            let mut nodes = nodes.items.iter();
            nodes.any(|it| {
                it.name == name && it.domain == domain && it.domain_state == DomainState::Inactive
            })
        };
        let volumes = self.volumes().await?;
        for volume in names.iter().filter_map(|name| volumes.get(name)) {
            for Published { node, .. } in volume.published.iter().filter(|it| is_fenced(&it.node)) {
                let body = UnpublishVolume { node: node.clone() };
                let request = endpoints::unpublish_volume(&volume.name, &body);
                self.send(Route::AwakeFirst, request).await?;
            }
            for attachment in volume
                .attachments
                .iter()
                .filter(|it| it.shared && is_fenced(&it.node))
            {
                let (id, force) = (attachment.id.clone(), true);
                let request = endpoints::detach_volume(&volume.name, &DetachVolume { id, force });
                self.send(Route::AwakeFirst, request).await?;
            }
        }
        Ok(())
    }

    /// All volumes, by name.
    pub async fn volumes(&self) -> Result<BTreeMap<String, Volume>, Error> {
        let volumes = self.confirmed(endpoints::list_volumes()).await?;
        Ok(volumes
            .items
            .into_iter()
            .map(|volume| (volume.name.clone(), volume))
            .collect())
    }

    /// Stores files in a repository, and returns their id for the request that backs them up.
    pub async fn stage_files(&self, repository: &str, files: BackupFiles) -> Result<String, Error> {
        let mut after = None;
        for part in files.into_parts().map_err(Error::Refused)? {
            let body = StageFiles { after, part };
            let staged = self.transfer_part(|| endpoints::stage_files(repository, &body));
            after = Some(staged.await?.id);
        }
        Ok(after.unwrap_or_default())
    }

    /// All files of a backup, by path. A backup that was made without files is refused.
    pub async fn backup_files(
        &self,
        repository: &str,
        backup_id: &str,
    ) -> Result<BTreeMap<String, String>, Error> {
        let mut all = BackupFiles::default();
        let mut query = FilesQuery {
            backup: backup_id.to_owned(),
            part: 0,
        };
        loop {
            let read = self
                .transfer_part(|| endpoints::get_backup_files(repository, &query))
                .await?;
            all.append(read.part);
            if !read.has_more {
                return Ok(all.files);
            }
            query.part += 1;
        }
    }

    async fn transfer_part<T: DeserializeOwned + 'static>(
        &self,
        request: impl Fn() -> Request<T>,
    ) -> Result<T, Error> {
        for _ in 1..PART_TRIES {
            if let Ok(answer) = self.call(request()).await {
                return Ok(answer);
            }
        }
        self.call(request()).await
    }

    async fn change(
        &self,
        domain: &str,
        action: UpdateAction,
        change: &DomainChange,
    ) -> Result<DomainChanged, Error> {
        let request = match action {
            UpdateAction::Activate => endpoints::activate_domain(domain, change),
            UpdateAction::Deactivate => endpoints::deactivate_domain(domain, change),
        };
        self.call(request).await
    }

    pub async fn call<T: DeserializeOwned + 'static>(
        &self,
        request: Request<T>,
    ) -> Result<T, Error> {
        decode(self.send(Route::AwakeFirst, request).await?)
    }

    pub async fn confirmed<T: DeserializeOwned + 'static>(
        &self,
        request: Request<T>,
    ) -> Result<T, Error> {
        let answer = self.send(Route::AwakeFirst, request).await?;
        if !is_confirmed(&answer.json) {
            return Err(Error::Passing(
                "no storage node reaches a majority of kvdb's voters; see `domain-ctl status`"
                    .to_owned(),
            ));
        }
        decode(answer)
    }

    async fn send<T: 'static>(
        &self,
        route: Route,
        request: Request<T>,
    ) -> Result<Answer<T>, Error> {
        let client = Arc::clone(&self.client);
        blocking(move || client.call(route, &request).map_err(explain)).await
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|ended| Error::Passing(ended.to_string()))?
}

fn explain(error: ClientError) -> Error {
    match error {
        ClientError::Refused(refusal) if matches!(refusal.status.as_u16(), 401 | 403) => {
            Error::Refused(format!(
                "the storage cluster denies the operator access ({}: {}); give it the role `operator`, or `admin` for asynchronous pairs, backups and VolSync, as docs/kubernetes/kubernetes.md shows",
                refusal.error.error, refusal.error.reason
            ))
        }
        ClientError::Refused(refusal) => Error::Refused(refusal.error.to_string()),
        nobody @ ClientError::Nobody(_) => Error::Passing(format!(
            "no storage node answers ({nobody}); check the operator's --api"
        )),
    }
}

fn decode<T: DeserializeOwned>(answer: Answer<T>) -> Result<T, Error> {
    answer.parse().map_err(|error| {
        Error::Refused(format!(
            "can't parse the storage's response ({error}); check that isthmus-operator and isthmusd are the same version"
        ))
    })
}
