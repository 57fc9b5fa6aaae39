//! What the host wants done outside.

use super::host_loop::HostLoop;
use super::inputs::{AttachError, Attached, Client, Served, Ticket, answer};
use super::proposals::Topic;
use super::rivals::Rivals;
use crate::clock;
use crate::clock::now_ms;
use crate::counters;
use isthmus_catalog::Concerned;
use isthmus_engine::{Epoch, NodeId, VolumeId};
use isthmus_host::writers::Access;
use isthmus_host::{ClientError, Lane, Outcome, OutgoingFrame};
use isthmus_nbd::succeed;

/// With so many bytes of resyncs on their way to a peer, no more is read for it. What is read already fits into the transport's queue as well.
const CROWDED_BYTES: usize = 16 << 20;

/// What a client is told that came just as its volume was deleted.
pub(super) const DELETED: &str = "the volume was deleted";

impl HostLoop {
    /// Does what the host wants done. Frames go first: the peers' journals are the longer way. Returns whether somebody outside was given
    /// something.
    pub(super) fn hand_out(&mut self) -> bool {
        let any = !self.outputs.frames.is_empty() || !self.outputs.replies.is_empty();
        // Before the replies, so that none of these says as an error what the end of the connection says; and behind them for who came now.
        let demoted = std::mem::take(&mut self.outputs.demoted);
        self.send_away(&demoted);
        let mut frames = std::mem::take(&mut self.outputs.frames);
        self.send(&mut frames);
        let mut replies = std::mem::take(&mut self.outputs.replies);
        for (ticket, outcome) in replies.drain(..) {
            match ticket {
                Ticket::Attach { .. } => self.answer_attach(ticket, outcome),
                ticket => answer(ticket, outcome),
            }
        }
        self.keep_memory(frames, replies);
        self.send_away(&demoted);
        for volume in &demoted {
            // Clients of a replica that was removed: one that is made in its place knows nothing of them.
            if !self.host.replicas().contains_key(volume) {
                self.clients.remove(volume);
            }
        }
        for (volume, proposal) in std::mem::take(&mut self.outputs.proposals) {
            let command = self.host.command_for(volume, &proposal);
            self.proposals.push(Topic::Configuration(volume), command);
        }
        for (volume, command) in self.outputs.commands.drain(..) {
            self.proposals.push(Topic::Images(volume), command);
        }
        while let Some((topic, command)) = self.proposals.pop() {
            self.propose(topic, command);
        }
        if std::mem::take(&mut self.outputs.confirm) {
            self.confirm();
        }
        for (volume, event) in std::mem::take(&mut self.outputs.events) {
            let replica = self.host.replicas().get(&volume);
            let epoch = replica.map(|replica| replica.engine().configuration().epoch);
            let epoch = epoch.unwrap_or_default();
            let record = self.host.catalog().volumes.get(&volume);
            let name = record.map_or("?", |record| record.name.as_str());
            let (me, catalog) = (self.host.me().node, self.host.catalog());
            self.freezes.note(now_ms(), me, name, &event, catalog);
            counters::note_event(event.kind());
            let words = event.words(volume, catalog);
            if event.is_trouble() {
                tracing::warn!(volume = name, id = %volume, %epoch, "{words}");
            } else {
                tracing::info!(volume = name, id = %volume, %epoch, "{words}");
            }
        }
        for (volume, overwritten) in std::mem::take(&mut self.outputs.overwritten) {
            self.note_overwritten(volume, &overwritten);
        }
        any
    }

    /// Closes the connections of these volumes' clients.
    fn send_away(&self, volumes: &[VolumeId]) {
        for volume in volumes {
            let unable = self
                .host
                .replicas()
                .get(volume)
                .and_then(|replica| replica.engine().unable_because());
            let reason = match unable {
                Some(reason) => format!("this node can't serve the volume: {reason}"),
                None => "this node no longer serves the volume".to_owned(),
            };
            for client in self.clients_of(*volume) {
                client.connection.close(reason.clone());
            }
        }
    }

    pub(super) fn clients_of(&self, volume: VolumeId) -> impl Iterator<Item = &Client> {
        let clients = self.clients.get(&volume);
        clients.into_iter().flat_map(|clients| clients.values())
    }

    /// Closes the connections of deleted volumes, and of clients that other nodes forward and may forward no more (I8).
    pub(super) fn send_away_who_is_not_let_in(&self, concerned: Concerned) {
        let volumes = match concerned {
            Concerned::Volumes(volumes) => volumes,
            Concerned::All => self.clients.keys().copied().collect(),
        };
        for volume in &volumes {
            for client in self.clients_of(*volume) {
                let came_to = client.applicant.came_to;
                if self.catalog.is_deleted(*volume) {
                    client.connection.close(DELETED);
                } else if !self.is_welcome(*volume, client) {
                    client.connection.close(self.unwelcome(came_to));
                }
            }
        }
    }

    /// Whether the client's node may forward it here. The host sends this node's own clients away when it steps down.
    fn is_welcome(&self, volume: VolumeId, client: &Client) -> bool {
        let (me, arrival) = (self.host.me().node, client.arrival());
        arrival.came_to == me || arrival.is_let_in(&self.catalog, volume, me)
    }

    fn unwelcome(&self, came_to: NodeId) -> String {
        let node = self.catalog.node_name(came_to);
        format!("clients of {node} are no longer served")
    }

    /// The next round's frames and replies go where these were, unless there are some already.
    fn keep_memory(&mut self, frames: Vec<OutgoingFrame>, replies: Vec<(Ticket, Outcome)>) {
        if self.outputs.frames.is_empty() {
            self.outputs.frames = frames;
        }
        if self.outputs.replies.is_empty() {
            self.outputs.replies = replies;
        }
    }

    fn send(&mut self, frames: &mut Vec<OutgoingFrame>) {
        for OutgoingFrame {
            to,
            volume,
            lane,
            head,
            body,
        } in frames.drain(..)
        {
            let (Some(transport), Some(session)) =
                (self.outlet.transport(), self.sessions.get(&to))
            else {
                continue;
            };
            let session = *session;
            let lane = match lane {
                Lane::Write => isthmus_transport::Lane::Write(volume),
                Lane::Resync => isthmus_transport::Lane::Resync(volume),
            };
            if let Err(error) = transport.send(to, session, lane, [head, body]) {
                tracing::warn!(peer = %to, %volume, %error, "could not queue a frame: restarting the session with this peer");
                // A lane with a hole is no lane, and both ends must know of it: one that went on would wait for what never comes.
                transport.end_session(to, session, "could not queue a frame");
                self.sessions.remove(&to);
                let now = clock::now();
                self.host.on_session_down(now, to, &mut self.outputs);
            } else if matches!(lane, isthmus_transport::Lane::Resync(_))
                && transport.copies_queued_bytes(to) > CROWDED_BYTES
                && self.crowded.insert(to)
            {
                self.host.set_crowded(&self.crowded);
            }
        }
    }

    /// Goes on with the resyncs of peers that have taken what was sent to them.
    pub(super) fn look_at_crowded(&mut self) {
        let Some(transport) = self.outlet.transport().filter(|_| !self.crowded.is_empty()) else {
            return;
        };
        let before = self.crowded.len();
        self.crowded
            .retain(|peer| transport.copies_queued_bytes(*peer) > CROWDED_BYTES / 2);
        if self.crowded.len() < before {
            self.host.set_crowded(&self.crowded);
        }
    }

    /// Admits a client that the host serves. An attachment resends what its earlier connection left unanswered, so that one is closed.
    fn admit(&mut self, volume: VolumeId, client: &Client) -> Result<Access, AttachError> {
        let came_to = client.applicant.came_to;
        if !self.is_welcome(volume, client) {
            let reason = self.unwelcome(came_to);
            return Err(AttachError::Client(ClientError::NotServed(reason)));
        }
        let key = (volume, client.connection.number());
        let admitted = (self.writers)
            .admit(clock::now(), &self.catalog, key, client.applicant)
            .map_err(|denial| self.deny(volume, denial))?;
        if let Some(earlier) = admitted.replaces {
            self.close(volume, earlier, "its attachment has reconnected");
        }
        Ok(admitted.access)
    }

    fn answer_attach(&mut self, ticket: Ticket, outcome: Outcome) {
        let Ticket::Attach {
            volume,
            client,
            answer,
        } = ticket
        else {
            return;
        };
        match outcome {
            Outcome::Attached => {
                let number = client.connection.number();
                // The catalog that forbids it may have come in the same round, behind the request to be let in.
                let admitted = self.admit(volume, &client);
                let is_writer =
                    |it: &&Client| self.writers.is_writer((volume, it.connection.number()));
                let (me, writers) = (
                    self.host.me().node,
                    self.clients_of(volume).filter(is_writer),
                );
                let rivals = Rivals::of(&self.catalog, me, volume, &client, writers);
                let doubted = self
                    .clients_of(volume)
                    .map(|it| it.connection.clone())
                    .collect();
                let succeeds = Box::pin(succeed(client.connection.clone(), doubted));
                let throttle = self.throttles.of(&self.catalog, volume);
                // Whoever of the two ends has it last detaches the client.
                let attached = Attached::new(volume, number, self.inputs.clone(), throttle);
                self.clients
                    .entry(volume)
                    .or_default()
                    .insert(number, client);
                let replica = self.host.replicas().get(&volume);
                let answered = match admitted {
                    Err(error) => Err(error),
                    Ok(access) => Ok(Served {
                        access,
                        bytes: replica.map_or(0, isthmus_host::replica::Replica::bytes),
                        epoch: replica.map_or_else(Epoch::default, |replica| {
                            replica.engine().configuration().epoch
                        }),
                        attached,
                        succeeds,
                        rivals,
                    }),
                };
                // The client may have gone.
                let _ = answer.send(answered);
            }
            Outcome::Failed(error) => {
                let engine = self.host.replicas().get(&volume).map(|it| it.engine());
                let error = match engine
                    .is_none_or(|it| it.unable_because().is_some() || it.is_damaged())
                {
                    true => AttachError::Unusable(error),
                    false => AttachError::Client(error),
                };
                // The client may have gone.
                let _ = answer.send(Err(error));
            }
            other => {
                tracing::error!(%volume, ?other, "unexpected response to an attach request")
            }
        }
    }
}
