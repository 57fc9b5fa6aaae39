//! Whether a connection's client still lives: a dead one's requests never come after its successor's.
//!
//! What the server has taken keeps its place in the order of requests. What still lies in a socket, on the way, or in the client's kernel may be
//! from a client that died long ago. It matters once another client was answered. So a connection is *doubted*
//! * when another client opens the same export ([`succeed`]), and
//! * when its requests have lain unread for long (I/O was frozen).
//!
//! Nothing that changes the export is taken from a doubted connection before its client's end has acknowledged a reply whose sending began after
//! the doubt. Who is gone resets the connection instead.
//!
//! Such a reply comes by itself as long as a request is unanswered. For an idle client it is the reply to its next request: its first byte, which
//! is always the same, goes ahead ([`prove`]). The same byte tests a client whose requests are frozen ([`Connection::lives`]).

use crate::client_end::{ClientEnd, Seen};
use crate::connection::{Connection, TransmissionEnd};
use crate::reply::Answer;
use crate::window::Window;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Whom nothing is heard of for so long, though it was asked, is taken for dead once another client comes: that one waits for it no longer than this. A few
/// lost packets take less.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
/// Pauses between looks for an acknowledgement: the kernel wakes nobody for one.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(50);

impl Connection {
    /// Another server has forwarded this client, which runs on `machine`: equal for clients on the same one. `end` knows its end. To be said before the
    /// client opens anything.
    pub fn is_forwarded(&self, machine: String, end: Arc<dyn ClientEnd>) {
        self.set_machine(machine);
        self.life().is_known_by(end);
    }

    /// What is known of a client whose export is served elsewhere: the bytes that its end has acknowledged are of those that came from there.
    pub async fn passed(&self) -> Option<Seen> {
        let seen = self.life().look().await?;
        let before = self.life().passed_from();
        Some(Seen {
            acknowledged: seen.acknowledged.saturating_sub(before),
            ..seen
        })
    }

    /// Whether this client, which was doubted because another one came, lives: false once its connection is over, or is about to be. What can't be told
    /// within `limit` counts as living.
    pub async fn lives(&self, limit: Duration) -> bool {
        let since = Instant::now();
        let mut pause = PAUSE_MIN;
        let life = self.life();
        // While I/O is frozen, no reply tests the client. The last byte is left for `prove`.
        if !life.is_idle() {
            life.probe(Answer::AHEAD_MAX - 1);
        }
        loop {
            if self.is_closing() {
                return false;
            }
            let Some(seen) = life.look().await else {
                return false;
            };
            // Of whom nothing is in flight, nothing lies unread: its machine's word is enough.
            if life.is_idle() || life.is_proven(seen) || since.elapsed() >= limit {
                return true;
            }
            sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }
}

/// Waits until a doubted client has proven that it lives. `window` holds the one request that waits for this, and those before it.
///
/// # Errors
/// The client is gone.
pub(crate) async fn prove(connection: &Connection, window: &Window) -> Result<(), TransmissionEnd> {
    let life = connection.life();
    let mut ahead = 0;
    let mut pause = PAUSE_MIN;
    loop {
        if connection.is_closing() {
            return Err(connection.closed().await);
        }
        let seen = life.look().await;
        let seen = seen.ok_or_else(|| TransmissionEnd::Dead("its client is gone".to_owned()))?;
        if life.is_proven(seen) {
            return Ok(());
        }
        if life.has_asked() {
            sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        } else if window.requests() > 1 {
            window.released().await;
        } else if ahead < Answer::AHEAD_MAX {
            ahead += 1;
            life.probe(Answer::AHEAD_MAX);
        } else {
            let why = "other clients connected before this one could prove it was alive";
            return Err(TransmissionEnd::Dead(why.to_owned()));
        }
    }
}

/// Another client, `newcomer`, has opened what these have open: all of them are doubted from now on. Returns when each is known to be reached
/// still, or was ended; only then may the newcomer be answered anything. So who was cut off from the network by then never comes back with what it
/// had sent.
///
/// The doubt begins with the call, not when the future is first polled.
pub fn succeed(newcomer: Connection, others: Vec<Connection>) -> impl Future<Output = ()> + Send {
    for other in &others {
        other.life().doubt();
    }
    let since = Instant::now();
    async move {
        // That the newcomer is here proves that its machine is reached.
        let elsewhere = others
            .into_iter()
            .filter(|other| other.machine() != newcomer.machine());
        for other in elsewhere {
            if !is_reached(&other, since).await {
                other.reset("another client connected, and this one's machine does not answer");
            }
        }
    }
}

/// Whether something came from the client's machine that was sent since then. Who is gone, or going, is no matter any more.
async fn is_reached(client: &Connection, since: Instant) -> bool {
    let mut pause = PAUSE_MIN;
    loop {
        if client.is_closing() || client.life().is_hidden() {
            return true;
        }
        match client.life().look().await {
            None => return true,
            Some(seen) if seen.silent < since.elapsed() => return true,
            Some(seen) if seen.is_silent_for(ANSWER_WITHIN) => return false,
            Some(_) if since.elapsed() >= ANSWER_WITHIN => return false,
            Some(_) => {}
        }
        sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::attendance::Attendance;
    use crate::future::BoxFuture;
    use crate::life::End;
    use parking_lot::Mutex;
    use std::sync::atomic::{AtomicBool, Ordering};
    use tokio::sync::{mpsc, watch};

    /// A client's end that says what the test has it say.
    #[derive(Default)]
    struct Said {
        seen: Mutex<Option<Seen>>,
        is_reset: AtomicBool,
    }

    impl ClientEnd for Said {
        fn look(&self) -> BoxFuture<'_, Option<Seen>> {
            Box::pin(std::future::ready(*self.seen.lock()))
        }

        fn reset(&self) {
            self.is_reset.store(true, Ordering::Release);
        }
    }

    fn connection(machine: &str, end: &Arc<Said>) -> Connection {
        let end = End::Known(Arc::clone(end) as Arc<dyn ClientEnd>);
        let (peer, machine) = ("a test".to_owned(), machine.to_owned());
        Connection::new(
            peer,
            machine,
            end,
            watch::channel(false).1,
            Attendance::default(),
        )
    }

    fn said(acknowledged: u64, silent: Duration, unanswered: u8) -> Arc<Said> {
        let seen = Seen {
            acknowledged,
            silent,
            unanswered,
        };
        Arc::new(Said {
            seen: Mutex::new(Some(seen)),
            ..Said::default()
        })
    }

    #[tokio::test]
    async fn who_is_not_reached_when_another_client_comes_is_ended() {
        let silent = connection("silent", &said(0, ANSWER_WITHIN, UNANSWERED));
        let heard = connection("heard", &said(0, Duration::ZERO, 0));
        let beside = connection("new", &said(0, ANSWER_WITHIN, UNANSWERED));
        let newcomer = connection("new", &said(0, Duration::ZERO, 0));
        let others = vec![silent.clone(), heard.clone(), beside.clone()];
        succeed(newcomer.clone(), others).await;
        assert!(silent.is_closing());
        assert!(!heard.is_closing());
        assert!(!beside.is_closing(), "the newcomer's machine is reached");
        for other in [silent, heard, beside] {
            assert!(other.life().is_doubted());
        }
        assert!(!newcomer.life().is_doubted());
    }

    const UNANSWERED: u8 = 3;

    #[tokio::test]
    async fn only_what_was_sent_after_the_doubt_proves_a_life() {
        let end = said(1000, Duration::ZERO, 0);
        let client = connection("it", &end);
        client.life().begins(1000);
        client.life().doubt();
        let window = Arc::new(Window::new(2, 0));
        window.admit(0, std::future::pending()).await;
        let (answers, mut answered) = mpsc::unbounded_channel();
        client.life().takes(&window, answers.downgrade());
        let proving = prove(&client, &window);
        let answering = async {
            // All that was sent before is acknowledged, and that is not enough.
            assert!(answered.recv().await.is_some());
            client.life().begins(1);
            end.seen.lock().as_mut().unwrap().acknowledged += 1;
            window.release(1, 0);
        };
        let (proven, ()) = tokio::join!(proving, answering);
        proven.unwrap();
        assert!(!client.life().is_doubted());

        client.life().doubt();
        *end.seen.lock() = None;
        assert!(prove(&client, &window).await.is_err());
    }
}
