//! How a session ends, and the next one comes.

use super::*;

#[test]
fn a_peer_that_stops_is_down_at_once_and_up_again_after_its_restart() {
    let cluster = Cluster::new();
    let (one, two, mut at_one, at_two) = cluster.pair();
    let address = two.address();
    let (mut two, mut at_two) = (two, at_two);
    for _ in 0..3 {
        one.transport
            .send(
                TWO,
                at_one,
                Lane::Control,
                vec![Bytes::from_static(b"last")],
            )
            .unwrap();
        assert!(matches!(two.next(), Event::Frame(..)));
        two.transport.stop();
        two.down(ONE, at_two);
        assert!(
            two.events.try_recv().is_err(),
            "nothing comes after the stop"
        );
        assert_eq!(
            two.transport.send(ONE, at_two, Lane::Control, Vec::new()),
            Err(SendError::SessionOver)
        );
        one.down(TWO, at_one);
        drop(two);
        let mut config = cluster.config(TWO, &[(ONE, one.address())]);
        config.listen = address;
        two = start(config);
        let again = one.up(TWO);
        assert!(again > at_one);
        let refused = one.transport.send(TWO, at_one, Lane::Control, Vec::new());
        assert_eq!(
            refused,
            Err(SendError::SessionOver),
            "the old session stays over"
        );
        (at_one, at_two) = (again, two.up(ONE));
    }
    // The dialing side restarts.
    drop(one);
    two.down(ONE, at_two);
    let one = start(cluster.config(ONE, &[(TWO, address)]));
    one.up(TWO);
    assert!(two.up(ONE) > at_two);
}

#[test]
fn a_peer_that_falls_silent_is_down_after_the_idle_timeout_and_its_queue_is_bounded() {
    let cluster = Cluster::new();
    let mut config = cluster.config(TWO, &[(ONE, SocketAddr::from((Ipv4Addr::LOCALHOST, 1)))]);
    config.idle_timeout = Duration::from_millis(1500);
    config.write_queue_bytes_max = 1 << 20;
    let two = start(config);
    let mut silent = Bare::connect(&cluster.files(ONE), TWO, two.address()).unwrap();
    silent.greet(1, 1);
    let session = two.up(ONE);
    // From here on nobody drives its runtime. It allowed no stream, so that all stays queued.
    let frame = Bytes::from(vec![1; 100_000]);
    let send = || {
        two.transport
            .send(ONE, session, Lane::Write(VolumeId(1)), vec![frame.clone()])
    };
    for _ in 0..10 {
        send().unwrap();
    }
    assert_eq!(send(), Err(SendError::Full));
    two.down(ONE, session);
    assert_eq!(send(), Err(SendError::SessionOver));
    assert_eq!(two.transport.stats(ONE).unwrap().queued_bytes, 0);
}

/// Whoever asks for it, and also where what was sent last still waits for a peer that reads nothing.
#[test]
fn a_session_that_one_side_ends_is_over_for_both_and_a_new_one_comes() {
    let cluster = Cluster::new();
    let (one, two, mut at_one, mut at_two) = cluster.pair();
    for side in [ONE, TWO] {
        match side {
            ONE => one.transport.end_session(TWO, at_one, "a test"),
            _ => two.transport.end_session(ONE, at_two, "a test"),
        }
        one.down(TWO, at_one);
        two.down(ONE, at_two);
        (at_one, at_two) = (one.up(TWO), two.up(ONE));
    }
    // One that is over already is not taken for the present one.
    one.transport
        .end_session(TWO, SessionId(at_one.0 - 1), "a test");
    assert_eq!(one.transport.connected(TWO), Some(at_one));
}

#[test]
fn a_newer_session_takes_over_and_an_older_try_does_not() {
    let cluster = Cluster::new();
    let two = cluster.dialed_by(TWO, &[ONE]);
    let mut first = Bare::connect(&cluster.files(ONE), TWO, two.address()).unwrap();
    first.greet(1, 5);
    let session = two.up(ONE);
    let mut stream = first.stream(
        Class::Control,
        &lane_and(Lane::Control, &encode_frame_header(0)),
    );
    stream.finish().unwrap();
    // Arrived, that is: its runtime is left alone after this.
    let arrived = first
        .runtime
        .block_on(async { timeout(PATIENCE, stream.stopped()).await });
    assert_eq!(arrived.unwrap(), Ok(None));
    assert_eq!(
        two.next(),
        Event::Frame(ONE, session, Lane::Control, Bytes::new())
    );
    let mut second = Bare::connect(&cluster.files(ONE), TWO, two.address()).unwrap();
    second.greet(1, 6);
    two.down(ONE, session);
    let newer = two.up(ONE);
    assert!(newer > session);
    let mut stale = Bare::connect(&cluster.files(ONE), TWO, two.address()).unwrap();
    for class in Class::ALL {
        stale.say(
            class,
            &Hello {
                class,
                process: 1,
                attempt: 5,
                founding: 0,
            }
            .encode(),
        );
        stale.closed(class);
    }
    assert_eq!(two.transport.connected(ONE), Some(newer));
}
