//! The volumes and snapshots in a data directory, with the names that the node's own catalog gives them.

use anyhow::Context;
use isthmus_api::size;
use isthmus_catalog::Catalog;
use isthmus_engine::{BLOCK_BYTES, NodeId, SnapshotId, VolumeId};
use isthmus_host::salvage::{Contents, Salvage};
use isthmus_journal::Disk;
use serde::Serialize;

#[derive(Debug, Serialize)]
pub struct Listing {
    volumes: Vec<Volume>,
}

#[derive(Debug, Default, Serialize)]
struct Volume {
    id: u64,
    name: Option<String>,
    /// None if the replica can't be opened.
    bytes: Option<u64>,
    used_bytes: Option<u64>,
    deleted: bool,
    /// `VOLUME@SNAPSHOT`, by ids.
    clone_of: Option<String>,
    /// Whether the catalog has this replica in the in-sync set, if it knows the volume.
    in_sync: Option<bool>,
    /// Why the content may not be what was acknowledged.
    problems: Vec<String>,
    snapshots: Vec<Snapshot>,
    #[serde(skip)]
    is_restoring: bool,
}

#[derive(Debug, Serialize)]
struct Snapshot {
    id: u64,
    name: Option<String>,
    bytes: u64,
    problems: Vec<String>,
}

/// What the operator has asked for.
#[derive(Debug)]
pub struct Chosen {
    pub name: String,
    pub volume: VolumeId,
    pub snapshot: Option<SnapshotId>,
    pub bytes: u64,
    pub problems: Vec<String>,
}

impl Listing {
    pub fn new<D: Disk>(salvage: &Salvage<D>, catalog: &Catalog, node: Option<NodeId>) -> Listing {
        let volumes = salvage.list().map(|(id, contents)| {
            let record = catalog.volumes.get(&id);
            let members = record.zip(node);
            let mut volume = Volume {
                id: id.0,
                name: record.map(|it| it.name.clone()),
                deleted: catalog.is_deleted(id),
                in_sync: members.map(|(it, node)| it.in_sync.iter().any(|it| it.node == node)),
                is_restoring: record.is_some_and(|it| it.is_closed_by_restore()),
                ..Volume::default()
            };
            match contents {
                Ok(contents) => volume.fill(salvage, catalog, &contents),
                Err(why) => volume.problems.push(why),
            }
            volume
        });
        Listing {
            volumes: volumes.collect(),
        }
    }

    pub fn is_intact(&self) -> bool {
        self.rows().all(|(.., problems)| problems.is_empty())
    }

    /// The volume or snapshot with this name. Names come before ids, and live volumes before deleted ones; `id:7` is always an id.
    pub fn find(&self, wanted: &str) -> anyhow::Result<Chosen> {
        let (name, snapshot) = match wanted.split_once('@') {
            Some((volume, snapshot)) => (volume, Some(snapshot)),
            None => (wanted, None),
        };
        let id = |name: &str| name.strip_prefix("id:").unwrap_or(name).parse::<u64>().ok();
        let named = (self.volumes.iter()).filter(|it| it.name.as_deref() == Some(name));
        let volume = (named.max_by_key(|it| (!it.deleted, it.id)))
            .or_else(|| self.volumes.iter().find(|it| Some(it.id) == id(name)));
        let hint = "run the command with only the directory to list what it holds";
        let volume = volume.with_context(|| format!("this node holds no volume {name}: {hint}"))?;
        let why = || format!("can't read volume {name}: {}", volume.problems.join("; "));
        let mut chosen = Chosen {
            name: wanted.to_owned(),
            volume: VolumeId(volume.id),
            snapshot: None,
            bytes: volume.bytes.with_context(why)?,
            problems: volume.problems.clone(),
        };
        if let Some(name) = snapshot {
            let all = || volume.snapshots.iter();
            let snapshot = (all().find(|it| it.name.as_deref() == Some(name)))
                .or_else(|| all().find(|it| Some(it.id) == id(name)))
                .with_context(|| format!("this node holds no snapshot {wanted}: {hint}"))?;
            chosen.snapshot = Some(SnapshotId(snapshot.id));
            (chosen.bytes, chosen.problems) = (snapshot.bytes, snapshot.problems.clone());
        }
        Ok(chosen)
    }

    pub fn text(&self) -> String {
        let heads = ["ID", "NAME", "SIZE", "NOTES"].map(str::to_owned);
        let rows = self.rows().map(|(id, name, bytes, mut notes, problems)| {
            notes.extend_from_slice(problems);
            let size = bytes.map_or_else(|| "-".to_owned(), size::format);
            [id, name, size, notes.join("; ")]
        });
        let rows: Vec<[String; 4]> = [heads].into_iter().chain(rows).collect();
        let [ids, names, sizes] =
            [0, 1, 2].map(|at| rows.iter().map(|row| row[at].len()).max().unwrap_or(0));
        let lines = rows.iter().map(|[id, name, size, notes]| {
            let line = format!("{id:ids$}   {name:names$}   {size:sizes$}   {notes}");
            format!("{}\n", line.trim_end())
        });
        lines.collect()
    }

    /// Id, name, size, notes and problems of each volume and snapshot.
    fn rows(&self) -> impl Iterator<Item = (String, String, Option<u64>, Vec<String>, &[String])> {
        self.volumes.iter().flat_map(|volume| {
            let name = volume.name.as_deref().unwrap_or("-");
            let deleted = volume.deleted.then(|| "deleted".to_owned());
            let origin = volume.clone_of.iter().map(|it| format!("clone of {it}"));
            let notes = deleted.into_iter().chain(origin).collect();
            let problems = volume.problems.as_slice();
            let own = (
                volume.id.to_string(),
                name.to_owned(),
                volume.bytes,
                notes,
                problems,
            );
            let snapshots = volume.snapshots.iter().map(move |it| {
                let id = format!("{}@{}", volume.id, it.id);
                let name = (it.name.as_ref()).map_or("-".to_owned(), |it| format!("{name}@{it}"));
                (id, name, Some(it.bytes), Vec::new(), it.problems.as_slice())
            });
            [own].into_iter().chain(snapshots)
        })
    }
}

impl Volume {
    fn fill<D: Disk>(&mut self, salvage: &Salvage<D>, catalog: &Catalog, contents: &Contents) {
        let id = VolumeId(self.id);
        let problems = |snapshot| {
            let source = salvage.source(id, snapshot);
            source.map_or_else(|why| vec![why], |source| source.doubts)
        };
        let known = catalog.volumes.get(&id).map_or(0, |it| it.bytes);
        self.bytes = Some(known.max(contents.blocks * BLOCK_BYTES));
        self.used_bytes = Some(u64::from(contents.slots_used) << 20);
        self.clone_of = (contents.origin).map(|it| format!("{}@{}", it.volume.0, it.snapshot.0));
        self.problems = problems(None);
        if self.in_sync == Some(false) {
            let problem = "this replica was not in sync, so another one may hold newer writes";
            self.problems.push(problem.to_owned());
        }
        if self.is_restoring {
            let problem = "a restore to a snapshot had not finished";
            self.problems.push(problem.to_owned());
        }
        let snapshots = contents.images.iter().map(|image| {
            let record = catalog.snapshots.get(&image.snapshot);
            Snapshot {
                id: image.snapshot.0,
                name: record.filter(|it| !it.is_deleted).map(|it| it.name.clone()),
                bytes: image.blocks * BLOCK_BYTES,
                problems: problems(Some(image.snapshot)),
            }
        });
        self.snapshots = snapshots.collect();
    }
}
