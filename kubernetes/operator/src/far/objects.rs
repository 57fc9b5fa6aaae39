//! The objects of each point, in Secrets beside the static copy.
//!
//! The operator applies them with its own rights, and a namespace's users can write Secrets. So the static copy has their hash.

use crate::site::namespace_of;
use isthmus_applications::copy::Capture;
use isthmus_resources::schedule::Point;
use isthmus_resources::{Cluster, Error, MigrationSchedule, marks, times};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Resource, ResourceExt};

/// A Secret holds 1 MiB.
const PART_BYTES: usize = 900 << 10;
const PARTS_MAX: usize = 16;
const KEY: &str = "objects.json.zst";
/// The label with the static copy's uid.
const OWNER: &str = "isthmus.dev/objects-of";

/// Stores a capture, and deletes those that the static copy no longer lists. The result lacks its number and time.
pub async fn store(
    destination: &Cluster,
    copy: &MigrationSchedule,
    capture: &Capture,
) -> Result<Point, Error> {
    let (bytes, uid) = (capture.encode()?, copy.uid().unwrap_or_default());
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
    let secrets = destination.within::<Secret>(&namespace_of(copy));
    let listed = copy.status.far.iter().flat_map(|it| &it.points);
    let kept = Vec::from_iter(listed.flat_map(|it| names(copy, it)));
    for old in secrets
        .list_metadata(&ListParams::default().labels(&format!("{OWNER}={uid}")))
        .await?
    {
        if !kept.contains(&old.name_any()) {
            secrets
                .delete(&old.name_any(), &DeleteParams::default())
                .await?;
        }
    }
    for (name, part) in names(copy, &point)
        .zip(parts)
        .filter(|it| !kept.contains(&it.0))
    {
        let mut secret = Secret {
            data: Some([(KEY.to_owned(), ByteString(part.to_vec()))].into()),
            immutable: Some(true),
            ..Secret::default()
        };
        secret.metadata.name = Some(name);
        secret.labels_mut().insert(OWNER.to_owned(), uid.clone());
        secret.owner_references_mut().extend(copy.owner_ref(&()));
        marks::set(&mut secret, marks::SKIP, "true");
        secrets.create(&PostParams::default(), &secret).await?;
    }
    Ok(point)
}

/// A point's objects.
pub async fn load(
    destination: &Cluster,
    copy: &MigrationSchedule,
    point: &Point,
) -> Result<Capture, Error> {
    let (secrets, mut bytes) = (
        destination.within::<Secret>(&namespace_of(copy)),
        Vec::new(),
    );
    for name in names(copy, point) {
        let part = secrets
            .get(&name)
            .await?
            .data
            .and_then(|mut it| it.remove(KEY));
        bytes.extend(part.unwrap_or_default().0);
    }
    match blake3::hash(&bytes).to_string() == point.objects {
        true => Capture::decode(&bytes),
        false => Err(Error::Refused(format!(
            "the objects of point {} were not kept, or their Secrets were changed",
            point.number
        ))),
    }
}

fn names(copy: &MigrationSchedule, point: &Point) -> impl Iterator<Item = String> {
    (0..point.parts).take(PARTS_MAX).map(|part| {
        times::name(
            &copy.name_any(),
            &format!("objects-{:.12}-{part}", point.objects),
        )
    })
}
