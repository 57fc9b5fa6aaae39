//! Nodes that know of each other only because one of them has said who it is.

use super::*;
use crate::wire::INTRODUCTION_PROTOCOL;

/// A node that says where it is, at a port that is free now. Another test's may take the same one first: then it is another one.
pub(super) fn introducing(cluster: &Cluster, me: NodeId, peers: &[(NodeId, SocketAddr)]) -> Node {
    loop {
        let socket = UdpSocket::bind(free()).unwrap();
        let address = socket.local_addr().unwrap();
        drop(socket);
        let config = Config {
            listen: address,
            address: Some(address.to_string()),
            ..cluster.config(me, peers)
        };
        match try_start(config) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            started => return started.unwrap(),
        }
    }
}

#[test]
fn one_of_two_nodes_has_to_know_the_other_whichever_dials() {
    for (old, new) in [(ONE, TWO), (TWO, ONE)] {
        let cluster = Cluster::new();
        let there = introducing(&cluster, old, &[]);
        let here = introducing(&cluster, new, &[(old, there.address())]);
        here.up(old);
        there.up(new);
    }
}

#[test]
fn a_node_that_has_moved_is_found_again() {
    let cluster = Cluster::new();
    let two = introducing(&cluster, TWO, &[]);
    let one = introducing(&cluster, ONE, &[(TWO, two.address())]);
    let session = one.up(TWO);
    two.transport.stop();
    one.down(TWO, session);
    let moved = introducing(&cluster, TWO, &[(ONE, one.address())]);
    assert_ne!(moved.address(), two.address());
    one.up(TWO);
}

#[test]
fn a_third_one_is_found_by_what_its_user_learns() {
    let cluster = Cluster::new();
    let one = introducing(&cluster, ONE, &[]);
    let three = introducing(&cluster, THREE, &[]);
    one.transport.know(THREE, &three.address().to_string());
    // Known twice, it is one peer.
    one.transport.know(THREE, &three.address().to_string());
    one.transport.know(ONE, "127.0.0.1:1");
    one.up(THREE);
    three.up(ONE);
    assert_eq!(one.transport.stats(ONE), None);
}

#[test]
fn a_node_that_was_removed_is_forgotten_though_another_one_has_its_address() {
    let cluster = Cluster::new();
    let three = introducing(&cluster, THREE, &[]);
    let there = three.address();
    let one = introducing(&cluster, ONE, &[(TWO, there), (THREE, there)]);
    let session = one.up(THREE);
    one.until_refused(2);
    one.transport.set_members(BTreeSet::from([THREE]));
    let begun = Instant::now();
    while one.transport.stats(TWO).is_some() {
        assert!(begun.elapsed() < PATIENCE, "it is not forgotten");
        std::thread::yield_now();
    }
    let nothing_for = |time| {
        let event = one.events.recv_timeout(time);
        assert_eq!(event, Err(mpsc::RecvTimeoutError::Timeout));
    };
    // What was begun before may end.
    nothing_for(crate::dial::ATTEMPT_TIMEOUT * 2);
    let refused = one.transport.refusals();
    nothing_for(Duration::from_secs(3));
    assert_eq!(one.transport.refusals(), refused);

    // If it is there all the same, it says so.
    let two = introducing(&cluster, TWO, &[(ONE, one.address())]);
    one.up(TWO);
    two.up(ONE);
    assert_eq!(one.transport.connected(THREE), Some(session));
}

#[test]
fn nobody_introduces_another_one() {
    let cluster = Cluster::new();
    let three = introducing(&cluster, THREE, &[]);
    let introduce = |number: u32, length: u16, address: &[u8]| {
        let files = cluster.files(ONE);
        let protocol = INTRODUCTION_PROTOCOL;
        let mut bare = Bare::speak(&files, THREE, three.address(), protocol).unwrap();
        let mut bytes = number.to_le_bytes().to_vec();
        bytes.extend(length.to_le_bytes());
        bytes.extend(address);
        bare.say(Class::Control, &bytes);
        bare
    };
    for (number, length, address) in [
        (2, 11, &b"127.0.0.1:1"[..]),
        (1, u16::MAX, b""),
        (1, 2, &[0xff; 2]),
    ] {
        introduce(number, length, address).closed(Class::Control);
        assert_eq!(three.transport.stats(ONE), None);
        assert_eq!(three.transport.stats(TWO), None);
    }
    let mut heard = introduce(1, 11, b"127.0.0.1:1");
    let Bare {
        runtime, greetings, ..
    } = &mut heard;
    runtime
        .block_on(greetings[0].1.read_exact(&mut [0]))
        .unwrap();
    assert!(three.transport.stats(ONE).is_some());
}
