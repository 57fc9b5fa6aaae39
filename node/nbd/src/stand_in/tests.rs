//! When a stand-in ends.

use super::*;
use crate::attendance::Attendance;
use crate::export::{ExportEntry, ExportInfo, Refusal, Request};
use crate::reply::Reply;
use tokio::sync::watch;

const A_MOMENT: Duration = RECONNECT_WITHIN.saturating_mul(2);
const PATIENCE: Duration = Duration::from_secs(20);

/// One export, and the end of its one client.
#[derive(Clone, Copy, Default)]
struct Scene {
    refusal: Option<RefusalKind>,
    tenure_ends: Option<Instant>,
    silent: Duration,
    awaits_reply: bool,
}

impl Scene {
    /// Whether the place is kept this long for a client that never touches its socket.
    async fn outlasts(self, time: Duration) -> bool {
        let (_server, stops) = watch::channel(false);
        let (attendance, end) = (Attendance::default(), End::Known(Arc::new(self)));
        let client = Connection::new(String::new(), String::new(), end, stops, attendance.clone());
        if self.awaits_reply {
            client.life().owes_reply();
        }
        let entry = &attendance.enter(client.number(), None);
        let place = Place {
            exports: &self,
            name: "db",
            tenure: Tenure([0; 3]),
            entry,
        };
        let rules = Rules {
            info: Export::info(&self),
            structured: false,
            allocation: false,
        };
        let (_socket, stream) = tokio::io::duplex(1);
        timeout(time, place.keep(&mut Inbound::new(stream), &rules, &client))
            .await
            .is_err()
    }
}

impl Exports for Scene {
    fn list(&self) -> Vec<ExportEntry> {
        Vec::new()
    }

    fn info<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<ExportInfo, Refusal>> {
        Box::pin(async { Ok(Export::info(self)) })
    }

    fn open<'a>(
        &'a self,
        name: &'a str,
        client: Connection,
    ) -> BoxFuture<'a, Result<Arc<dyn Export>, Refusal>> {
        assert!(client.is_stand_in() && client.resumes(name));
        Box::pin(std::future::ready(match self.refusal {
            Some(kind) => Err(Refusal {
                kind,
                message: String::new(),
            }),
            None => Ok(Arc::new(*self) as Arc<dyn Export>),
        }))
    }

    fn tenure(&self, _: &str) -> Option<Tenure> {
        let is_over = self.tenure_ends.is_some_and(|it| it <= Instant::now());
        Some(Tenure([is_over.into(); 3]))
    }
}

impl Export for Scene {
    fn info(&self) -> ExportInfo {
        ExportInfo {
            bytes: 512,
            block_bytes_min: 512,
            block_bytes_preferred: 512,
            read_only: false,
            description: String::new(),
        }
    }

    fn submit(&self, _: Request, _: Reply) {
        panic!("a stand-in sends no requests");
    }
}

impl ClientEnd for Scene {
    fn look(&self) -> BoxFuture<'_, Option<Seen>> {
        Box::pin(async {
            Some(Seen {
                acknowledged: 0,
                silent: self.silent,
                unanswered: u8::MAX,
            })
        })
    }

    fn reset(&self) {}
}

#[tokio::test]
async fn a_place_outlasts_a_short_silence_of_its_client() {
    let scene = Scene {
        silent: Duration::from_secs(5),
        ..Scene::default()
    };
    assert!(scene.outlasts(A_MOMENT).await);
}

#[tokio::test]
async fn a_stand_in_retries_unless_another_client_has_the_export() {
    let refused = |kind| Scene {
        refusal: Some(kind),
        ..Scene::default()
    };
    assert!(refused(RefusalKind::Policy).outlasts(A_MOMENT).await);
    assert!(!refused(RefusalKind::InUse).outlasts(PATIENCE).await);
}

#[tokio::test]
async fn a_place_ends_with_its_tenure() {
    let scene = Scene {
        tenure_ends: Some(Instant::now() + RETRY_EVERY),
        ..Scene::default()
    };
    assert!(!scene.outlasts(PATIENCE).await);
}

#[tokio::test]
async fn a_client_that_awaits_a_reply_gets_a_limited_time_to_close_its_socket() {
    let scene = Scene {
        awaits_reply: true,
        ..Scene::default()
    };
    assert!(scene.outlasts(A_MOMENT).await);
    assert!(!scene.outlasts(PATIENCE).await);
}
