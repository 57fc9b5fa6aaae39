//! What a member of the released version (0.1) reads of what others send: nothing of a request in which anything belongs to a later level than the
//! first. Its code is today's; what it could not read is taken away before that sees it.
//!
//! The types are those of `kvdb/src/wire.rs` as the released version has them on the wire, where they stay as they are.

use super::{Group, Output, Version};
use bytes::Bytes;
use isthmus_catalog::codec::{self, Kind};
use isthmus_catalog::{Catalog, CodecError, Command, Level, Request, RequestId};
use isthmus_engine::{Incarnation, NodeId};
use isthmus_kvdb::MemberId;
use openraft::impls::leader_id_adv::LeaderId;
use openraft::vote::RaftLeaderId;
use openraft::{EmptyNode, Membership, SnapshotMeta};
use serde::Deserialize;

const MESSAGE: Kind = Kind(16);

type Leader = LeaderId<u64, MemberId>;
type Committed = <Leader as RaftLeaderId>::Committed;
type LogId = openraft::LogId<Committed>;
type Vote = openraft::Vote<Leader>;

#[derive(Deserialize)]
#[allow(dead_code, reason = "what is not looked at stands before what is")]
enum Message {
    Protocol(MemberId, Protocol),
    /// Generation, question, whether it may be passed on, within how many ms.
    Question(u64, Question, bool, u64),
    /// Since level 2: generation, caller, its process, what it has committed.
    RollCall(u64, MemberId, u64, Option<(LogId, Option<RequestId>)>),
}

#[derive(Deserialize)]
#[allow(dead_code, reason = "what is not looked at stands before what is")]
enum Protocol {
    /// Vote, the entry before, entries, what is committed.
    Append(Vote, Option<LogId>, Vec<(LogId, Payload)>, Option<LogId>),
    /// Vote, last entry, whether the leader has asked for it.
    Vote(Vote, Option<LogId>, bool),
    PreVote(Vote, Option<LogId>, bool),
    /// From, to, last entry.
    TransferLeader(Vote, MemberId, Option<LogId>),
    /// Vote, what it is of, bytes in all, where these begin, and they.
    Snapshot(
        Vote,
        SnapshotMeta<Committed, MemberId, EmptyNode>,
        u64,
        u64,
        Vec<u8>,
    ),
}

#[derive(Deserialize)]
#[allow(dead_code, reason = "what is not looked at stands before what is")]
enum Payload {
    Blank,
    Normal(Request),
    Membership(Membership<MemberId, EmptyNode>),
}

#[derive(Deserialize)]
enum Question {
    Propose(Request),
    ReadIndex,
}

/// What a request holds that belongs to a later level than the first.
#[derive(Debug, PartialEq, Eq)]
enum Later {
    Nothing,
    /// A question to whoever leads: who can't read it says so, and another one is asked.
    Question,
    /// Entries of the log, or a catalog: who can't read these gets no further.
    Log(Vec<Command>),
}

fn later(request: &[u8]) -> Result<Later, CodecError> {
    let is_later = |request: &Request| request.command.level() > Level::FIRST;
    Ok(match codec::unseal(MESSAGE, request)? {
        Message::Question(_, Question::Propose(asked), ..) if is_later(&asked) => Later::Question,
        Message::RollCall(..) => Later::Question,
        Message::Protocol(_, Protocol::Append(_, _, entries, _)) => {
            let requests = entries
                .into_iter()
                .filter_map(|(_, payload)| match payload {
                    Payload::Normal(request) => Some(request),
                    Payload::Blank | Payload::Membership(_) => None,
                });
            let later = requests.filter(is_later).map(|request| request.command);
            match later.collect::<Vec<Command>>() {
                none if none.is_empty() => Later::Nothing,
                commands => Later::Log(commands),
            }
        }
        Message::Protocol(_, Protocol::Snapshot(.., data)) if is_later_catalog(&data) => {
            Later::Log(Vec::new())
        }
        _ => Later::Nothing,
    })
}

/// Whether these bytes are a catalog in a schema that the released version does not read.
fn is_later_catalog(bytes: &[u8]) -> bool {
    Catalog::decode(bytes).is_ok_and(|catalog| catalog.level > Level::FIRST)
}

impl Group {
    /// Says what a member's next process runs.
    pub fn set_version(&mut self, member: usize, version: Version) {
        self.is_mixed |= version.is_released();
        self.members[member].version = version;
    }

    /// What a member's process runs, or ran last.
    #[must_use]
    pub fn version(&self, member: usize) -> Version {
        self.members[member].version
    }

    /// The store and the start of a member's process, or of its last one.
    #[must_use]
    pub fn started(&self, member: usize) -> (Incarnation, u64) {
        let store = &self.members[member].store;
        (store.incarnation, store.starts)
    }

    /// Checks a catalog in which the level has risen.
    ///
    /// # Errors
    /// The broken rule.
    pub fn rises(&self, catalog: &Catalog) -> Result<(), String> {
        self.versions.rises(catalog)
    }

    /// Whether the released version can't run on a member's disk, or would hear nothing.
    #[must_use]
    pub fn needs_newest(&self, member: usize) -> bool {
        self.members[member].needs_newest
    }

    /// A request as a member's process reads it: empty, which is nothing that makes sense, where it can't.
    pub(super) fn as_read(&mut self, index: usize, request: Bytes) -> Bytes {
        if !self.is_mixed {
            return request;
        }
        let is_released = self.members[index].version.is_released();
        match later(&request) {
            Ok(Later::Nothing) => request,
            Ok(Later::Question) if is_released => Bytes::new(),
            Ok(Later::Question) => request,
            Ok(Later::Log(commands)) if is_released => {
                self.is_left_behind(index, &commands);
                Bytes::new()
            }
            Ok(Later::Log(_)) => {
                self.members[index].needs_newest = true;
                request
            }
            Err(error) => {
                self.fail(format!("the simulator can't read a request: {error}"));
                request
            }
        }
    }

    /// A member sends entries of a later level: it has them itself.
    pub(super) fn note_sent(&mut self, from: usize, request: &[u8]) {
        if self.is_mixed && matches!(later(request), Ok(Later::Log(_))) {
            self.members[from].needs_newest = true;
        }
    }

    /// An answer as a member's process reads it: news that it can't read are none.
    pub(super) fn answer_as_read(&self, index: usize, answer: Bytes) -> Bytes {
        match self.members[index].version.is_released() && is_later_catalog(&answer) {
            true => Bytes::new(),
            false => answer,
        }
    }

    fn is_left_behind(&mut self, index: usize, commands: &[Command]) {
        let node = NodeId(index as u32 + 1);
        if let Err(what) = self.versions.is_sent(node, commands, &self.newest()) {
            self.fail(what);
        }
        self.is_too_old(index);
    }

    /// A process of the released version can't go on in this cluster.
    pub(super) fn is_too_old(&mut self, index: usize) {
        let member = &mut self.members[index];
        if !std::mem::replace(&mut member.needs_newest, true) {
            let life = member.life;
            self.outputs.push(Output::TooOld {
                member: index,
                life,
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isthmus_catalog::{Cause, ClusterCommand, VolumeCommand};
    use isthmus_kvdb::decoders::Form;
    use std::collections::BTreeMap;

    #[test]
    fn every_message_is_read_and_what_is_of_a_later_level_is_found() {
        let rise = Command::Cluster(ClusterCommand::RaiseLevel {
            to: Level::NEWEST,
            reports: BTreeMap::new(),
        });
        let earlier = Command::Volume(VolumeCommand::Delete {
            volume: isthmus_engine::VolumeId(1),
            idle: None,
        });
        let newest = Catalog {
            level: Level::NEWEST,
            ..Catalog::default()
        };
        let mut found = Vec::new();
        for number in 0..60 {
            for (command, catalog) in [(&earlier, &Catalog::default()), (&rise, &newest)] {
                let request = Request {
                    id: RequestId {
                        client: 1,
                        number: 1,
                    },
                    cause: Cause {
                        who: String::new(),
                        why: String::new(),
                        at_ms: 0,
                    },
                    command: command.clone(),
                };
                let message = Form::Message.example(catalog, &request, number).unwrap();
                let later = later(&message).unwrap();
                assert!(*command == rise || later == Later::Nothing, "{later:?}");
                found.extend((later != Later::Nothing).then_some(later));
            }
        }
        for expected in [
            Later::Question,
            Later::Log(vec![rise]),
            Later::Log(Vec::new()),
        ] {
            assert!(found.contains(&expected), "{expected:?} in {found:?}");
        }
    }
}
