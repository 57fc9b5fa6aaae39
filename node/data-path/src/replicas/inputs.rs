//! Everything that reaches the host's loop.

use super::proposals::Topic;
use super::rivals::{Admission, Rivals};
use crate::pages::Span;
use crate::serve::{DataPathState, FiguresPage};
use bytes::Bytes;
use isthmus_catalog::{Catalog, JobId};
use isthmus_engine::{Epoch, NodeId, SnapshotId, Time, VolumeId};
use isthmus_host::writers::{Access, Applicant, Arrival};
use isthmus_host::{
    ClientError, ClientRequest, ImageRequest, ImageStatus, Outcome, OwnMark, ScrubStart,
};
use isthmus_nbd::throttle::Throttle;
use isthmus_nbd::{BoxFuture, Connection, Errno, Extent, Reply};
use isthmus_transport::forwarding::Intent;
use isthmus_transport::{Lane, SessionId};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// How often a client asks again while kvdb ends an abandoned attachment, and the pause in between: five seconds in all.
const YIELD_TRIES_MAX: u32 = 25;
const YIELD_PAUSE: Duration = Duration::from_millis(200);

/// A fact, or a client's request.
pub enum Input {
    SessionUp {
        peer: NodeId,
        session: SessionId,
    },
    SessionDown {
        peer: NodeId,
        session: SessionId,
    },
    Frame {
        peer: NodeId,
        session: SessionId,
        lane: Lane,
        frame: Bytes,
    },
    /// The peers whose links are too slow for replicas behind them.
    SlowPeers(BTreeSet<NodeId>),
    /// The disk has completed something.
    Disk,
    /// kvdb has committed something.
    Catalog(Arc<Catalog>),
    /// kvdb has answered a proposal.
    Answer {
        topic: Topic,
        done: bool,
    },
    /// The catalog as a linearizable read found it that was begun then.
    Confirmed {
        begun: Time,
        catalog: Option<Arc<Catalog>>,
    },
    /// A client opens a volume.
    Attach {
        volume: VolumeId,
        client: Client,
        /// If another node forwards it: the volume's epoch, as that node knows it.
        forwarded_in: Option<Epoch>,
        answer: oneshot::Sender<Attachment>,
    },
    /// A client that was attached is gone.
    Detach {
        volume: VolumeId,
        connection: u64,
    },
    /// An attached client asks for something.
    Submit {
        volume: VolumeId,
        connection: u64,
        request: ClientRequest,
        ticket: Ticket,
    },
    /// A job's worker changes or flushes a volume.
    Job {
        volume: VolumeId,
        worker: (JobId, u64),
        request: ClientRequest,
        ticket: Ticket,
    },
    /// Somebody reads a snapshot.
    Image {
        volume: VolumeId,
        snapshot: SnapshotId,
        request: ImageRequest,
        ticket: Ticket,
    },
    /// Which snapshots do the replicas of these volumes hold?
    Images(Vec<VolumeId>, oneshot::Sender<Vec<(VolumeId, ImageStatus)>>),
    /// Asks how far a replica has committed.
    Mark(VolumeId, oneshot::Sender<Option<OwnMark>>),
    /// Starts a pass of the scrub.
    Scrub(VolumeId, oneshot::Sender<ScrubStart>),
    /// What is known of these volumes?
    Report(Span, oneshot::Sender<DataPathState>),
    /// Some volumes in figures.
    Figures {
        after: Option<VolumeId>,
        count: usize,
        answer: oneshot::Sender<FiguresPage>,
    },
    /// The node stops.
    Stop {
        within: Duration,
        stopped: oneshot::Sender<()>,
    },
}

/// A client that is attached, or wants to be.
#[derive(Clone)]
pub struct Client {
    pub connection: Connection,
    pub applicant: Applicant,
    pub intent: Option<Intent>,
    pub admission: Admission,
}

impl Client {
    pub fn new(connection: Connection, applicant: Applicant, intent: Option<Intent>) -> Client {
        Client {
            connection,
            applicant,
            intent,
            admission: Admission::pending(),
        }
    }

    pub fn arrival(&self) -> Arrival {
        Arrival {
            came_to: self.applicant.came_to,
            inspects: self.intent == Some(Intent::Inspect),
            ends_move: !matches!(self.intent, Some(Intent::Inspect | Intent::StandIn)),
        }
    }
}

/// What comes of a client that opens a volume.
pub type Attachment = Result<Served, AttachError>;

/// A volume as it is served to a client.
pub struct Served {
    /// Its size in bytes.
    pub bytes: u64,
    /// Under which epoch.
    pub epoch: Epoch,
    /// Whether the client may write.
    pub access: Access,
    /// The client's place at it.
    pub attached: Attached,
    /// Done once the client may be answered anything: none of the others, if they died, then comes after it.
    pub succeeds: BoxFuture<'static, ()>,
    /// The other clients, if this one must not write beside those of another node.
    pub rivals: Rivals,
}

/// A client that is attached, for as long as this is kept: dropped, wherever that happens on its way to the client's connection, it detaches
/// the client.
pub struct Attached {
    volume: VolumeId,
    connection: u64,
    inputs: Inputs,
    /// The volume's I/O limits.
    pub throttle: Arc<Throttle>,
}

impl Attached {
    /// Of the client with this connection.
    pub fn new(
        volume: VolumeId,
        connection: u64,
        inputs: Inputs,
        throttle: Arc<Throttle>,
    ) -> Attached {
        Attached {
            volume,
            connection,
            inputs,
            throttle,
        }
    }

    /// Asks for something.
    pub fn submit(&self, request: ClientRequest, ticket: Ticket) {
        self.inputs.send(Input::Submit {
            volume: self.volume,
            connection: self.connection,
            request,
            ticket,
        });
    }
}

impl Drop for Attached {
    fn drop(&mut self) {
        self.inputs.send(Input::Detach {
            volume: self.volume,
            connection: self.connection,
        });
    }
}

/// Why a client can't open a volume here.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AttachError {
    #[error("{0}")]
    Client(ClientError),
    /// The replica here is missing, unable or stopped. Another one may serve.
    #[error("{0}")]
    Unusable(ClientError),
    /// The volume's owner keeps this client out, at every node.
    #[error("{0}")]
    Denied(ClientError),
    /// kvdb has been asked to end an abandoned attachment: try again in a moment.
    #[error("{0}")]
    Yielding(String),
    /// See [`Intent::Join`].
    #[error("the volume has no clients here")]
    Idle,
    /// Who forwards it knows another epoch than this node: one of the two is behind.
    #[error(
        "the volume's primary or replicas have just changed (its configuration epoch is {ours} here, and {theirs} at the forwarding node)"
    )]
    OtherEpoch { ours: Epoch, theirs: Epoch },
}

/// The way in; clones are the same.
#[derive(Clone)]
pub struct Inputs(mpsc::UnboundedSender<Input>);

impl Inputs {
    /// Hands something to the host's loop. Once that has ended, nobody is there to want it.
    pub fn send(&self, input: Input) {
        // The loop ends only when the node does; then clients' replies answer EIO as they are dropped.
        let _ = self.0.send(input);
    }

    /// Opens a volume for a client, and waits while an abandoned attachment yields to it. None if the node is stopping.
    pub async fn attach(
        &self,
        volume: VolumeId,
        client: Client,
        forwarded_in: Option<Epoch>,
    ) -> Option<Attachment> {
        let mut tries = 1;
        loop {
            let (answer, answered) = oneshot::channel();
            self.send(Input::Attach {
                volume,
                client: client.clone(),
                forwarded_in,
                answer,
            });
            match answered.await.ok()? {
                Err(AttachError::Yielding(_)) if tries < YIELD_TRIES_MAX => tries += 1,
                attachment => return Some(attachment),
            }
            tokio::time::sleep(YIELD_PAUSE).await;
        }
    }
}

/// A way in, and its end. Not bounded itself: clients are bounded by their connections' windows, peers by what they have to send, and
/// the catalog by kvdb's pace.
pub fn channel() -> (Inputs, mpsc::UnboundedReceiver<Input>) {
    let (sender, receiver) = mpsc::unbounded_channel();
    (Inputs(sender), receiver)
}

/// Who is answered when the host is done with a request.
pub enum Ticket {
    Attach {
        volume: VolumeId,
        client: Client,
        answer: oneshot::Sender<Attachment>,
    },
    Plain(Reply),
    /// The node itself has asked.
    Own(oneshot::Sender<Outcome>),
    /// A block status: the host's runs begin at a block, so many bytes before what the client asked for.
    Status {
        reply: Reply,
        skip: u64,
        one: bool,
    },
}

/// Answers an NBD client.
pub fn answer(ticket: Ticket, outcome: Outcome) {
    match (ticket, outcome) {
        // Whoever asked may have gone.
        (Ticket::Own(answer), outcome) => drop(answer.send(outcome)),
        (Ticket::Plain(reply), Outcome::Done) => reply.done(),
        (Ticket::Plain(reply), Outcome::Data(parts)) => reply.data_parts(parts),
        (Ticket::Plain(reply) | Ticket::Status { reply, .. }, Outcome::Failed(error)) => {
            let errno = match error {
                ClientError::NotServed(_) | ClientError::NoReplica => Errno::Shutdown,
                ClientError::Unreadable(_) => Errno::Io,
                ClientError::NoSpace(_) => Errno::NoSpace,
                ClientError::OutOfRange => Errno::Invalid,
            };
            reply.error(errno, error.to_string());
        }
        (Ticket::Status { reply, skip, one }, Outcome::Status(runs)) => {
            let mut skip = skip;
            let mut extents: Vec<Extent> = Vec::with_capacity(runs.len());
            for run in runs {
                let passed = skip.min(run.length);
                skip -= passed;
                if run.length > passed {
                    extents.push(Extent {
                        bytes: run.length - passed,
                        hole: !run.allocated,
                        zero: !run.allocated,
                    });
                }
            }
            if one {
                extents.truncate(1);
            }
            if extents.is_empty() {
                reply.error(Errno::Io, "the allocation could not be read");
            } else {
                reply.status(extents);
            }
        }
        (Ticket::Plain(reply) | Ticket::Status { reply, .. }, outcome) => {
            reply.error(
                Errno::Io,
                format!("unexpected response from the host: {outcome:?}"),
            );
        }
        (Ticket::Attach { .. }, _) => {
            unreachable!("attachments are answered by the host's loop itself")
        }
    }
}
