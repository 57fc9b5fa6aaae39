//! What a copy may do while another one is active: it starts nothing, manages no machines, and writes to no repository.
//!
//! Most objects are harmless once their switch is off. This names the others.

use crate::inventory::Inventory;
use crate::kinds::{CLAIM, Kind};
use crate::object::{Object, text};
use crate::switch::PAUSABLE_WRITERS;
use crate::{cloudnativepg, hypershift};
use std::collections::{BTreeMap, BTreeSet};

/// Group and kind. These write backups too, besides the pausable ones.
const OTHER_WRITERS: [(&str, &str); 2] = [
    ("postgresql.cnpg.io", "ScheduledBackup"),
    ("k8up.io", "Schedule"),
];
/// A kind, and a field of its spec that makes it write backups itself.
const BUILT_IN_BACKUPS: [(&str, &[&str]); 6] = [
    (cloudnativepg::KIND, &["backup"]),
    ("postgresql.acid.zalan.do", &["enableLogicalBackup"]),
    ("PerconaServerMySQL.ps.percona.com", &["backup", "pitr"]),
    ("PerconaServerMySQL.ps.percona.com", &["backup", "schedule"]),
    ("PerconaXtraDBCluster.pxc.percona.com", &["backup", "pitr"]),
    (
        "PerconaXtraDBCluster.pxc.percona.com",
        &["backup", "schedule"],
    ),
];
/// Besides the kinds with `Route` or `Ingress` in their names.
const ROUTES: [&str; 5] = [
    "Gateway",
    "ListenerSet",
    "VirtualService",
    "DNSEndpoint",
    "HTTPProxy",
];

/// What an object does outside its own cluster, wherever and under whatever name it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    Machines,
    Repository,
    Traffic,
}

impl Reach {
    pub fn of(object: &Object) -> Option<Reach> {
        let Kind { group, name, .. } = &*object.kind;
        if hypershift::has_kind(&object.kind) {
            Some(Reach::Machines)
        } else if PAUSABLE_WRITERS.contains(&(group, name))
            || OTHER_WRITERS.contains(&(group, name))
        {
            Some(Reach::Repository)
        } else {
            let is_route = name.contains("Route") || name.contains("Ingress");
            (is_route || ROUTES.contains(&name.as_str())).then_some(Reach::Traffic)
        }
    }

    /// Why a second copy must not have the object.
    pub const fn danger(self) -> &'static str {
        match self {
            Reach::Machines => "it would manage the original's machines or clusters",
            Reach::Repository => "it would write to the original's backups",
            Reach::Traffic => "it would take the original's traffic",
        }
    }
}

/// A second copy of a database has the original's name, so it would write its backups and logs over the original's.
pub(crate) fn stop_backups(second_copy: &mut Object) {
    for (kind, field) in BUILT_IN_BACKUPS {
        if second_copy.id() == kind {
            second_copy.remove(&[&["spec"], field].concat());
        }
    }
    cloudnativepg::remove_archiver(second_copy);
}

/// Whether it writes to a repository, and has no switch.
pub(crate) fn is_unstoppable_writer(object: &Object) -> bool {
    Reach::of(object) == Some(Reach::Repository) && !object.kind.is_workload()
}

/// The uids of the custom objects without a switch that own a pod, a workload or a claim, through any chain of owners.
pub(crate) fn unstoppable_owners(objects: &Inventory, pods: &[Object]) -> BTreeSet<String> {
    let by_uid = BTreeMap::from_iter(objects.all().map(|it| (it.uid(), it)));
    let running = objects
        .all()
        .filter(|it| it.kind.is_workload() || it.id() == CLAIM);
    let (mut open, mut owners) = (Vec::from_iter(running.chain(pods)), BTreeMap::new());
    while let Some(object) = open.pop() {
        let known = object
            .owners()
            .iter()
            .filter_map(|it| by_uid.get(text(&it["uid"])));
        open.extend(known.filter(|it| owners.insert(it.uid(), **it).is_none()));
    }
    owners.retain(|_, it| it.kind.is_custom() && !it.kind.is_workload());
    owners.into_keys().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_second_copy_of_a_database_keeps_all_but_its_backups() {
        let percona =
            json!({"backup": {"image": "xtrabackup", "pitr": {"enabled": true}, "schedule": [{}]}});
        let stopped = json!({"backup": {"image": "xtrabackup"}});
        let zalando = json!({"teamId": "shop", "enableLogicalBackup": true});
        for (id, before, after) in [
            ("PerconaServerMySQL.ps.percona.com", &percona, &stopped),
            ("PerconaXtraDBCluster.pxc.percona.com", &percona, &stopped),
            (
                "postgresql.acid.zalan.do",
                &zalando,
                &json!({"teamId": "shop"}),
            ),
        ] {
            let kind = Kind::all(&[]).into_iter().find(|it| it.id == id).unwrap();
            let mut copy = Object::new(&kind.into(), json!({"spec": before}));
            stop_backups(&mut copy);
            assert_eq!(copy.at(&["spec"]), after, "{id}");
        }
    }
}
