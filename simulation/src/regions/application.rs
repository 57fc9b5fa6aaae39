//! Applications write to every open volume of both clusters, in visits of up to a second. One that finds its volume changed from outside reads it first.

use super::content::{self, ZEROES};
use super::operator::streams::COPY_SUFFIX;
use super::world::{Handle, Place, World};
use crate::cluster::port::HostRequest;
use futures_util::FutureExt;
use isthmus_catalog::Durability;
use isthmus_engine::{BLOCK_BYTES, VolumeId};
use isthmus_host::{ClientRequest, Outcome};
use isthmus_runtime::{Task, sleep, spawn};
use std::collections::BTreeMap;
use std::time::Duration;

const PERIOD: Duration = Duration::from_millis(1300);
const WRITES_PER_VISIT: usize = 3;
const WRITE_BLOCKS_MAX: u64 = 24;

/// One visit to a volume, in one process of a node.
#[derive(Clone, Copy)]
struct Visit {
    place: Place,
    /// The process's token.
    process: u64,
    volume: VolumeId,
    bytes: u64,
    writes: usize,
    /// The time after each write.
    pause: Duration,
    /// Whether a write counts as acknowledged only after a flush.
    flushes: bool,
}

pub async fn run(world: Handle) {
    let mut visits: BTreeMap<(usize, VolumeId), Task<()>> = BTreeMap::new();
    loop {
        sleep(PERIOD).await;
        visits.retain(|_, task| task.now_or_never().is_none());
        for visit in world.with(World::plan_visits).await {
            let start = || spawn(visit.run(world.clone()));
            visits
                .entry((visit.place.0, visit.volume))
                .or_insert_with(start);
        }
    }
}

impl World {
    fn plan_visits(&mut self) -> Vec<Visit> {
        let mut visits = Vec::new();
        for end in 0..2 {
            let catalog = self.catalog(end).clone();
            for (&volume, record) in catalog.volumes.live().filter(|it| !it.1.is_closed()) {
                let members = record.primary.map_or_else(
                    || record.in_sync.iter().collect(),
                    |_| Vec::from_iter(&record.primary),
                );
                let place = self.pick(members).map(|it| (end, it.node.0 as usize - 1));
                if let Some((place, process)) =
                    place.and_then(|it| Some((it, self.processes.get(&it)?.token)))
                {
                    let only_reads = record.name.ends_with(COPY_SUFFIX)
                        && (self.random.chance(3, 4) || !self.plan.setup.writes_imports);
                    visits.push(Visit {
                        place,
                        process,
                        volume,
                        bytes: record.bytes,
                        writes: if only_reads { 0 } else { WRITES_PER_VISIT },
                        pause: PERIOD * self.random.below(2) as u32 / 4,
                        flushes: record.policy.durability == Durability::Flush,
                    });
                }
            }
        }
        visits
    }
}

impl Visit {
    async fn run(self, world: Handle) {
        let (end, node) = self.place;
        let attached = world.ask_host(self.place, self.volume, HostRequest::Attach);
        if !matches!(attached.await, Outcome::Attached) {
            return;
        }
        self.read_if_changed(&world).await;
        for _ in 0..self.writes {
            if !self.write(&world).await {
                break;
            }
            sleep(self.pause).await;
        }
        let left = world.with(move |world| {
            if self.is_connected(world) {
                world.ends[end].cluster.detach(node, self.volume);
            }
        });
        left.await;
    }

    async fn read_if_changed(self, world: &Handle) -> Option<()> {
        let key = (self.place.0, self.volume);
        let version = world
            .with(move |it| it.checkers.expectations.wants_read(key))
            .await?;
        let found = content::read(world, self.place, (self.volume, None), self.bytes).await?;
        let compared = world.with(move |world| {
            // A deposed primary may still answer.
            let record = world.catalog(key.0).volumes.get(&key.1)?;
            let is_primary =
                record.primary?.node.0 as usize == self.place.1 + 1 && record.bytes == self.bytes;
            (is_primary && record.restore.is_none()).then(|| world.check_read(key, version, &found))
        });
        compared.await
    }

    /// Returns whether it was acknowledged.
    async fn write(self, world: &Handle) -> bool {
        let key = (self.place.0, self.volume);
        let sent = world.with(move |world| {
            let cluster = &world.ends[key.0].cluster;
            // As the NBD server, which admits by its node's catalog.
            let known = cluster.running(self.place.1)?.catalog.volumes.get(&key.1)?;
            if known.is_closed() || !self.is_connected(world) {
                return None;
            }
            let (random, size) = (&mut world.random, self.bytes / BLOCK_BYTES);
            let first = random.below(size);
            let count = 1 + random.below(WRITE_BLOCKS_MAX.min(size - first));
            let (offset, length) = (first * BLOCK_BYTES, count * BLOCK_BYTES);
            let (write, request) = match random.chance(1, 6) {
                true => (ZEROES, ClientRequest::Zero { offset, length }),
                false => {
                    let write = 1 + random.below(0xffff_ffff);
                    (
                        write,
                        ClientRequest::Write {
                            offset,
                            data: content::blocks(write, first, count),
                        },
                    )
                }
            };
            let blocks = first as usize..(first + count) as usize;
            let version = world
                .checkers
                .expectations
                .may_hold(key, blocks.clone(), write);
            let answer = (world.ends[key.0].cluster).ask_host(
                self.place.1,
                key.1,
                HostRequest::Submit(request),
            );
            Some((answer, version, blocks, write))
        });
        let Some((answer, version, blocks, write)) = sent.await else {
            return false;
        };
        let is_done = matches!(answer.await, Ok(Outcome::Done)) && self.flush(world).await;
        if is_done {
            world
                .with(move |it| it.checkers.expectations.holds(key, version, blocks, write))
                .await;
        }
        is_done
    }

    async fn flush(self, world: &Handle) -> bool {
        let flush = HostRequest::Submit(ClientRequest::Flush);
        !self.flushes
            || matches!(
                world.ask_host(self.place, self.volume, flush).await,
                Outcome::Done
            )
    }

    fn is_connected(self, world: &World) -> bool {
        world.is_alive(self.place, self.process)
    }
}
