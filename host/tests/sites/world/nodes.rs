//! Nodes start, meet, part and crash; what their hosts want done is sent on its way.

use super::*;

impl World {
    pub(super) fn start(&mut self, index: usize) {
        let now = self.now;
        let node = &mut self.nodes[index];
        let Some(mut disk) = node.disk.take() else {
            return;
        };
        disk.advance(now);
        node.starts += 1;
        node.life += 1;
        node.registered = false;
        node.sessions = [None; NODES];
        let identity = Identity {
            node: me(index).node,
            incarnation: me(index).incarnation,
        };
        let mut host = Host::open(disk, identity, settings(), SHAPE, Time(now)).unwrap();
        host.set_scrub(ScrubPace {
            pause: Duration::from_millis(200),
            ..ScrubPace::default()
        });
        node.host = Some(host);
        self.note(|| format!("n{} starts", index + 1));
        for peer in 0..NODES {
            self.connect(index, peer);
        }
    }

    /// A session, where both run and no cut is between them.
    pub(super) fn connect(&mut self, one: usize, other: usize) {
        let pair = (one.min(other), one.max(other));
        let run = self.nodes[one].host.is_some() && self.nodes[other].host.is_some();
        if one == other || !run || self.cut.contains(&pair) {
            return;
        }
        self.sessions += 1;
        let session = self.sessions;
        let delay = MS + self.below(30);
        for (node, peer) in [(one, other), (other, one)] {
            let life = self.nodes[node].life;
            let event = Event::SessionUp {
                node,
                life,
                peer,
                session,
            };
            self.later(delay, event);
        }
    }

    pub(super) fn disconnect(&mut self, one: usize, other: usize, within_ms: u64) {
        for (node, peer) in [(one, other), (other, one)] {
            let life = self.nodes[node].life;
            let delay = self.below(within_ms);
            let session = self.sessions;
            let event = Event::SessionDown {
                node,
                life,
                peer,
                session,
            };
            self.later(delay, event);
        }
    }

    pub(super) fn crash(&mut self, index: usize, power: bool) {
        let Some(host) = self.nodes[index].host.take() else {
            return;
        };
        let mut disk = host.into_disk();
        match power {
            true => disk.crash(),
            false => disk.reopen(),
        }
        self.nodes[index].disk = Some(disk);
        self.nodes[index].life += 1;
        self.counts.crashes += 1;
        self.note(|| format!("n{} is gone, power {power}", index + 1));
        for peer in (0..NODES).filter(|peer| *peer != index) {
            self.disconnect(index, peer, 300);
        }
        for client in 0..self.clients.len() {
            let is_there = self.clients[client]
                .at
                .is_some_and(|(node, _)| node == index);
            let waits_there =
                (self.clients[client].opening).is_some_and(|(_, node, _)| node == index);
            if is_there || waits_there {
                self.leave(client);
            }
        }
        let delay = 200 * MS + self.below(4000);
        self.later(delay, Event::Start(index));
    }

    pub(super) fn with_host(
        &mut self,
        index: usize,
        act: impl FnOnce(&mut TestHost, Time, &mut Outputs<u64>),
    ) {
        let now = Time(self.now);
        let mut outputs = Outputs::default();
        if let Some(host) = &mut self.nodes[index].host {
            act(host, now, &mut outputs);
            self.take(index, outputs);
        }
    }

    pub(super) fn take(&mut self, index: usize, outputs: Outputs<u64>) {
        for (_, event) in outputs.events {
            self.assert(
                !matches!(event, isthmus_host::Event::Stopped { .. }) && !event.is_difference(),
                || format!("n{}: {event:?}", index + 1),
            );
            self.note(|| format!("n{} {event:?}", index + 1));
        }
        let life = self.nodes[index].life;
        for frame in outputs.frames {
            let OutgoingFrame {
                to,
                volume,
                lane,
                head,
                body,
            } = frame;
            let to = to.0 as usize - 1;
            let Some(session) = self.nodes[index].sessions[to] else {
                continue;
            };
            let mut bytes = BytesMut::from(&head[..]);
            bytes.extend_from_slice(&body);
            let delay = if site(index) == site(to) { MS } else { 4 * MS };
            let event = Event::Frame {
                from: index,
                to,
                session,
                volume,
                lane,
                bytes: bytes.freeze(),
            };
            self.later(delay, event);
        }
        for (number, outcome) in outputs.replies {
            self.answered(index, number, outcome);
        }
        for volume in outputs.demoted {
            for client in 0..self.clients.len() {
                if self.clients[client].at == Some((index, life)) {
                    self.leave(client);
                    self.with_host(index, |host, now, outputs| {
                        host.detach(now, volume, outputs);
                    });
                }
            }
        }
        for (volume, proposal) in outputs.proposals {
            let command = command_of(volume, me(index), &proposal);
            let delay = MS + self.below(20);
            let event = Event::Propose {
                node: index,
                life,
                command,
            };
            self.later(delay, event);
        }
        if outputs.confirm {
            let begun = Time(self.now);
            let delay = MS + self.below(10);
            let event = Event::Confirm {
                node: index,
                life,
                begun,
            };
            self.later(delay, event);
        }
    }
}
