//! A client that writes, zeroes and trims several volumes, one request at a time. So the volumes together pass through one row of states, and a
//! snapshot of them must be exactly one of those.

use crate::processes::rounds::SOON;
use std::ops::{Range, RangeInclusive};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use tests::nbd::endpoint::Endpoint;
use tests::nbd::{Session, request};
use tests::patience::wait_until;
use tests::random::Random;
use tests::stamp::{self, SECTOR_BYTES, Seen};
use tests::verify;

const SECTOR: u64 = SECTOR_BYTES as u64;

/// What was asked. Its number is its place in the ledger, from 1.
#[derive(Clone)]
struct Entry {
    volume: usize,
    kind: u16,
    sectors: Range<u64>,
    /// A node has died under it: until it was sent again, any part of it may have been done.
    was_interrupted: bool,
}

pub struct Ledger {
    pub volumes: Vec<&'static str>,
    /// The size of each; the client follows when it is raised.
    pub bytes: AtomicU64,
    entries: Mutex<Vec<Entry>>,
    answered: AtomicUsize,
    stops: AtomicBool,
}

/// The client; it stops when dropped.
pub struct Writer {
    pub ledger: Arc<Ledger>,
    thread: Option<JoinHandle<()>>,
}

impl Writer {
    /// Each volume is opened at the first of its places that admits it.
    pub fn start(volumes: Vec<(&'static str, Vec<Endpoint>)>, bytes: u64) -> Writer {
        let (volumes, places): (_, Vec<_>) = volumes.into_iter().unzip();
        let ledger = Arc::new(Ledger {
            volumes,
            bytes: bytes.into(),
            entries: Mutex::default(),
            answered: 0.into(),
            stops: false.into(),
        });
        let own = Arc::clone(&ledger);
        let thread = Some(thread::spawn(move || own.write(&places)));
        Writer { ledger, thread }
    }

    #[track_caller]
    pub fn goes_on(&self) {
        let before = self.ledger.answered();
        wait_until("writes are answered", SOON, || {
            (self.ledger.answered() > before + 50).then_some(())
        });
    }

    pub fn stop(mut self) {
        self.ledger.stops.store(true, SeqCst);
        self.thread.take().unwrap().join().unwrap();
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.ledger.stops.store(true, SeqCst);
    }
}

impl Ledger {
    pub fn answered(&self) -> usize {
        self.answered.load(SeqCst)
    }

    pub fn begun(&self) -> usize {
        self.entries.lock().unwrap().len()
    }

    fn write(&self, places: &[Vec<Endpoint>]) {
        let mut random = Random::new(0x1ed9e5);
        let mut sessions = Vec::from_iter(places.iter().map(|_| None::<Session>));
        while !self.stops.load(SeqCst) {
            let entry = self.choose(&mut random);
            self.entries.lock().unwrap().push(entry.clone());
            let (number, Range { start, end }) = (self.begun(), entry.sectors);
            let (bytes, mut data) = ((end - start) * SECTOR, Vec::new());
            if entry.kind == request::WRITE {
                data.resize(bytes as usize, 0);
                stamp::fill(&mut data, entry.volume as u64, number as u64, start);
            }
            // A request that is done twice leaves the same state.
            wait_until("a request is answered", SOON * 2, || {
                let open = |place| Session::open(place, self.volumes[entry.volume]).ok();
                let session = sessions[entry.volume].take();
                let mut session = session
                    .or_else(|| places[entry.volume].iter().find_map(open))
                    .filter(|it| it.bytes >= end * SECTOR)?;
                let answer = session.call(entry.kind, 0, start * SECTOR, bytes as u32, &data);
                self.entries.lock().unwrap()[number - 1].was_interrupted |= answer.is_err();
                answer.ok().map(|()| sessions[entry.volume] = Some(session))
            });
            self.answered.store(number, SeqCst);
        }
        sessions.into_iter().flatten().for_each(Session::close);
    }

    fn choose(&self, random: &mut Random) -> Entry {
        let (kind, unit, units) = match random.below(200) {
            0 => (request::TRIM, 2048, 1),
            1..10 => (request::TRIM, 8, random.between(1, 32)),
            10..20 => (request::WRITE_ZEROES, 1, random.between(1, 64)),
            20..100 => (request::WRITE, 8, 1),
            _ => (request::WRITE, 1, random.between(1, 64)),
        };
        let start = random.between(0, self.bytes.load(SeqCst) / SECTOR / unit - units) * unit;
        Entry {
            volume: random.below(self.volumes.len() as u64) as usize,
            kind,
            sectors: start..start + units * unit,
            was_interrupted: false,
        }
    }

    /// Reads `VOLUME` + `suffix` of each volume there. Together they must be the state after one of these numbers of requests.
    #[track_caller]
    pub fn check(&self, place: &Endpoint, suffix: &str, requests: &RangeInclusive<usize>) {
        let sectors = (self.bytes.load(SeqCst) / SECTOR) as usize;
        let found = (0..).zip(&self.volumes).map(|(volume, name)| {
            let mut numbers = read(place, &format!("{name}{suffix}"), volume);
            numbers.resize(sectors, 0);
            numbers
        });
        let found: Vec<Vec<u64>> = found.collect();
        let mut state = vec![vec![0; sectors]; found.len()];
        let mut wrong = found.iter().flatten().filter(|it| **it != 0).count();
        let mut nearest = (
            if *requests.start() == 0 {
                wrong
            } else {
                usize::MAX
            },
            0,
        );
        let entries = self.entries.lock().unwrap().clone();
        for (number, entry) in (1..=*requests.end()).zip(entries) {
            let new = number as u64 * u64::from(entry.kind == request::WRITE);
            let mut undone = 0;
            for sector in entry.sectors.map(|it| it as usize) {
                let old = std::mem::replace(&mut state[entry.volume][sector], new);
                let seen = found[entry.volume][sector];
                wrong = wrong + usize::from(new != seen) - usize::from(old != seen);
                undone += usize::from(entry.was_interrupted && new != seen && old == seen);
            }
            if requests.contains(&number) {
                nearest = nearest.min((wrong - undone, number));
            }
        }
        let (wrong, number) = nearest;
        assert!(
            wrong == 0,
            "{suffix} at {place:?} is no state of {requests:?}: from that after {number} it differs in {wrong} sectors"
        );
    }
}

/// The number of the write in each sector, or 0.
#[track_caller]
fn read(place: &Endpoint, export: &str, volume: u64) -> Vec<u64> {
    let mut session = verify::open(place, export, SOON);
    let mut data = vec![0; session.bytes as usize];
    for (index, piece) in (0..).zip(data.chunks_mut(1 << 20)) {
        session.read(index << 20, piece).unwrap();
    }
    session.close();
    let sectors = (0..).zip(data.chunks(SECTOR_BYTES));
    Vec::from_iter(
        sectors.map(|(sector, bytes)| match stamp::look(bytes, volume, sector) {
            Seen::Empty => 0,
            Seen::Write(number) => number,
            other => panic!("sector {sector} of {export} at {place:?} is {other:?}"),
        }),
    )
}
