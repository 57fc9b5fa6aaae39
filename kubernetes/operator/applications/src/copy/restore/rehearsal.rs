//! Asks the API server whether it would accept the claims, before anything is stopped or deleted for them.

use super::plan::Plan;
use crate::copy::arrival::{Arrival, REQUEST};
use crate::copy::quantity::bytes;
use crate::inventory::Inventory;
use crate::kinds::{CLAIM, Kind, VOLUME};
use crate::object::Object;
use crate::store;
use isthmus_resources::Error;

impl Plan<'_> {
    /// Checks that each new claim and its PersistentVolume can be created. It writes nothing.
    ///
    /// # Errors
    /// The first refusal, or a failed request.
    pub async fn rehearse(&self) -> Result<(), Error> {
        let mut claims = self.wanted.of(CLAIM);
        let replaces = claims.iter().any(|it| self.displaced(it).is_some());
        claims.retain(|it| self.existing.twin(it).is_none() || self.displaced(it).is_some());
        // A standby does as much as it can, and tries again.
        if self.request.is_passive && !replaces {
            return Ok(());
        }
        for claim in &claims {
            let volume = self
                .wanted
                .get(VOLUME, "", claim.text(&["spec", "volumeName"]));
            for object in volume.into_iter().chain([*claim]) {
                let arrival = Arrival::fresh(self.task(), object).object;
                match store::rehearse(self.request.cluster, &arrival).await {
                    // Its namespace will be created.
                    Err(error) if error.code() == Some(404) => {}
                    // The server still counts the claims that will make way, and has no code for this refusal.
                    Err(error) if error.to_string().contains("exceeded quota") => {}
                    outcome => outcome.map_err(|it| it.about(refused(claim)))?,
                }
            }
        }
        self.check_quotas(&claims).await
    }

    async fn check_quotas(&self, claims: &[&Object]) -> Result<(), Error> {
        let kinds = Vec::from_iter(Kind::named("ResourceQuota"));
        let quotas = Inventory::read(self.request.cluster, &kinds, self.namespaces()).await?;
        for quota in quotas.all() {
            let new = Vec::from_iter(
                claims
                    .iter()
                    .filter(|it| it.namespace() == quota.namespace()),
            );
            let limits = quota.at(&["status", "hard"]).as_object().into_iter();
            for (resource, limit) in limits.flatten() {
                let added: f64 = new.iter().map(|it| usage(it, resource)).sum();
                let old = new.iter().filter_map(|it| self.displaced(it));
                let freed: f64 = old.map(|it| usage(it, resource)).sum();
                let used = bytes(quota.at(&["status", "used", resource])).unwrap_or_default();
                if added > 0.0 && bytes(limit).is_some_and(|it| used - freed + added > it) {
                    return Err(Error::Refused(format!(
                        "{}: the claims would exceed {resource} {limit} of {}; raise that first",
                        refused(new[0]),
                        quota.full_name()
                    )));
                }
            }
        }
        Ok(())
    }
}

fn refused(claim: &Object) -> String {
    format!(
        "{} can't be created, so nothing was replaced",
        claim.full_name()
    )
}

/// How much of a quota's resource a claim takes.
fn usage(claim: &Object, resource: &str) -> f64 {
    let class = claim.text(&["spec", "storageClassName"]);
    let of_class = resource.strip_prefix(&format!("{class}.storageclass.storage.k8s.io/"));
    match of_class.unwrap_or(resource) {
        "persistentvolumeclaims" | "count/persistentvolumeclaims" => 1.0,
        "requests.storage" => bytes(claim.at(REQUEST)).unwrap_or_default(),
        _ => 0.0,
    }
}
