//! A volume's settings as a backup or a stream carries them, and the volume that another cluster makes of them.

use isthmus_catalog::{
    Catalog, DomainRole, Durability, NewVolume, OnPeerLoss, Placement, VolumeIdentity, VolumePolicy,
};
use isthmus_engine::VolumeId;
use isthmus_transfer::VolumeDescription;
use std::collections::BTreeMap;

/// Describes a volume, which may be deleted, for a snapshot of `bytes` bytes. None if the catalog lacks the volume.
#[must_use]
pub fn describe(catalog: &Catalog, id: VolumeId, bytes: u64) -> Option<VolumeDescription> {
    let volume = catalog.volumes.get(&id)?;
    let mut per_domain = BTreeMap::<_, u8>::new();
    // A replica that is being replaced counts once.
    for node in (volume.replicas.iter()).filter(|it| !volume.successors.contains_key(it)) {
        *per_domain.entry(catalog.domain_of(*node)).or_default() += 1;
    }
    let replicas = per_domain.into_values().max().unwrap_or(1).to_string();
    let on_peer_loss = match volume.policy.on_peer_loss {
        OnPeerLoss::Degrade => "degrade",
        OnPeerLoss::Suspend => "suspend",
    };
    let durability = match volume.policy.durability {
        Durability::Acknowledged => "acknowledged",
        Durability::Flush => "flush",
    };
    let preferred = (volume.policy.preferred_domain).and_then(|it| catalog.domains.get(&it));
    let policy = [
        ("on_peer_loss", on_peer_loss),
        ("durability", durability),
        ("replicas_per_domain", &replicas),
    ];
    let policy =
        (policy.into_iter()).chain(preferred.map(|it| ("preferred_domain", it.name.as_str())));
    let policy = policy.chain(
        volume
            .disk_selector
            .as_deref()
            .map(|it| ("disk_selector", it)),
    );
    Some(VolumeDescription {
        identity: None,
        restored_from: None,
        name: volume.name.clone(),
        id: id.0,
        bytes,
        block_bytes: volume.block_bytes,
        labels: volume.labels.clone(),
        policy: (policy.map(|(key, value)| (key.to_owned(), value.to_owned()))).collect(),
    })
}

/// Takes the labels off a new volume, so that schedules and protections do not select it beside its original or that one's replacement.
/// Such a volume has one of the labels, and the original's name or an identity or origin that `is_original` accepts.
///
/// Returns a note for the user, unless the new volume simply takes the original's place.
pub fn set_apart(
    catalog: &Catalog,
    (original, is_original): (&str, impl Fn(VolumeIdentity) -> bool),
    name: &str,
    new: &mut NewVolume,
) -> Option<String> {
    new.labels.first_key_value()?;
    let rival = catalog.volumes.live().find(|(id, it)| {
        let mut identities = catalog.identity(**id).into_iter().chain(it.restored_from);
        (it.name == original || identities.any(&is_original))
            && (new.labels.iter()).any(|(key, value)| it.labels.get(key) == Some(value))
    });
    let pairs = new
        .labels
        .iter()
        .map(|(key, value)| format!("{key}={value}"));
    let labels = Vec::from_iter(pairs).join(" ").escape_debug().to_string();
    match rival {
        Some((_, rival)) => {
            new.labels.clear();
            Some(format!(
                "volume {name} gets no labels, so that schedules and protections do not select it beside {}: to add them ({labels:.300}), use domain-ctl label volume {name}",
                rival.name
            ))
        }
        None => (name != original).then(|| {
            format!("volume {name} gets the labels {labels:.300}, so schedules and protections may select it")
        }),
    }
}

/// The volume `name` with the described settings, and a note for each setting that this cluster can't apply.
#[must_use]
pub fn new_volume(
    catalog: &Catalog,
    name: &str,
    described: &VolumeDescription,
) -> (NewVolume, Vec<String>) {
    let (mut policy, mut replicas_per_domain, mut notes) = (VolumePolicy::default(), 1, Vec::new());
    for (key, value) in &described.policy {
        match (key.as_str(), value.as_str(), value.parse::<u8>()) {
            ("on_peer_loss", "degrade", _)
            | ("durability", "acknowledged", _)
            | ("disk_selector", ..) => {}
            ("on_peer_loss", "suspend", _) => policy.on_peer_loss = OnPeerLoss::Suspend,
            ("durability", "flush", _) => policy.durability = Durability::Flush,
            ("preferred_domain", wanted, _) => {
                let mut domains = catalog.domains.iter();
                let found =
                    domains.find(|(_, it)| it.name == wanted && it.role == DomainRole::Data);
                policy.preferred_domain = found.map(|(id, _)| *id);
                if found.is_none() {
                    notes.push(format!("volume {name} prefers no domain, because this cluster has no data domain {:.63}", wanted.escape_debug().to_string()));
                }
            }
            ("replicas_per_domain", _, Ok(wanted @ 1..)) => {
                replicas_per_domain = (1..=wanted)
                    .rfind(|it| catalog.place(*it).is_ok())
                    .unwrap_or(1);
                if replicas_per_domain < wanted {
                    notes.push(format!("volume {name} has {replicas_per_domain} instead of {wanted} replicas in each domain, because this cluster has too few nodes"));
                }
            }
            _ => notes.push(format!(
                "volume {name} lacks the setting {:.127}, which this version does not know",
                format!("{key}={value}").escape_debug().to_string()
            )),
        }
    }
    let mut disk_selector = described.policy.get("disk_selector").cloned();
    let placement = Placement::new(replicas_per_domain, disk_selector.clone());
    if let Some(text) = disk_selector.take_if(|_| catalog.place_by(&placement, 0).is_err()) {
        notes.push(format!(
            "volume {name} may use any disk, because too few nodes of this cluster match {:.127}",
            text.escape_debug().to_string()
        ));
    }
    let volume = NewVolume {
        disk_selector,
        name: name.to_owned(),
        block_bytes: described.block_bytes,
        policy,
        labels: described.labels.clone(),
        replicas_per_domain,
    };
    (volume, notes)
}
