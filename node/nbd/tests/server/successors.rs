//! Clients that die, and those that come after them.

use crate::memory::Memory;
use crate::raw::{ACK, GO, PATIENCE, READ, Raw, STRUCTURED_REPLY, WRITE, info_data, request};
use crate::start::{Started, start};
use isthmus_nbd::Limits;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::process::Command;
use tokio::sync::watch;
use tokio::time::timeout;

const MIB: u64 = 1 << 20;
const IN_FLIGHT: usize = 8;

async fn wait_for(counter: &watch::Sender<usize>, count: usize) {
    let mut watched = counter.subscribe();
    let reached = timeout(PATIENCE, watched.wait_for(|value| *value == count)).await;
    reached
        .unwrap_or_else(|_| panic!("{} instead of {count}", *counter.borrow()))
        .unwrap();
}

fn release(memory: &Memory) {
    let requests = std::mem::take(&mut *memory.held.as_ref().unwrap().lock());
    requests
        .into_iter()
        .for_each(|(request, reply)| memory.answer(request, reply));
}

/// A server that takes few requests of a client at a time, and an export that answers only when the test says so.
async fn held(unread: Duration) -> Started {
    let memory = Memory {
        held: Some(Mutex::default()),
        ..Memory::new(64 * MIB, 4096)
    };
    let limits = Limits {
        requests_in_flight: IN_FLIGHT,
        unread,
        ..Limits::default()
    };
    start(vec![("it", memory)], limits).await
}

/// So many writes of this content, one behind the other.
async fn write(raw: &mut Raw, count: u64, content: u8) {
    let mut bytes = Vec::new();
    for cookie in 0..count {
        bytes.extend(request(WRITE, 0, cookie, cookie * 4096, 4096));
        bytes.extend([content; 4096]);
    }
    raw.send(&bytes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_dead_client_has_sent_is_not_taken_after_another_one_has_come() {
    let started = held(Limits::default().unread).await;
    let memory = started.memory("it").clone();
    let mut dies = Raw::attached(started.port, "it").await;
    write(&mut dies, 20, 0xaa).await;
    wait_for(&memory.submitted, IN_FLIGHT).await;
    drop(dies);
    let mut succeeds = Raw::attached(started.port, "it").await;
    write(&mut succeeds, 1, 0xbb).await;
    wait_for(&memory.submitted, IN_FLIGHT + 1).await;
    release(&memory);
    assert_eq!(succeeds.simple().await.error, 0);
    wait_for(&memory.attached, 1).await;
    assert_eq!(*memory.submitted.borrow(), IN_FLIGHT + 1);
    assert_eq!(memory.blocks.lock()[&0][0], 0xbb);
    started.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_dead_client_has_sent_is_not_taken_after_it_lay_for_long() {
    let started = held(Duration::ZERO).await;
    let memory = started.memory("it").clone();
    let mut dies = Raw::attached(started.port, "it").await;
    write(&mut dies, 20, 0xaa).await;
    wait_for(&memory.submitted, IN_FLIGHT).await;
    drop(dies);
    release(&memory);
    wait_for(&memory.attached, 0).await;
    assert_eq!(*memory.submitted.borrow(), IN_FLIGHT);
    started.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn living_clients_go_on_side_by_side_after_any_wait() {
    let started = held(Duration::ZERO).await;
    let memory = started.memory("it").clone();
    let mut first = Raw::attached(started.port, "it").await;
    write(&mut first, 20, 0xaa).await;
    wait_for(&memory.submitted, IN_FLIGHT).await;
    let mut second = Raw::attached(started.port, "it").await;
    write(&mut second, 20, 0xbb).await;
    let both = async {
        for cookie in 0..20 {
            for raw in [&mut first, &mut second] {
                let reply = raw.simple().await;
                assert_eq!((reply.error, reply.cookie), (0, cookie));
            }
        }
    };
    let mut submitted = memory.submitted.subscribe();
    let answering = async {
        loop {
            release(&memory);
            submitted.changed().await.unwrap();
        }
    };
    tokio::select! {
        () = both => {}
        () = answering => {}
    }
    assert_eq!(*memory.submitted.borrow(), 40);
    started.server.stop().await;
}

/// In the transmission phase, with structured replies.
async fn structured(started: &Started) -> Raw {
    let mut raw = Raw::greeted(started.port).await;
    raw.option(STRUCTURED_REPLY, &[]).await;
    assert_eq!(raw.option_end(STRUCTURED_REPLY).await.0, ACK);
    raw.option(GO, &info_data("it", &[])).await;
    assert_eq!(raw.option_end(GO).await.0, ACK);
    raw
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_clients_next_replies_are_whole_and_in_turn_after_another_one_has_come() {
    let started = held(Limits::default().unread).await;
    let memory = started.memory("it").clone();
    let mut idle = structured(&started).await;
    write(&mut idle, 1, 0xaa).await;
    wait_for(&memory.submitted, 1).await;
    release(&memory);
    assert_eq!(idle.simple().await.cookie, 0);
    let _other = structured(&started).await;

    // A write, whose reply begins before it is taken, and a read.
    write(&mut idle, 1, 0xcc).await;
    idle.send(&request(READ, 0, 7, 0, 4096)).await;
    assert_eq!(idle.receive(1).await, [0x66], "the first byte goes ahead");
    wait_for(&memory.submitted, 3).await;
    release(&memory);
    let rest = idle.receive(19).await;
    assert_eq!(rest[..5], [0x8e, 0x33, 0xef, 0, 1], "the last chunk");
    assert_eq!(
        rest[5..],
        [0; 14],
        "of type NONE, with its cookie and no payload"
    );
    let chunk = idle.receive(20 + 8 + 4096).await;
    assert_eq!(chunk[..4], [0x66, 0x8e, 0x33, 0xef]);
    assert_eq!(chunk[28..], [0xcc; 4096]);
    started.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frozen_client_is_probed_for_its_life() {
    let started = held(Limits::default().unread).await;
    let memory = started.memory("it").clone();
    let mut frozen = Raw::attached(started.port, "it").await;
    write(&mut frozen, 20, 0xaa).await;
    wait_for(&memory.submitted, IN_FLIGHT).await;
    let connection = memory.clients.lock()[0].clone();
    let _second = Raw::attached(started.port, "it").await;
    let lives = timeout(PATIENCE, connection.lives(Duration::MAX));
    assert_eq!(lives.await, Ok(true));
    assert_eq!(frozen.receive(1).await, [0x67]);

    drop(frozen);
    let _third = Raw::attached(started.port, "it").await;
    let lives = timeout(PATIENCE, connection.lives(Duration::MAX));
    assert_eq!(lives.await, Ok(false));
    release(&memory);
    started.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_clients_accept_replies_that_began_as_probes() {
    let started = held(Limits::default().unread).await;
    let (memory, uri) = (started.memory("it").clone(), started.uri("it"));
    let python = |code| vec!["/usr/bin/python3", "-m", "nbd", "-u", &uri, "-c", code];
    let qemu = |command| vec!["qemu-io", "-f", "raw", "-t", "unsafe", "-c", command, &uri];
    for words in [
        qemu("write -P 7 0 4k"),
        qemu("read -P 7 0 4k"),
        python("h.pwrite(b'x' * 4096, 0)"),
        python("assert h.pread(4096, 0) == b'x' * 4096"),
    ] {
        let before = *memory.submitted.borrow();
        let mut command = Command::new(words[0]);
        let mut client = command
            .args(&words[1..])
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        wait_for(&memory.submitted, before + 1).await;
        let connection = memory.clients.lock().last().unwrap().clone();
        // More newcomers than the magic number has bytes.
        for _ in 0..6 {
            let _newcomer = Raw::attached(started.port, "it").await;
            assert!(connection.lives(Duration::from_millis(100)).await);
        }
        let mut submitted = memory.submitted.subscribe();
        let status = loop {
            release(&memory);
            tokio::select! {
                status = timeout(PATIENCE, client.wait()) => break status.unwrap().unwrap(),
                _ = submitted.changed() => {}
            }
        };
        assert!(status.success(), "{words:?}");
    }
    started.server.stop().await;
}
