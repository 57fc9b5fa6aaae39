//! Which thread sends a request, and when.

use super::*;
use rustix::net::sockopt;

const MIB: usize = 1 << 20;

/// A connection without a sender thread, whose socket holds far less than a MiB.
fn without_sender() -> (Requests, Peer) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    sockopt::set_socket_recv_buffer_size(&listener, 64 << 10).unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    sockopt::set_socket_send_buffer_size(&stream, 64 << 10).unwrap();
    stream.set_write_timeout(Some(LIMIT)).unwrap();
    let state = State {
        link: Some(stream.into()),
        ..State::default()
    };
    let shared = Arc::new(Shared {
        caching: Caching::WriteThrough,
        state: Mutex::new(state),
        changed: Condvar::new(),
    });
    let (server, _) = listener.accept().unwrap();
    server.set_read_timeout(Some(LIMIT)).unwrap();
    let overlay = None;
    (Requests { shared, overlay }, Peer(server))
}

fn read(requests: &Requests, has_more: bool) {
    requests.submit_batched(Action::Read(BLOCK), 0, Box::new(drop), || has_more);
}

fn long_write(requests: &Requests, number: u8) {
    let action = Action::Write(Arc::from(vec![number; MIB]));
    requests.submit(action, u64::from(number) << 20, Box::new(drop));
}

fn sent(requests: &Requests) -> usize {
    requests.shared.state.lock().sent.len()
}

#[test]
fn the_submitter_sends_a_batch_when_it_ends() {
    let (requests, mut peer) = without_sender();
    let counts = [true, true, true, false].map(|has_more| {
        read(&requests, has_more);
        sent(&requests)
    });
    assert_eq!(counts, [1, 1, 1, 4], "only a lone request goes ahead");
    assert_eq!([(); 4].map(|()| peer.see().cookie), [0, 1, 2, 3]);
}

#[test]
fn a_full_batch_is_sent_although_more_follows() {
    let (requests, _peer) = without_sender();
    (0..100).for_each(|_| read(&requests, true));
    assert_eq!(sent(&requests), 1 + 64);
}

#[test]
fn a_request_is_sent_even_if_the_announced_one_never_comes() {
    let (world, mut peer) = World::new();
    for _ in 0..20 {
        read(&world.requests, true);
        assert_eq!(peer.see().command, command::READ);
    }
}

#[test]
fn the_sender_finishes_a_write_that_the_socket_had_no_room_for() {
    let (world, mut peer) = World::new();
    // Far more than the sockets hold, and the server reads nothing yet.
    (0..32).for_each(|number| long_write(&world.requests, number));
    for number in 0..32 {
        assert!(peer.see().data == vec![number; MIB], "write {number}");
    }
}

#[test]
fn a_partly_sent_write_is_finished_before_the_connection_is_left() {
    let (requests, mut peer) = without_sender();
    long_write(&requests, 1);
    long_write(&requests, 2);
    assert_eq!(sent(&requests), 1, "the second waits for the sender");
    drop(requests.look_anew());
    let server = thread::spawn(move || peer.see());
    assert!(sending::send(&mut requests.shared.state.lock(), By::Sender));
    assert!(server.join().unwrap().data == vec![1; MIB]);
    assert_eq!(
        sent(&requests),
        1,
        "the second waits for the next connection"
    );
}

#[test]
fn a_partly_sent_write_wakes_the_sender() {
    let (requests, _peer) = without_sender();
    let mut state = requests.shared.state.lock();
    thread::scope(|scope| {
        scope.spawn(|| long_write(&requests, 1));
        let waited = requests.shared.changed.wait_for(&mut state, LIMIT);
        drop(state);
        assert!(!waited.timed_out());
    });
}
