//! What a node does with its host's frames, and with those that its transport does not take: as `send` in `node/data-path/src/replicas/outputs.rs`.

use super::Simulation;
use super::node::{id_of, index_of};
use crate::group::forming::NAMES;
use bytes::BytesMut;
use isthmus_host::{OutgoingFrame, Outputs};
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;

impl Simulation {
    /// Returns what the host wants where a session has ended because a frame was not taken.
    pub(super) fn send_frames(
        &mut self,
        index: usize,
        frames: Vec<OutgoingFrame>,
    ) -> Option<Outputs<u64>> {
        // A lane with a hole is no lane: nothing more is sent to them.
        let mut broken = BTreeSet::new();
        for frame in frames {
            let to = index_of(frame.to);
            if broken.contains(&to) {
                continue;
            }
            let mut bytes = BytesMut::with_capacity(frame.head.len() + frame.body.len());
            bytes.extend_from_slice(&frame.head);
            bytes.extend_from_slice(&frame.body);
            let bytes = self.as_understood([index, to], frame.lane, bytes.freeze());
            if !self.send_frame((index, to), frame.volume, frame.lane, bytes) {
                broken.insert(to);
            }
        }
        if broken.is_empty() {
            return None;
        }
        let mut outputs = Outputs::default();
        for to in broken {
            self.begin_anew(index, to, &mut outputs);
        }
        Some(outputs)
    }

    /// Both ends must know that the session is over.
    fn begin_anew(&mut self, index: usize, to: usize, outputs: &mut Outputs<u64>) {
        self.note(NAMES[index], || {
            format!("a frame to {} is not taken", NAMES[to])
        });
        let is_heard = !Mutation::BeginAnewAlone.is_on();
        if is_heard {
            self.end_session(index, to);
        }
        let node = &mut self.nodes[index];
        let time = node.clock.at(self.schedule.now());
        if let Some(host) = &mut node.host {
            host.on_session_down(time, id_of(to), outputs);
            if !is_heard {
                host.on_session_up(time, id_of(to), outputs);
            }
        }
    }

    /// Lets a node read no more for resyncs of peers for which much waits to be sent.
    pub(super) fn look_at_crowded(&mut self, index: usize) {
        if self.scenario.world.queue_kib.is_none() {
            return;
        }
        let peers: Vec<usize> = self.nodes[index].sessions.keys().copied().collect();
        let crowded = peers.into_iter().filter(|to| self.is_crowded(index, *to));
        let crowded = crowded.map(id_of).collect();
        if let Some(host) = &mut self.nodes[index].host {
            host.set_crowded(&crowded);
        }
    }
}
