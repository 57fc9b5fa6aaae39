//! A clone beside its original, and what must not be taken for one.

use super::introductions::introducing;
use super::*;
use crate::wire::INTRODUCTION_PROTOCOL;

fn until(what: &str, holds: impl Fn() -> bool) {
    let begun = Instant::now();
    while !holds() {
        assert!(begun.elapsed() < PATIENCE, "never so: {what}");
        std::thread::yield_now();
    }
}

fn addresses(at: &Node, of: NodeId) -> Vec<String> {
    at.transport.shared.known.get(of).unwrap().addresses()
}

/// No session of it ends by silence while a test runs.
fn patient(config: Config) -> Node {
    start(Config {
        idle_timeout: PATIENCE * 3,
        ..config
    })
}

/// Stops the node's thread until the result is dropped: to its peers, it has lost power.
fn freeze(node: &Node) -> mpsc::Sender<()> {
    let (thaw, thawed) = mpsc::channel();
    let (say, frozen) = mpsc::channel();
    node.transport.shared.runtime.spawn(async move {
        say.send(()).unwrap();
        let _ = thawed.recv();
    });
    frozen.recv().unwrap();
    thaw
}

#[test]
fn a_clone_of_any_node_is_refused_listed_and_told() {
    for (cloned, bulk) in [ONE, TWO, THREE]
        .into_iter()
        .flat_map(|node| [(node, Bulk::Tls), (node, Bulk::Quic)])
    {
        let cluster = Cluster::new();
        let (mut nodes, mut peers) = (BTreeMap::new(), Vec::new());
        let config = |me, peers: &[_]| Config {
            bulk,
            ..cluster.config(me, peers)
        };
        for me in [THREE, TWO, ONE] {
            let node = patient(config(me, &peers));
            for other in nodes.values() {
                let Node { transport, .. } = other;
                transport.know(me, &node.address().to_string());
            }
            peers.push((me, node.address()));
            nodes.insert(me, node);
        }
        for node in nodes.values() {
            assert!(matches!(
                [node.next(), node.next()],
                [Event::Up(..), Event::Up(..)]
            ));
        }
        peers.retain(|(node, _)| *node != cloned);
        let original = nodes[&cloned].address().to_string();
        let edited = introducing(&cluster, cloned, &peers);
        let unedited = start(Config {
            address: Some(original.clone()),
            ..config(cloned, &peers)
        });
        for clone in [&edited, &unedited] {
            assert!(matches!(clone.next(), Event::Twice(by) if by != cloned));
            for (peer, _) in &peers {
                let twin = (cloned, clone.address());
                until("listed", || nodes[peer].transport.twins().contains(&twin));
                assert_eq!(addresses(&nodes[peer], cloned), [original.as_str()]);
            }
        }
        for node in nodes.values() {
            assert_eq!(node.events.try_recv().ok(), None);
        }
    }
}

#[test]
fn a_node_that_lost_power_and_moved_is_let_in_before_its_old_session_ends() {
    for bulk in [Bulk::Tls, Bulk::Quic] {
        let cluster = Cluster::new();
        let three = patient(cluster.config(THREE, &[(TWO, free())]));
        let two = patient(Config {
            bulk,
            ..cluster.config(TWO, &[(ONE, free()), (THREE, three.address())])
        });
        let one = patient(Config {
            bulk,
            ..cluster.config(ONE, &[(TWO, two.address())])
        });
        one.up(TWO);
        let session = three.up(TWO);
        let _frozen = freeze(&two);
        let moved = introducing(
            &cluster,
            TWO,
            &[(ONE, one.address()), (THREE, three.address())],
        );
        three.down(TWO, session);
        moved.up(THREE);
        until("learned", || {
            addresses(&one, TWO).contains(&moved.address().to_string())
        });
        assert_eq!(one.transport.twins(), []);
        assert_eq!(three.transport.twins(), []);
    }
}

#[test]
fn an_original_with_a_session_goes_on_though_a_peer_met_the_clone_first() {
    let cluster = Cluster::new();
    let (original, _two, ..) = cluster.pair();
    let three = cluster.dialed_by(THREE, &[ONE]);
    let clone = start(cluster.config(ONE, &[(THREE, three.address())]));
    clone.up(THREE);
    original.transport.know(THREE, &three.address().to_string());
    until("told", || original.transport.refusals() > 0);
    assert_eq!(original.events.try_recv().ok(), None);
}

#[test]
fn a_listed_clone_does_not_take_over_while_the_original_stalls() {
    let cluster = Cluster::new();
    let two = patient(cluster.config(TWO, &[(ONE, free())]));
    let config = cluster.config(ONE, &[(TWO, two.address())]);
    let original = patient(config.clone());
    let session = two.up(ONE);
    let _clone = start(config);
    until("listed", || !two.transport.twins().is_empty());
    let frozen = freeze(&original);
    until("refused", || two.transport.refusals() > 1);
    assert_eq!(two.transport.connected(ONE), Some(session));
    drop(frozen);
    drop(original);
    two.down(ONE, session);
    two.up(ONE);
}

#[test]
fn an_original_that_is_too_busy_to_be_asked_keeps_its_session() {
    let cluster = Cluster::new();
    let mut config = cluster.config(TWO, &[(ONE, free())]);
    config.keep_alive = Duration::from_millis(20);
    let two = patient(config);
    let config = cluster.config(ONE, &[(TWO, two.address())]);
    let original = patient(config.clone());
    original.up(TWO);
    let session = two.up(ONE);
    let (runtime, mut unanswered) = (runtime(), Vec::new());
    runtime.block_on(async {
        two.transport
            .call(ONE, 1, Bytes::new(), PATIENCE)
            .await
            .unwrap();
        for _ in 0..2 * crate::session::CALLS_MAX {
            let mut call = Box::pin(two.transport.call(ONE, 2, Bytes::new(), PATIENCE * 3));
            tokio::time::timeout(Duration::from_millis(1), &mut call)
                .await
                .unwrap_err();
            unanswered.push(call);
        }
    });
    let _clone = start(config);
    until("refused", || two.transport.refusals() > 0);
    assert_eq!(two.transport.connected(ONE), Some(session));
}

/// Introduces node 2 from a socket of its own, and reads the first answer.
fn introduced(cluster: &Cluster, to: &Node) -> Bare {
    let mut bare = Bare::speak(
        &cluster.files(TWO),
        ONE,
        to.address(),
        INTRODUCTION_PROTOCOL,
    )
    .unwrap();
    bare.say(Class::Control, b"\x02\0\0\0\x0b\x00127.0.0.1:1");
    bare.runtime
        .block_on(bare.greetings[0].1.read_exact(&mut [0]))
        .unwrap();
    bare
}

#[test]
fn one_process_with_two_addresses_is_no_clone() {
    let cluster = Cluster::new();
    let (one, two, ..) = cluster.pair();
    let mut bare = introduced(&cluster, &one);
    let (send, receive) = &mut bare.greetings[0];
    bare.runtime.block_on(async {
        let process = two.transport.shared.process.to_le_bytes();
        send.write_all(&process).await.unwrap();
        assert_eq!(receive.read_to_end(WELCOME_BYTES).await.unwrap(), []);
    });
    assert_eq!(addresses(&one, TWO).len(), 2);
    assert_eq!(one.transport.twins(), []);
}

#[test]
fn an_older_version_is_believed_its_address_only_if_the_session_is_silent() {
    let cluster = Cluster::new();
    let (one, two, ..) = cluster.pair();
    let introduce = || {
        let mut bare = introduced(&cluster, &one);
        let (send, receive) = &mut bare.greetings[0];
        send.finish().unwrap();
        assert_eq!(
            bare.runtime
                .block_on(receive.read_to_end(WELCOME_BYTES))
                .unwrap(),
            []
        );
        addresses(&one, TWO).len()
    };
    assert_eq!(introduce(), 1);
    let _frozen = freeze(&two);
    assert_eq!(introduce(), 2);
    assert_eq!(one.transport.twins(), []);
}
