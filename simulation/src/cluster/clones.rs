//! A clone takes a node's place while the original runs on, cut off from all but its clients. The original is kept aside, and asked for
//! a read whenever a new primary opens: by then its rights must be over (decision 34, rule 8).

use super::Simulation;
use super::node::SimulatedHost;
use crate::clock::NodeClock;
use crate::scenario::{Micros, NodeSet};
use isthmus_engine::{BLOCK_BYTES, Epoch, VolumeId};
use isthmus_host::writers::Submission;
use isthmus_host::{ClientRequest, Outcome, Outputs};

/// The number of the read, which no client's request has.
const PROBE: u64 = u64::MAX;
/// Turns of the host and its disk within which a read is answered.
const TURNS_MAX: usize = 64;

/// A process that does not know of its clone.
#[derive(Debug)]
pub(super) struct Original {
    host: Box<SimulatedHost>,
    clock: NodeClock,
}

impl Original {
    fn answers_a_read(&mut self, volume: VolumeId, now: u64) -> bool {
        let (time, mut outputs) = (self.clock.at(now), Outputs::default());
        let read = ClientRequest::Read {
            offset: 0,
            length: BLOCK_BYTES,
        };
        self.host
            .submit(time, volume, Submission::Next, PROBE, read, &mut outputs);
        for _ in 0..TURNS_MAX {
            self.host.run(time, &mut outputs);
            if let Some(at) = self.host.disk_mut().next_event() {
                self.host.disk_mut().advance(at);
            }
        }
        (outputs.replies.iter()).any(|reply| matches!(reply, (PROBE, Outcome::Data(_))))
    }
}

impl Simulation {
    /// A clone starts from the node's last snapshot.
    pub(super) fn clone_takes_over(&mut self, index: usize, after_us: Micros) {
        if self.nodes.has(index) && self.rollbacks.has_copy(index) {
            let node = &mut self.nodes[index];
            let clock = node.clock;
            self.originals
                .extend(node.set_host_aside().map(|host| Original { host, clock }));
            self.restore_disks(NodeSet::of([index]), after_us);
        }
    }

    /// A primary has opened the volume under this epoch.
    pub(super) fn ask_originals(&mut self, volume: VolumeId, epoch: Epoch) {
        let now = self.schedule.now();
        let serves = |original: &mut Original| {
            let replica = original.host.replicas().get(&volume);
            replica.is_some_and(|it| it.engine().configuration().epoch < epoch)
                && original.answers_a_read(volume, now)
        };
        if self.scenario.world.clocks_are_good() && self.originals.iter_mut().any(serves) {
            self.fail("serving", format!("{volume} opens under epoch {epoch} while a clone's original still answers reads"));
        }
    }
}
