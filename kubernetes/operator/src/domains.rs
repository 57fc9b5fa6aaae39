//! The storage's cluster domains as Kubernetes objects: the status that shows them, and the updates that change them.

use crate::controller::{Next, Reconciler};
use crate::events::{self, Severity};
use crate::site::{Place, Site};
use crate::storage::{Switch, Switched};
use crate::workers::{LOOK_EVERY, repeat, subject};
use isthmus_api::{DomainRole, DomainState, SyncStatus, UpdateAction, endpoints};
use isthmus_resources::cluster::{edit, edit_status, list, word};
use isthmus_resources::domains::{DomainInfo, Domains, UpdateState, UpdateStatus};
use isthmus_resources::kind::Kind;
use isthmus_resources::{Cluster, ClusterDomainUpdate, ClusterDomainsStatus, Error, marks};
use kube::ResourceExt;
use kube::api::PostParams;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const REPORT_EVERY: Duration = Duration::from_secs(2);

/// Finds out where this site is: from the storage or, if that is down, from the last report.
///
/// # Errors
/// If the storage refuses the operator, or says that this site's domain holds no data.
pub async fn begin(site: &Site) -> Result<(), Error> {
    site.place
        .send_replace(place_of(&site.cluster).await.ok().flatten());
    match report(site).await {
        Err(error @ Error::Refused(_)) => Err(error),
        _ => Ok(()),
    }
}

/// Reports again and again.
pub async fn keep(site: &Site) {
    repeat("cluster domains", REPORT_EVERY, || report(site)).await;
}

/// Brings the `ClusterDomainsStatus` and [`Site::place`] up to date.
pub async fn report(site: &Site) -> Result<(), Error> {
    let mut known = site.local_domain.lock().await;
    let api = site.cluster.all::<ClusterDomainsStatus>();
    let (name, place, domains) = match look(site, &mut known).await {
        Ok(seen) => seen,
        Err(error) => {
            for old in list(&api).await? {
                edit_status(&api, &old.name_any(), |old| {
                    outdate(&mut old.status, &error)
                })
                .await?;
            }
            return Err(error);
        }
    };
    site.place.send_replace(Some(place.clone()));
    if api.get_opt(&name).await?.is_none() {
        api.create(&PostParams::default(), &ClusterDomainsStatus::named(&name))
            .await?;
    }
    edit(&api, &name, |object| {
        marks::set(object, marks::STORAGE, &place.storage);
        marks::set(object, marks::STORAGE_ID, &place.storage_id);
        marks::set(
            object,
            marks::POINTS_NAMESPACE,
            &site.options.admin_namespace,
        );
    })
    .await?;
    edit_status(&api, &name, |object| object.status = domains.clone()).await?;
    Ok(())
}

/// Where this site is, and how the domains stand now.
pub async fn current(site: &Site) -> Result<(Place, Domains), Error> {
    let mut known = site.local_domain.lock().await.clone();
    let (_, place, domains) = look(site, &mut known).await?;
    Ok((place, domains))
}

async fn look(site: &Site, known: &mut Option<String>) -> Result<(String, Place, Domains), Error> {
    if known.is_none() {
        // A node that has not joined yet gives none.
        *known = site
            .storage
            .first_domain()
            .await
            .ok()
            .filter(|name| !name.is_empty());
    }
    let status = site.storage.domains().await?;
    let local = known.clone().or(site.place().map(|place| place.domain));
    let local = local.ok_or_else(|| {
        Error::Passing("the first --api node does not answer; give --domain".to_owned())
    })?;
    let data = || {
        status
            .domains
            .iter()
            .filter(|domain| domain.role == DomainRole::Data)
    };
    let Some(own) = data().find(|domain| domain.name == local) else {
        let text = format!(
            "{local} is not a data domain of the storage cluster; give this site's with --domain"
        );
        // A cluster that is being founded has no domains yet.
        return Err(if data().next().is_some() {
            Error::Refused(text)
        } else {
            Error::Passing(text)
        });
    };
    let storage = format!("{}/{}", status.name, status.created_ms);
    let storage_id = match site
        .place()
        .filter(|it| it.storage == storage && !it.storage_id.is_empty())
    {
        Some(place) => place.storage_id,
        None => (site.storage.call(endpoints::whoami()).await)
            .map_or_else(|_| String::new(), |it| it.cluster_id),
    };
    let place = Place {
        storage,
        storage_id,
        domain: local.clone(),
        is_active: own.state == DomainState::Active,
    };
    let mut domains = Domains {
        local_domain: local,
        cluster_domain_infos: data()
            .map(|domain| DomainInfo {
                name: domain.name.clone(),
                state: word(domain.state),
                sync_status: word(domain.sync_status.unwrap_or(SyncStatus::SyncStatusUnknown)),
            })
            .collect(),
        ..Domains::default()
    };
    if !status.observed.confirmed {
        domains.reason =
            "no majority of kvdb's voters confirmed this; see `domain-ctl status`".to_owned();
    }
    summarize(&mut domains);
    Ok((object_name(&status.name), place, domains))
}

/// Where a Kubernetes cluster is, as its operator last reported.
pub async fn place_of(cluster: &Cluster) -> Result<Option<Place>, Error> {
    let reports = list(&cluster.all::<ClusterDomainsStatus>()).await?;
    let reports = reports
        .iter()
        .filter(|report| !report.status.local_domain.is_empty());
    let newest = reports.max_by_key(|report| report.creation_timestamp());
    Ok(newest.and_then(|report| {
        let Domains {
            local_domain,
            cluster_domain_infos,
            ..
        } = &report.status;
        let is_active = |info: &DomainInfo| {
            info.name == *local_domain && info.state == word(DomainState::Active)
        };
        Some(Place {
            storage: marks::get(report, marks::STORAGE)?.to_owned(),
            storage_id: marks::get(report, marks::STORAGE_ID)
                .unwrap_or_default()
                .to_owned(),
            domain: local_domain.clone(),
            is_active: cluster_domain_infos.iter().any(is_active),
        })
    }))
}

fn outdate(domains: &mut Domains, why: &Error) {
    domains.reason = why.to_string();
    for info in &mut domains.cluster_domain_infos {
        info.sync_status = word(SyncStatus::SyncStatusUnknown);
    }
    summarize(domains);
}

fn summarize(domains: &mut Domains) {
    let cell = |active: bool| {
        let infos = domains.cluster_domain_infos.iter();
        let wanted = infos.filter(|info| (info.state == word(DomainState::Active)) == active);
        let words: Vec<String> = wanted
            .map(|info| format!("{} ({})", info.name, info.sync_status))
            .collect();
        words.join(", ")
    };
    (domains.active, domains.inactive) = (cell(true), cell(false));
}

/// A storage cluster's name in the letters that Kubernetes allows.
fn object_name(cluster: &str) -> String {
    let name = cluster
        .to_ascii_lowercase()
        .replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
    match name.trim_matches('-') {
        "" => "isthmus".to_owned(),
        name => name.to_owned(),
    }
}

/// Carries out one update.
pub struct Updater {
    site: Arc<Site>,
    action: UpdateAction,
    switch: Switch,
    /// An update that the storage never got must not take effect days later.
    deadline: Instant,
    /// It may not be saved yet.
    status: UpdateStatus,
}

impl Updater {
    pub fn new(site: Arc<Site>, update: &ClusterDomainUpdate) -> Updater {
        let action = match update.spec.active {
            true => UpdateAction::Activate,
            false => UpdateAction::Deactivate,
        };
        Updater {
            action,
            switch: Switch::new(&update.spec.clusterdomain, action, &subject(update)),
            deadline: Instant::now() + site.options.sync_timeout,
            status: UpdateStatus::default(),
            site,
        }
    }

    async fn advance(&mut self) -> UpdateStatus {
        let (status, reason) = match self.site.storage.switch(&mut self.switch).await {
            Ok(Switched::Done(_)) => {
                // Whoever waits for the update looks at the status next.
                drop(report(&self.site).await);
                (UpdateState::Successful, String::new())
            }
            Ok(Switched::Waiting(what)) => (UpdateState::Pending, what),
            Err(error) if error.is_passing() && Instant::now() < self.deadline => {
                (UpdateState::Pending, error.to_string())
            }
            Err(error) => (UpdateState::Failed, error.to_string()),
        };
        UpdateStatus { status, reason }
    }
}

impl Reconciler for Updater {
    type Object = ClusterDomainUpdate;

    fn is_idle(&self, update: &ClusterDomainUpdate) -> bool {
        has_ended(&update.status)
    }

    async fn reconcile(&mut self, update: ClusterDomainUpdate) -> Result<Next, Error> {
        if !has_ended(&self.status) {
            self.status = self.advance().await;
        }
        let (cluster, status) = (&self.site.cluster, &self.status);
        let save = |it: &mut ClusterDomainUpdate| it.status = status.clone();
        edit_status(&cluster.all(), &update.name_any(), save).await?;
        if !has_ended(status) {
            return Ok(Next::after(LOOK_EVERY));
        }
        let severity = Severity::unless(status.status == UpdateState::Successful);
        let text = format!(
            "{:?} cluster domain {}: {:?} {}",
            self.action, update.spec.clusterdomain, status.status, status.reason
        );
        let reason = word(status.status);
        events::record(cluster, &update, severity, &reason, text.trim_end()).await;
        Ok(Next::Done)
    }
}

const fn has_ended(status: &UpdateStatus) -> bool {
    matches!(status.status, UpdateState::Successful | UpdateState::Failed)
}
