//! Frames on lanes.

use super::*;

#[test]
fn frames_of_a_lane_arrive_in_order_and_whole() {
    for bulk in [Bulk::Tls, Bulk::Quic] {
        frames_arrive_in_order_and_whole(bulk);
    }
}

fn frames_arrive_in_order_and_whole(bulk: Bulk) {
    let (one, two, at_one, at_two) = Cluster::new().pair_over(bulk);
    let lanes = [
        Lane::Control,
        Lane::Write(VolumeId(1)),
        Lane::Write(VolumeId(2)),
        Lane::Resync(VolumeId(1)),
    ];
    let rounds = 1500_usize;
    let length = |round: usize| match round % 100 {
        0 => 0,
        1 => 200_000,
        2 if round == 2 => FRAME_BYTES_MAX - 8,
        rest => rest * 61,
    };
    let sender = std::thread::spawn(move || {
        for round in 0..rounds {
            for lane in lanes {
                let number = Bytes::copy_from_slice(&(round as u64).to_le_bytes());
                let parts = vec![
                    number,
                    Bytes::new(),
                    Bytes::from(vec![round as u8; length(round)]),
                ];
                // The only reason to wait: the receiver below is slower.
                while let Err(error) = one.transport.send(TWO, at_one, lane, parts.clone()) {
                    assert_eq!(error, SendError::Full);
                    std::thread::yield_now();
                }
            }
        }
        one
    });
    let mut expected = BTreeMap::new();
    for _ in 0..rounds * lanes.len() {
        let Event::Frame(ONE, session, lane, frame) = two.next() else {
            panic!("a frame was due")
        };
        assert_eq!(session, at_two);
        let round = expected.entry(lane).or_insert(0);
        assert_eq!(frame[..8], (*round as u64).to_le_bytes(), "{lane:?}");
        assert!(
            frame.len() == 8 + length(*round)
                && frame[8..].iter().all(|byte| *byte == *round as u8)
        );
        *round += 1;
    }
    let one = sender.join().unwrap();
    assert_eq!(
        two.transport.stats(ONE).unwrap().frames_received,
        (rounds * lanes.len()) as u64
    );
    assert!(one.transport.round_trip(TWO).is_some());
    // And back, on a lane of the same name.
    two.transport
        .send(
            ONE,
            at_two,
            Lane::Control,
            vec![Bytes::from_static(b"back")],
        )
        .unwrap();
    assert_eq!(
        one.next(),
        Event::Frame(TWO, at_one, Lane::Control, Bytes::from_static(b"back"))
    );
    let bytes = FRAME_BYTES_MAX + 1;
    let refused = two
        .transport
        .send(ONE, at_two, Lane::Control, vec![vec![0; bytes].into()]);
    assert_eq!(refused, Err(SendError::TooLong { bytes }));
}
