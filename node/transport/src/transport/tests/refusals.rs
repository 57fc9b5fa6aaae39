//! Peers that break the rules, or do not belong here.

use super::*;

#[test]
fn a_node_of_another_version_is_refused_with_what_to_do() {
    let cluster = Cluster::new();
    let two = cluster.dialed_by(TWO, &[ONE]);
    let spoken = Bare::speak(&cluster.files(ONE), TWO, two.address(), b"isthmus/2");
    let error = spoken.err().unwrap();
    assert!(
        error.contains("run the same version of isthmusd"),
        "{error}"
    );
    two.until_refused(1);
}

#[test]
fn only_the_right_certificate_of_the_right_authority_gets_in() {
    let cluster = Cluster::new();
    let two = cluster.dialed_by(TWO, &[ONE]);
    let strangers = tempfile::tempdir().unwrap();
    let stranger = Authority::create(strangers.path(), CLUSTER).unwrap();
    let forged = stranger.issue(strangers.path(), "forged", ONE).unwrap();
    let other_cluster = Authority::load(cluster.folder.path(), CLUSTER + 1).unwrap();
    let elsewhere = other_cluster
        .issue(cluster.folder.path(), "elsewhere", ONE)
        .unwrap();
    let unknown = cluster
        .authority
        .issue(cluster.folder.path(), "unknown", NodeId(9))
        .unwrap();

    // Trusts the right authority, but shows a certificate of another one with the same names.
    let mixed = CertificateFiles {
        authority: cluster.files(ONE).authority,
        ..forged.clone()
    };
    for files in [&mixed, &elsewhere, &unknown, &cluster.files(TWO)] {
        let before = two.transport.refusals();
        // A client learns of its refusal only after its own half of the handshake.
        if let Ok(bare) = Bare::connect(files, TWO, two.address()) {
            bare.closed(Class::Control);
        }
        two.until_refused(before + 1);
    }
    // The other way round: the one that dials does not trust the one that answers.
    assert!(Bare::connect(&forged, TWO, two.address()).is_err());
    assert!(
        Bare::connect(&cluster.files(ONE), THREE, two.address()).is_err(),
        "n2 is not n3"
    );

    let one = start(cluster.config(ONE, &[(TWO, two.address())]));
    one.up(TWO);
    two.up(ONE);
    let error = Transport::start(
        Config {
            certificates: cluster.files(TWO),
            ..cluster.config(ONE, &[])
        },
        Arc::new(Recorder(Mutex::new(mpsc::channel().0))),
    );
    assert_eq!(error.err().unwrap().kind(), io::ErrorKind::InvalidData);
}

#[test]
fn nonsense_costs_its_sender_the_session_and_nobody_else() {
    let cluster = Cluster::new();
    let three = cluster.dialed_by(THREE, &[ONE, TWO]);
    let good = start(cluster.config(TWO, &[(THREE, three.address())]));
    let (at_good, at_three) = (good.up(THREE), three.up(TWO));

    let lane = Lane::Write(VolumeId(1));
    let mut too_long = encode_frame_header(0);
    too_long[4..].copy_from_slice(&(FRAME_BYTES_MAX as u32 + 1).to_le_bytes());
    let mut unknown_lane = encode_lane(lane);
    unknown_lane[5] = 77;
    let cut = encode_frame_header(100).to_vec();
    let nonsense: [(Class, Vec<u8>); 6] = [
        (Class::Write, lane_and(lane, &too_long)),
        (Class::Write, lane_and(lane, &[0xff; 64])),
        (Class::Write, unknown_lane.to_vec()),
        (Class::Resync, encode_lane(lane).to_vec()),
        (Class::Control, vec![0; 4096]),
        (Class::Write, lane_and(lane, &cut)),
    ];
    for (number, (class, bytes)) in nonsense.into_iter().enumerate() {
        let mut bare = Bare::connect(&cluster.files(ONE), THREE, three.address()).unwrap();
        bare.greet(number as u64, 1);
        let session = three.up(ONE);
        let mut stream = bare.stream(class, &bytes);
        stream.finish().unwrap();
        for class in Class::ALL {
            bare.closed(class);
        }
        three.down(ONE, session);
    }
    // A lane twice, and a call that announces more than a call may have.
    let mut bare = Bare::connect(&cluster.files(ONE), THREE, three.address()).unwrap();
    bare.greet(100, 1);
    let session = three.up(ONE);
    let _streams = [
        bare.stream(Class::Write, &encode_lane(lane)),
        bare.stream(Class::Write, &encode_lane(lane)),
    ];
    bare.closed(Class::Write);
    three.down(ONE, session);
    let mut bare = Bare::connect(&cluster.files(ONE), THREE, three.address()).unwrap();
    bare.greet(101, 1);
    let session = three.up(ONE);
    let mut call = encode_call_header(1, 0);
    call[4..].copy_from_slice(&u32::MAX.to_le_bytes());
    bare.say(Class::Control, &call);
    bare.closed(Class::Control);
    three.down(ONE, session);

    still_works(&good, &three, at_good, at_three);
}

#[test]
fn wrong_greetings_floods_and_garbage_are_refused() {
    let cluster = Cluster::new();
    let three = cluster.dialed_by(THREE, &[ONE, TWO]);
    let good = start(cluster.config(TWO, &[(THREE, three.address())]));
    let (at_good, at_three) = (good.up(THREE), three.up(TWO));

    let mut bare = Bare::connect(&cluster.files(ONE), THREE, three.address()).unwrap();
    bare.say(Class::Control, &[0x55; 24]);
    bare.closed(Class::Control);
    // The same class twice in one try.
    let hello = Hello {
        class: Class::Write,
        process: 1,
        attempt: 1,
        founding: 0,
    }
    .encode();
    bare.say(Class::Write, &hello);
    bare.say(Class::Resync, &hello);
    bare.closed(Class::Write);
    bare.closed(Class::Resync);
    // Silence instead of a greeting.
    let silent = Bare::connect(&cluster.files(ONE), THREE, three.address()).unwrap();
    silent.closed(Class::Control);

    let socket = UdpSocket::bind(free()).unwrap();
    let mut seed = 1_u64;
    for round in 0..3000_usize {
        let mut datagram = vec![0; 1200];
        for byte in &mut datagram {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            *byte = (seed >> 33) as u8;
        }
        if round % 2 == 0 {
            // The first packet of a handshake, as far as its header goes.
            datagram[..6].copy_from_slice(&[0xc3, 0, 0, 0, 1, 8]);
        }
        socket
            .send_to(&datagram[..1200 - (round % 3) * 500], three.address())
            .unwrap();
    }
    still_works(&good, &three, at_good, at_three);
    assert!(three.events.try_recv().is_err(), "nobody else came up");
}
