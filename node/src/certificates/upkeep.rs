//! A node's loop: takes up replaced files, follows a rotation, and renews its certificate when that is due.

use super::keeper::{InForce, Keeper};
use super::term::Term;
use super::{report, rotation, signing};
use isthmus_api::SeenKind;
use isthmus_engine::NodeId;
use isthmus_kvdb::to_beat;
use isthmus_transport::Certificate;
use isthmusd_admin::certificates::call::{Call, Renewal};
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Short enough for the shortest life, which leaves two seconds for a renewal.
const PERIOD: Duration = Duration::from_millis(500);
/// Files that do not fit are reported after so long: an operator replaces a key and a certificate one after the other.
const MISFIT_MAX: Duration = Duration::from_secs(2);
/// The longest pause between two tries to renew.
const RETRY_MAX: Duration = Duration::from_secs(30);

/// Runs until it is dropped.
pub async fn run(keeper: Arc<Keeper>) {
    tokio::join!(keep_files(&keeper), keep_watch(&keeper));
}

/// Apart from the files, so that a disk that hangs stops neither the time nor the warnings.
async fn keep_watch(keeper: &Keeper) {
    let mut warned = BTreeSet::new();
    loop {
        keeper.keep_time();
        let mut present = BTreeSet::new();
        for (subject, problem) in report::warnings(keeper) {
            // The details in brackets change while the warning stays the same.
            let key = problem
                .reason
                .split(" (")
                .next()
                .unwrap_or_default()
                .to_owned();
            if !warned.contains(&key) {
                tracing::warn!(next = problem.next, "{}", problem.reason);
                keeper.note(SeenKind::CertificateWarning, &subject, problem.reason);
            }
            present.insert(key);
        }
        for (holder, problem) in report::token_warnings(keeper) {
            if !warned.contains(&problem.reason) {
                tracing::warn!(next = problem.next, "{}", problem.reason);
                let words = format!("{}; {}", problem.reason, problem.next);
                keeper.note(SeenKind::TokenExpiring, &holder, words);
            }
            present.insert(problem.reason);
        }
        warned = present;
        sleep(to_beat(PERIOD)).await;
    }
}

async fn keep_files(keeper: &Arc<Keeper>) {
    let (mut misfit_since, mut tries) = (None, Tries::default());
    loop {
        match keeper.on_disk(Keeper::reload).await {
            Ok(()) => {
                (misfit_since, keeper.state.lock().refusal) = (None, None);
                let reissue = rotation::follow(keeper).await;
                tries.renew(keeper, reissue).await;
            }
            Err(error) if is_of_the_machine(&error) => {
                tracing::debug!(%error, "can't read the certificate files now");
            }
            Err(error) => {
                if misfit_since.get_or_insert_with(Instant::now).elapsed() >= MISFIT_MAX {
                    let mut state = keeper.state.lock();
                    // After a restart, it would not be what it said.
                    (state.refusal, state.rotation) = (Some(format!("{error:#}")), None);
                }
            }
        }
        sleep(to_beat(PERIOD)).await;
    }
}

/// Such as too many open files, which is reported elsewhere.
fn is_of_the_machine(error: &anyhow::Error) -> bool {
    use ErrorKind::{InvalidData, NotFound, Other, PermissionDenied};
    let kind = error.downcast_ref::<io::Error>().map(io::Error::kind);
    kind.is_some_and(|it| !matches!(it, InvalidData | NotFound | Other | PermissionDenied))
}

/// What was tried so far.
#[derive(Default)]
struct Tries {
    last: Option<Instant>,
    /// Those that could be asked then.
    peers: Vec<NodeId>,
    /// The certificate to which a signer would add none of the missing hosts.
    denied_hosts: Option<Certificate>,
}

impl Tries {
    /// `reissue` names the key of a new authority from which the node must get its certificate.
    async fn renew(&mut self, keeper: &Arc<Keeper>, reissue: Option<String>) {
        let (in_force, config) = (keeper.in_force(), &keeper.config);
        let (own, term) = (in_force.own(), Term::of(in_force.own()));
        let lacks_hosts = config.hosts().iter().any(|it| !own.names.contains(it));
        let is_for_hosts = lacks_hosts && self.denied_hosts.as_ref() != Some(own);
        let is_needed =
            reissue.is_some() || term.is_due(keeper.now().feared, config.tls.lifetime_seconds);
        if !is_needed && !is_for_hosts {
            let mut state = keeper.state.lock();
            (state.unrenewed, state.unwritten) = (None, None);
            return;
        }
        let lifetime = term.next(config.tls.lifetime_seconds);
        let peers = keeper.outlet.transport().map(|it| it.sessions());
        let peers = peers.unwrap_or_default();
        let is_recent = self
            .last
            .is_some_and(|it| it.elapsed() < RETRY_MAX.min(lifetime / 100));
        if is_recent && peers == self.peers && reissue.is_none() {
            return;
        }
        (self.last, self.peers) = (Some(Instant::now()), peers);
        let why = match reissue {
            Some(_) => "reissued from the new authority",
            None => "renewed",
        };
        let wanted = Renewal {
            present: in_force
                .identity
                .chain
                .iter()
                .map(Certificate::pem)
                .collect(),
            issuer_key: reissue.unwrap_or_else(|| in_force.issuer_key()),
            hosts: Vec::from_iter(config.hosts()),
            lifetime_seconds: lifetime.as_secs(),
        };
        let signed = signed(keeper, &self.peers, wanted).await;
        keeper.state.lock().unrenewed = signed.as_ref().err().cloned();
        let Ok((signer, pem)) = signed else { return };
        let gains = |new: &Certificate| new.names.iter().any(|it| !own.names.contains(it));
        if !is_needed && !Certificate::all_in(pem.as_bytes()).is_ok_and(|new| gains(&new[0])) {
            self.denied_hosts = Some(own.clone());
            return;
        }
        let stored = store(
            keeper,
            Arc::clone(&in_force),
            format!("{why} by {signer}"),
            pem,
        )
        .await;
        let mut state = keeper.state.lock();
        state.renewals += u64::from(stored.is_ok());
        state.unwritten = stored.err().map(|error| format!("{error:#}"));
    }
}

/// The signer's name and the new certificate.
async fn signed(
    keeper: &Arc<Keeper>,
    peers: &[NodeId],
    wanted: Renewal,
) -> Result<(String, String), String> {
    let mut failure = "it reaches no node that has the authority's key".to_owned();
    for &node in [keeper.config.node_id()].iter().chain(peers) {
        let name = match node == keeper.config.node_id() {
            true => keeper.config.node.clone(),
            false => keeper.kvdb.catalog().node_name(node),
        };
        match signing::send(keeper, node, Call::Sign(wanted.clone())).await {
            Ok(pem) => return Ok((name, pem)),
            Err(why) if why == signing::NO_KEY => {}
            Err(why) => failure = format!("{name} does not sign: {why:.300}"),
        }
    }
    Err(failure)
}

async fn store(
    keeper: &Arc<Keeper>,
    old: Arc<InForce>,
    why: String,
    pem: String,
) -> anyhow::Result<()> {
    let work = move |keeper: &Keeper| {
        keeper.change(&why, |contents| {
            // What an operator has put there in the meantime stays.
            if contents.certificate == old.identity.contents.certificate {
                contents.certificate = pem.into();
            }
        })
    };
    keeper.on_disk(work).await
}
