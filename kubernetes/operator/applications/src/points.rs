//! The objects of each far point, in Secrets at the destination.
//!
//! They are kept in the admin namespace, where no tenant's quota applies. With a pair that may not write there, or a destination that
//! runs 0.3, they are beside the static copy. The operator applies them with its own rights, so the static copy has their hash.

use crate::copy::Capture;
use isthmus_resources::cluster::list;
use isthmus_resources::schedule::Point;
use isthmus_resources::{Cluster, ClusterDomainsStatus, Error, MigrationSchedule, marks, times};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Api, Resource, ResourceExt};
use std::collections::BTreeSet;

/// A Secret holds 1 MiB.
const PART_BYTES: usize = 900 << 10;
const PARTS_MAX: usize = 16;
const KEY: &str = "objects.json.zst";
/// The label with the static copy's uid.
const OWNER: &str = "isthmus.dev/objects-of";

/// The Secrets of one static copy.
#[derive(Debug)]
pub struct Store<'a> {
    copy: &'a MigrationSchedule,
    /// The preferred one first.
    places: Vec<Place>,
}

#[derive(Debug)]
struct Place {
    secrets: Api<Secret>,
    /// Whether it is the static copy's own namespace.
    is_beside: bool,
    present: BTreeSet<String>,
}

impl<'a> Store<'a> {
    /// Lists them.
    ///
    /// # Errors
    /// If the destination can't be read.
    pub async fn open(
        destination: &Cluster,
        copy: &'a MigrationSchedule,
    ) -> Result<Store<'a>, Error> {
        let reports = match list(&destination.all::<ClusterDomainsStatus>()).await {
            Err(error) if error.code() == Some(403) => Vec::new(),
            listed => listed?,
        };
        let own = copy.namespace().unwrap_or_default();
        let shared = reports
            .iter()
            .find_map(|it| marks::get(it, marks::POINTS_NAMESPACE));
        let labelled =
            ListParams::default().labels(&format!("{OWNER}={}", copy.uid().unwrap_or_default()));
        let mut places = Vec::new();
        for namespace in shared
            .into_iter()
            .filter(|it| *it != own)
            .chain([own.as_str()])
        {
            let (secrets, is_beside) = (destination.within::<Secret>(namespace), namespace == own);
            let present = match secrets.list_metadata(&labelled).await.map_err(Error::from) {
                Err(error) if error.code() == Some(403) && !is_beside => continue,
                listed => listed?.iter().map(ResourceExt::name_any).collect(),
            };
            places.push(Place {
                secrets,
                is_beside,
                present,
            });
        }
        Ok(Store { copy, places })
    }

    /// Stores a capture, and deletes those that the static copy no longer lists. The result lacks its number and time.
    ///
    /// # Errors
    /// If it is too large, or a Secret can't be written.
    pub async fn add(&self, capture: &Capture) -> Result<Point, Error> {
        let bytes = capture.encode()?;
        let parts = bytes.chunks(PART_BYTES);
        if parts.len() > PARTS_MAX {
            return Err(Error::Refused(format!(
                "the application's objects have more than {} MiB when compressed; split it into several schedules, or exclude some",
                (PARTS_MAX * PART_BYTES) >> 20
            )));
        }
        let point = Point {
            objects: blake3::hash(&bytes).to_string(),
            parts: parts.len() as i64,
            ..Point::default()
        };
        let far = self.copy.status.far.clone().unwrap_or_default();
        let listed = [far.points, far.earlier.unwrap_or_default().points].concat();
        let kept = |place| BTreeSet::from_iter(listed.iter().flat_map(|it| self.names(place, it)));
        for place in &self.places {
            for old in place.present.difference(&kept(place)) {
                place.secrets.delete(old, &DeleteParams::default()).await?;
            }
        }
        let place = &self.places[0];
        let remaining = &place.present & &kept(place);
        for (name, part) in self
            .names(place, &point)
            .zip(parts)
            .filter(|it| !remaining.contains(&it.0))
        {
            let mut secret = Secret {
                data: Some([(KEY.to_owned(), ByteString(part.to_vec()))].into()),
                immutable: Some(true),
                ..Secret::default()
            };
            secret.metadata.name = Some(name);
            let uid = self.copy.uid().unwrap_or_default();
            secret.labels_mut().insert(OWNER.to_owned(), uid);
            let owner = self.copy.owner_ref(&()).filter(|_| place.is_beside);
            secret.owner_references_mut().extend(owner);
            marks::set(&mut secret, marks::SKIP, "true");
            place
                .secrets
                .create(&PostParams::default(), &secret)
                .await?;
        }
        Ok(point)
    }

    /// A point's objects.
    ///
    /// # Errors
    /// If they are missing, or can't be read.
    pub async fn load(&self, point: &Point) -> Result<Capture, Error> {
        for place in &self.places {
            let mut bytes = Vec::new();
            for name in self
                .names(place, point)
                .filter(|it| place.present.contains(it))
            {
                let part = place.secrets.get(&name).await?.data;
                bytes.extend(part.and_then(|mut it| it.remove(KEY)).unwrap_or_default().0);
            }
            if blake3::hash(&bytes).to_string() == point.objects {
                return Capture::decode(&bytes);
            }
        }
        Err(Error::Refused(format!(
            "the objects of point {} were not kept, or their Secrets were changed",
            point.number
        )))
    }

    fn names(&self, place: &Place, point: &Point) -> impl Iterator<Item = String> + use<> {
        let head = match place.is_beside {
            true => self.copy.name_any(),
            false => format!("isthmus-{}", self.copy.uid().unwrap_or_default()),
        };
        let hash = format!("{:.12}", point.objects);
        let parts = (0..point.parts).take(PARTS_MAX);
        parts.map(move |part| times::name(&head, &format!("objects-{hash}-{part}")))
    }
}

/// Deletes the Secrets in the admin namespace whose static copy is gone. An owner reference can't cross namespaces.
///
/// # Errors
/// If they can't be listed or deleted.
pub async fn sweep(cluster: &Cluster, admin_namespace: &str) -> Result<(), Error> {
    let secrets = cluster.within::<Secret>(admin_namespace);
    // In this order, those of a new static copy are not taken for garbage.
    let stored = secrets
        .list_metadata(&ListParams::default().labels(OWNER))
        .await?;
    let copies = list(&cluster.all::<MigrationSchedule>()).await?;
    let owners = BTreeSet::from_iter(copies.iter().filter_map(ResourceExt::uid));
    for secret in stored.iter().filter(|it| {
        it.labels()
            .get(OWNER)
            .is_some_and(|it| !owners.contains(it))
    }) {
        secrets
            .delete(&secret.name_any(), &DeleteParams::default())
            .await?;
    }
    Ok(())
}
