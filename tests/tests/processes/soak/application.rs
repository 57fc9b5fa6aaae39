//! An application with ten volumes, and the model of their content.
//!
//! It has one write in flight, and each write follows from its number. So a consistent copy of the volumes holds exactly the first writes,
//! and perhaps a part of the next one.

use crate::processes::far::steps::{Cluster, Node, run};
use std::ops::Range;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tests::nbd::endpoint::Endpoint;
use tests::nbd::{RequestError, Session};
use tests::patience::wait_until;
use tests::random::Random;
use tests::stamp::{self, SECTOR_BYTES, Seen};

const VOLUMES: u64 = 10;
const SECTORS: u64 = 2048;
pub const VOLUME_BYTES: usize = SECTORS as usize * SECTOR_BYTES;
const WRITE_PAUSE: Duration = Duration::from_millis(200);
/// After this silence, the client goes to the other site.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
const SERVED_WITHIN: Duration = Duration::from_secs(120);
/// NBD's error for a server that stops serving. A client connects again.
const ESHUTDOWN: u32 = 108;

pub struct Application {
    model: Model,
    client: Arc<Mutex<Client>>,
    stop: Sender<()>,
    writer: JoinHandle<()>,
}

/// The writes of the application with this number.
#[derive(Clone, Copy)]
struct Model(u64);

struct Client {
    model: Model,
    /// It uses the first.
    sites: [Endpoint; 2],
    sessions: [Option<Session>; VOLUMES as usize],
    /// For each write, in ms since 1970.
    acknowledged_ms: Vec<u64>,
    longest_wait: Duration,
}

impl Application {
    /// Creates the volumes, fills them, and goes on writing.
    pub fn start(cluster: &Cluster, number: u64) -> Application {
        let model = Model(number);
        let mut client = Client {
            model,
            sites: Node::DATA.map(|it| cluster.nbd(it)),
            sessions: Default::default(),
            acknowledged_ms: Vec::new(),
            longest_wait: Duration::ZERO,
        };
        for volume in 0..VOLUMES {
            let flags = format!(
                "--size {VOLUME_BYTES} --block-size 512 --label app={}",
                model.name()
            );
            run(
                cluster,
                &format!("create volume {} {flags}", model.volume(volume)),
            );
            client.write_next();
        }
        let client = Arc::new(Mutex::new(client));
        let (shared, (stop, stopped)) = (Arc::clone(&client), mpsc::channel());
        let writer = thread::spawn(move || {
            while stopped.recv_timeout(WRITE_PAUSE) == Err(RecvTimeoutError::Timeout) {
                shared.lock().unwrap().write_next();
            }
        });
        Application {
            model,
            client,
            stop,
            writer,
        }
    }

    pub fn name(&self) -> String {
        self.model.name()
    }

    pub fn volumes(&self) -> impl Iterator<Item = String> {
        (0..VOLUMES).map(|it| self.model.volume(it))
    }

    pub fn change_site(&self) {
        self.client.lock().unwrap().change_site();
    }

    /// The volumes must hold every acknowledged write.
    pub fn check_volumes(&self) {
        let mut client = self.client.lock().unwrap();
        let images = Vec::from_iter((0..VOLUMES).map(|volume| {
            let mut image = vec![0; VOLUME_BYTES];
            client.insist(volume, |it| it.read(0, &mut image));
            image
        }));
        self.model
            .check(&self.name(), &images, client.acknowledged_ms.len() as u64);
    }

    /// The images must be one point in time, and hold every write that was acknowledged before `time_ms`.
    pub fn check_copy(&self, copy: &str, images: &[Vec<u8>], time_ms: u64) {
        let earlier =
            (self.client.lock().unwrap().acknowledged_ms).partition_point(|it| *it < time_ms);
        self.model.check(copy, images, earlier as u64);
    }

    pub fn stop(self) {
        drop(self.stop);
        self.writer.join().unwrap();
        let client = self.client.lock().unwrap();
        let (writes, wait) = (client.acknowledged_ms.len(), client.longest_wait);
        println!(
            "{}: {writes} writes, longest wait {wait:.1?}",
            self.model.name()
        );
    }
}

impl Model {
    fn name(self) -> String {
        format!("app{}", self.0)
    }

    fn volume(self, volume: u64) -> String {
        format!("{}-{volume}", self.name())
    }

    fn stamp(self, volume: u64) -> u64 {
        self.0 * VOLUMES + volume
    }

    /// The volume and the sectors of a write. The first writes fill the volumes.
    fn place(self, write: u64) -> (u64, Range<u64>) {
        if write < VOLUMES {
            return (write, 0..SECTORS);
        }
        let mut random = Random::new(self.0 << 48 | write);
        let first = random.below(SECTORS);
        (
            random.below(VOLUMES),
            first..SECTORS.min(first + random.between(1, 32)),
        )
    }

    fn check(self, copy: &str, images: &[Vec<u8>], writes_min: u64) {
        let found = Vec::from_iter((0..).zip(images).flat_map(|(volume, image)| {
            let sectors = (0..).zip(image.chunks(SECTOR_BYTES));
            sectors.map(move |(sector, bytes)| {
                match stamp::look(bytes, self.stamp(volume), sector) {
                    Seen::Write(write) => write,
                    seen => panic!("{copy}: sector {sector} of volume {volume} holds {seen:?}"),
                }
            })
        }));
        let last = *found.iter().max().unwrap();
        assert!(
            last + 1 >= writes_min,
            "{copy} ends with write {last}, but {writes_min} were acknowledged"
        );
        let mut expected = vec![0; (VOLUMES * SECTORS) as usize];
        for write in 0..=last {
            let (volume, sectors) = self.place(write);
            for index in sectors.map(|it| (volume * SECTORS + it) as usize) {
                let may_be_partial = write == last && write >= writes_min;
                if !may_be_partial || found[index] == write {
                    expected[index] = write;
                }
            }
        }
        let wrong = (0..expected.len()).find(|it| found[*it] != expected[*it]);
        let wrong = wrong.map(|it| (it, found[it], expected[it]));
        assert_eq!(
            wrong, None,
            "{copy}, up to write {last}: (sector, found, expected)"
        );
    }
}

impl Client {
    fn write_next(&mut self) {
        let write = self.acknowledged_ms.len() as u64;
        let (volume, sectors) = self.model.place(write);
        let mut data = vec![0; (sectors.end - sectors.start) as usize * SECTOR_BYTES];
        stamp::fill(&mut data, self.model.stamp(volume), write, sectors.start);
        self.insist(volume, |it| {
            it.write(sectors.start * SECTOR_BYTES as u64, &data)
        });
        self.acknowledged_ms.push(now_ms());
    }

    /// Repeats a request, at each site in turn, until it succeeds.
    fn insist(
        &mut self,
        volume: u64,
        mut request: impl FnMut(&mut Session) -> Result<(), RequestError>,
    ) {
        let (name, begun) = (self.model.volume(volume), Instant::now());
        wait_until(&format!("{name} is served"), SERVED_WITHIN, || {
            let session = &mut self.sessions[volume as usize];
            if session.is_none() {
                *session = Session::open(&self.sites[0], &name).ok();
            }
            let outcome = session.as_mut().map(|it| {
                it.set_patience(ANSWER_WITHIN)?;
                request(it)
            });
            match outcome {
                Some(Ok(())) => return Some(()),
                Some(Err(RequestError::Answered(error))) => assert_eq!(error, ESHUTDOWN, "{name}"),
                Some(Err(RequestError::Connection(_))) | None => {}
            }
            self.change_site();
            None
        });
        self.longest_wait = self.longest_wait.max(begun.elapsed());
    }

    fn change_site(&mut self) {
        self.sessions = Default::default();
        self.sites.reverse();
    }
}

pub fn now_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_millis() as u64
}
