//! What the application should be. Each part is a Deployment with a ConfigMap and a claim of the same name.

use crate::applications::sites::{Site, until};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tests::nbd::Session;

const CLAIM: &str = "PersistentVolumeClaim";
const BLOCK_BYTES: usize = 4096;

/// By part. Settings and data are the number of the step that wrote them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Application {
    replicas: BTreeMap<String, u64>,
    settings: BTreeMap<String, u64>,
    data: BTreeMap<String, u64>,
}

impl Application {
    /// Reads it from the API server and the volumes.
    pub fn at(site: &Site, namespace: &str) -> Application {
        let read = |kind, value: &dyn Fn(&Value) -> u64| {
            let objects = site.cluster.list(kind, namespace).unwrap();
            let is_live = |it: &&Value| it["metadata"]["deletionTimestamp"].is_null();
            let named = |it: &Value| (text(&it["metadata"]["name"]), value(it));
            objects.iter().filter(is_live).map(named).collect()
        };
        Application {
            replicas: read("Deployment", &|it| it["spec"]["replicas"].as_u64().unwrap()),
            settings: read("ConfigMap", &|it| {
                text(&it["data"]["step"]).parse().unwrap()
            }),
            data: read(CLAIM, &|it| {
                let (mut session, mut block) = (open(site, it), [0; BLOCK_BYTES]);
                session.read(0, &mut block).unwrap();
                session.close();
                u64::from_le_bytes(*block.first_chunk().unwrap())
            }),
        }
    }

    /// A restore keeps the objects that its backup lacks.
    pub fn overwrite_with(&mut self, backup: Application) {
        self.replicas.extend(backup.replicas);
        self.settings.extend(backup.settings);
        self.data.extend(backup.data);
    }

    pub fn edit(&mut self, site: &Site, part: &str, replicas: u64, step: u64) {
        if !self.data.contains_key(part) {
            provision(site, part, &format!("{part}-{step}"));
        }
        let mut session = open(site, &site.get(CLAIM, part));
        let block = step.to_le_bytes().repeat(BLOCK_BYTES / 8);
        session.write(0, &block).unwrap();
        session.close();
        let metadata = json!({"namespace": "blue", "name": part});
        let settings = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"step": step.to_string()}});
        let pod = json!({
            "containers": [{"name": "main", "image": "main:1", "envFrom": [{"configMapRef": {"name": part, "optional": true}}]}],
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": part}}],
        });
        let workload = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"namespace": "blue", "name": part, "labels": {"app": "shop"}},
            "spec": {"replicas": replicas, "selector": {"matchLabels": {"part": part}}, "template": {"metadata": {"labels": {"part": part}}, "spec": pod}},
        });
        for object in [settings, workload] {
            site.cluster.apply_object(&object).unwrap();
        }
        self.replicas.insert(part.to_owned(), replicas);
        self.settings.insert(part.to_owned(), step);
        self.data.insert(part.to_owned(), step);
    }

    pub fn delete_settings(&mut self, site: &Site, part: &str) {
        if self.settings.remove(part).is_some() {
            delete(site, "ConfigMap", part);
        }
    }

    /// Does what the manual asks before a failback, which deletes no claim, and no object that the failover's point lacked.
    pub fn delete_leftovers(&self, source: &Site, destination: &Site, was_to_a_point: bool) {
        let mut kinds = vec![(CLAIM, &self.data)];
        if was_to_a_point {
            kinds.extend([
                ("Deployment", &self.replicas),
                ("ConfigMap", &self.settings),
            ]);
        }
        for (kind, wanted) in kinds {
            for object in source.cluster.list(kind, "blue").unwrap() {
                let name = text(&object["metadata"]["name"]);
                let volume = |it: &Value| it["spec"]["volumeName"].clone();
                let is_newer =
                    was_to_a_point && volume(&object) != volume(&destination.get(kind, &name));
                if is_newer || !wanted.contains_key(&name) {
                    delete(source, kind, &name);
                }
            }
        }
    }

    /// Unless the volume is retained, this also does the provisioner's work.
    pub fn delete(&mut self, site: &Site, part: &str, is_retained: bool) {
        if self.replicas.remove(part).is_none() {
            return;
        }
        self.data.remove(part);
        let volume = bound_volume(site, &site.get(CLAIM, part));
        delete(site, "Deployment", part);
        self.delete_settings(site, part);
        delete(site, CLAIM, part);
        if !is_retained {
            site.access.delete_volume(&handle(&volume));
            delete(site, "PersistentVolume", &text(&volume["metadata"]["name"]));
        }
    }
}

fn provision(site: &Site, claim: &str, volume: &str) {
    site.access.create_volume(volume, 8 << 20);
    let (size, modes) = (json!({"storage": "8Mi"}), ["ReadWriteOnce"]);
    let claim = site.cluster.create(&json!({
        "apiVersion": "v1", "kind": CLAIM, "metadata": {"namespace": "blue", "name": claim},
        "spec": {"accessModes": modes, "resources": {"requests": size}, "storageClassName": "isthmus", "volumeName": volume},
    }));
    let claim = &claim.unwrap()["metadata"];
    let volume = site.cluster.create(&json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": volume},
        "spec": {
            "accessModes": modes, "capacity": size, "storageClassName": "isthmus", "persistentVolumeReclaimPolicy": "Delete",
            "csi": {"driver": "csi.isthmus.dev", "volumeHandle": volume},
            "claimRef": {"namespace": "blue", "name": claim["name"], "uid": claim["uid"]},
        },
    }));
    volume.unwrap();
}

fn delete(site: &Site, kind: &str, name: &str) {
    site.cluster.delete(kind, "blue", name).unwrap();
    until(|| (site.get(kind, name).as_null()).ok_or(format!("{kind} {name} stays")));
}

/// The claim's PersistentVolume, which Kubernetes must be able to bind to it.
fn bound_volume(site: &Site, claim: &Value) -> Value {
    let volume = site.get("PersistentVolume", &text(&claim["spec"]["volumeName"]));
    let (wanted, found) = (&volume["spec"]["claimRef"], &claim["metadata"]);
    let fits = |field| wanted[field].is_null() || wanted[field] == found[field];
    assert!(
        !volume.is_null() && ["namespace", "name", "uid"].into_iter().all(fits),
        "{claim:#}\n{volume:#}"
    );
    volume
}

fn open(site: &Site, claim: &Value) -> Session {
    let name = handle(&bound_volume(site, claim));
    until(|| Session::open(&site.access.nbd, &name).map_err(|it| format!("{name}: {it}")))
}

fn handle(volume: &Value) -> String {
    text(&volume["spec"]["csi"]["volumeHandle"])
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}
