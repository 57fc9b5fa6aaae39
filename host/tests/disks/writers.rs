//! One writer (I16): who is admitted beside an attachment or a publication, and what a new connection's first request waits for.

use super::world::World;
use bytes::Bytes;
use isthmus_catalog::{AttachmentId, Command, Concerned, VolumeCommand};
use isthmus_engine::{BLOCK_BYTES, NodeId, VolumeId};
use isthmus_host::ClientRequest;
use isthmus_host::writers::{Access, Applicant, Manner, Submission, Writers, YIELD_AFTER};
use std::time::Duration;

const VOLUME: VolumeId = VolumeId(1);
const HERE: &str = "127.0.0.1";
const ELSEWHERE: &str = "192.0.2.7";

/// The first node's view.
struct Node {
    world: World,
    writers: Writers,
}

impl Node {
    fn new() -> Node {
        let mut world = World::new(1, &[1]);
        world.finish_upgrade();
        let writers = Writers::new(NodeId(1));
        Node { world, writers }
    }

    /// Returns the connections that are closed.
    fn hear(&mut self) -> Vec<u64> {
        let catalog = self.world.host(0).catalog().clone();
        let evicted = (self.writers).on_catalog(self.world.now(), &catalog, &Concerned::All);
        evicted.into_iter().map(|it| it.connection).collect()
    }

    fn attach(&mut self, node: u32, shared: bool, read_only: bool) -> AttachmentId {
        let earlier = self.world.volume(1).attachments.values();
        self.world.apply(Command::Volume(VolumeCommand::Attach {
            volume: VOLUME,
            node: NodeId(node),
            shared,
            read_only,
            replaces: earlier.map(|it| it.id).collect(),
        }));
        self.world.volume(1).attachments[&NodeId(node)].id
    }

    /// The error says whether an attachment yields.
    fn open(&mut self, number: u64, address: &str, manner: Manner) -> Result<Access, bool> {
        let applicant = Applicant {
            came_to: NodeId(1),
            address: address.parse().unwrap(),
            manner,
        };
        let (now, key) = (self.world.now(), (VOLUME, number));
        let admitted = (self.writers).admit(now, self.world.host(0).catalog(), key, applicant);
        (admitted.map(|it| it.access)).map_err(|denial| denial.yields.is_some())
    }
}

#[test]
fn only_the_holders_machine_writes_even_while_the_holder_is_away() {
    for is_published in [false, true] {
        let mut node = Node::new();
        assert_eq!(node.open(1, ELSEWHERE, Manner::Alone), Ok(Access::Write));
        assert_eq!(node.open(2, ELSEWHERE, Manner::Shared), Ok(Access::Write));
        assert_eq!(node.open(3, HERE, Manner::Alone), Ok(Access::Write));
        if is_published {
            node.world.apply(Command::Volume(VolumeCommand::Publish {
                volume: VOLUME,
                node: NodeId(1),
                read_only: false,
            }));
            assert_eq!(node.hear(), [1, 2]);
        } else {
            node.attach(1, false, false);
            assert_eq!(node.hear(), [1, 2, 3]);
        }
        let queued = node.writers.on_request((VOLUME, 1), &ClientRequest::Flush);
        assert_eq!(queued, Submission::Refused);
        assert_eq!(node.open(4, ELSEWHERE, Manner::Alone), Err(false));
        assert_eq!(node.open(5, ELSEWHERE, Manner::Shared), Ok(Access::Read));
        assert_eq!(node.open(6, HERE, Manner::Alone), Ok(Access::Write));
        assert_eq!(node.hear(), [0; 0]);
    }
}

#[test]
fn a_read_only_attachment_keeps_writers_out_and_a_shared_one_does_not() {
    let mut node = Node::new();
    let reader = Manner::Attachment(node.attach(2, false, true));
    assert_eq!(node.open(1, ELSEWHERE, reader), Ok(Access::Read));
    assert_eq!(node.open(2, HERE, Manner::Alone), Err(false));
    node.attach(2, true, false);
    assert_eq!(node.hear(), [1]);
    assert_eq!(node.open(3, ELSEWHERE, Manner::Shared), Ok(Access::Write));
}

#[test]
fn an_attachment_yields_only_in_an_inactive_domain_after_ten_idle_seconds() {
    let mut node = Node::new();
    let device = Manner::Attachment(node.attach(2, false, false));
    let after = |node: &mut Node, time: Duration| {
        node.hear();
        node.world.run_for(time);
        node.open(1, HERE, Manner::Alone)
    };
    assert_eq!(after(&mut node, YIELD_AFTER), Err(false));
    node.world.give_up(1);
    assert_eq!(after(&mut node, YIELD_AFTER / 2), Err(false));
    assert_eq!(node.open(2, ELSEWHERE, device), Ok(Access::Write));
    assert_eq!(after(&mut node, YIELD_AFTER), Err(false));
    let now = node.world.now();
    (node.writers).leave(now, node.world.host(0).catalog(), (VOLUME, 2));
    assert_eq!(after(&mut node, YIELD_AFTER / 2), Err(false));
    assert_eq!(after(&mut node, YIELD_AFTER / 2), Err(true));
}

#[test]
fn a_successors_first_read_sees_what_a_dead_client_left_in_flight() {
    let (offset, length) = (0, BLOCK_BYTES);
    let write = |bytes| ClientRequest::Write {
        offset,
        data: Bytes::from(vec![2; bytes]),
    };
    for (change, first_byte) in [
        (write(BLOCK_BYTES as usize), 2),
        (write(512), 2),
        (ClientRequest::Trim { offset, length }, 0),
        (ClientRequest::Zero { offset, length }, 0),
        (ClientRequest::Fill { offset, length }, 0),
    ] {
        let mut world = World::new(2, &[1]);
        world.attach(0, 1);
        world.write(0, 1, 0, 1, 1).unwrap();
        world.attach(0, 1);
        world.link_stands_still = true;
        world.submit(0, 1, change);
        world.detach(0, 1);
        let read = ClientRequest::Read { offset, length };
        let reads = [
            world.submit_first(0, 1, read.clone()),
            world.submit(0, 1, read),
        ];
        world.run_for(Duration::from_millis(300));
        world.link_stands_still = false;
        for read in reads {
            assert_eq!(world.finish(read).unwrap()[0], first_byte);
        }
    }
}
