//! What a pod does with its volume: it reads back every write that either site was promised, then writes on and on.

use super::ledger::Ledger;
use super::storage::{Access, VOLUME_BYTES};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use tests::Node;
use tests::nbd::Session;

const BLOCK_BYTES: usize = 4096;
/// With this pause between writes, a volume lasts longer than a test may.
const PAUSE: Duration = Duration::from_millis(50);
/// A write that takes longer is given up, and the volume is opened again.
const PATIENCE: Duration = Duration::from_secs(3);

#[derive(Default)]
struct Flags {
    is_wanted: AtomicBool,
    is_busy: AtomicBool,
    /// The machine is gone: nothing is cleaned up.
    is_dead: AtomicBool,
}

/// One volume at one site. Dropping it is a crash of the machine.
pub struct Writer {
    flags: Arc<Flags>,
    thread: Option<JoinHandle<()>>,
}

impl Writer {
    pub fn new(access: Access, ledger: Ledger, volume: &'static str) -> Writer {
        let flags = Arc::new(Flags::default());
        let work = Work {
            access,
            ledger,
            volume,
            flags: flags.clone(),
        };
        Writer {
            flags,
            thread: Some(thread::spawn(move || work.run())),
        }
    }

    pub fn start(&self) {
        self.flags.is_wanted.store(true, SeqCst);
    }

    /// Whether it has let go of the volume. As in Kubernetes, the volume is unpublished only afterwards.
    pub fn stop(&self) -> bool {
        self.flags.is_wanted.store(false, SeqCst);
        !self.flags.is_busy.load(SeqCst)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.flags.is_dead.store(true, SeqCst);
        let _ = self.thread.take().unwrap().join();
    }
}

struct Work {
    access: Access,
    ledger: Ledger,
    volume: &'static str,
    flags: Arc<Flags>,
}

impl Work {
    fn run(&self) {
        let mut may_be_published = false;
        while !self.flags.is_dead.load(SeqCst) {
            self.flags.is_busy.store(true, SeqCst);
            let is_wanted = self.goes_on();
            if is_wanted && self.use_volume().is_none() {
                self.ledger.lock().refusals[self.access.node.index()] += 1;
            }
            self.flags.is_busy.store(false, SeqCst);
            may_be_published =
                is_wanted || (may_be_published && !self.access.ask("unpublish", self.volume));
            thread::park_timeout(PAUSE * 2);
        }
    }

    fn goes_on(&self) -> bool {
        self.flags.is_wanted.load(SeqCst) && !self.flags.is_dead.load(SeqCst)
    }

    /// None if the storage refused or kept silent.
    fn use_volume(&self) -> Option<()> {
        let (site, volume) = (self.access.node, self.volume);
        self.access.ask("publish", volume).then_some(())?;
        let mut session = Session::open(&self.access.nbd, volume).ok()?;
        session.set_patience(PATIENCE).ok()?;
        let promised = self
            .ledger
            .lock()
            .writes
            .entry(volume.to_owned())
            .or_default()
            .acknowledged
            .clone();
        let mut found = vec![0; BLOCK_BYTES];
        for (block, writer) in promised {
            session.read(block * BLOCK_BYTES as u64, &mut found).ok()?;
            if found != content(volume, block, writer) {
                let what = format!(
                    "{site:?} does not find block {block} of {volume}, which {writer:?} wrote"
                );
                self.ledger.lock().violations.push(what);
            }
        }
        while self.goes_on() {
            let (block, is_too_late) = {
                let mut ledger = self.ledger.lock();
                let is_too_late = site == Node::A1 && ledger.uses_volumes(Node::B1);
                let writes = ledger.writes.get_mut(volume)?;
                writes.next_block += 1;
                (writes.next_block, is_too_late)
            };
            assert!(
                block < VOLUME_BYTES / BLOCK_BYTES as u64,
                "{volume} is full"
            );
            session
                .write(block * BLOCK_BYTES as u64, &content(volume, block, site))
                .ok()?;
            let mut ledger = self.ledger.lock();
            ledger
                .writes
                .get_mut(volume)?
                .acknowledged
                .push((block, site));
            if is_too_late {
                ledger.violations.push(format!(
                    "the source wrote to {volume} while the destination ran"
                ));
            }
            drop(ledger);
            thread::park_timeout(PAUSE);
        }
        session.close();
        Some(())
    }
}

fn content(volume: &str, block: u64, writer: Node) -> Vec<u8> {
    format!("{volume} {block} {writer:?};")
        .bytes()
        .cycle()
        .take(BLOCK_BYTES)
        .collect()
}
