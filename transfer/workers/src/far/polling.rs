//! One data node asks a peer for its state, commits what has changed, and begins the transfers that are due.

use super::client::PeerError;
use super::{hand_over, relay, turn};
use crate::commit::{CommitError, Patience};
use crate::node::Node;
use crate::seams::{Observer, ProposeError};
use futures_util::future::join_all;
use isthmus_advice::far::wire::{Manifest, PointRequest, StateReply, StateRequest};
use isthmus_advice::far::{plan, transfer};
use isthmus_api::endpoint::Endpoint;
use isthmus_api::endpoints;
use isthmus_catalog::{
    Catalog, Cause, Command, Contact, FarCommand, Level, Pairing, PeerCommand, PointId,
    ProtectionCommand,
};
use isthmus_mutation::Mutation;
use isthmus_runtime::{Instant, now_ms, sleep};
use std::sync::Arc;
use std::time::Duration;

/// Between two questions, so that a peer which answers at once can't flood kvdb; and between two looks for due transfers.
const PAUSE: Duration = Duration::from_millis(100);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Shorter outages, like a restart or a site failover, are not recorded.
const UNREACHABLE_AFTER_MS: u64 = 10_000;
/// How often this cluster's nodes are asked for their addresses.
const SURVEY_PERIOD: Duration = Duration::from_secs(30);

struct Poller {
    own: Arc<Node>,
    /// The peer's name.
    name: String,
}

/// Runs until it is dropped.
pub async fn run(own: Arc<Node>, cluster: Arc<dyn Observer>, name: String) {
    let poller = Poller { own, name };
    tokio::join!(poller.listen(cluster.as_ref()), poller.begin_transfers());
}

impl Poller {
    async fn listen(&self, cluster: &dyn Observer) {
        let (mut known, mut failing_since_ms, mut surveyed_at) = (None, None, None::<Instant>);
        let mut is_reported = false;
        loop {
            // A node that keeps restarting would take the turn back before anyone has recorded the outage.
            let is_timing_outage = failing_since_ms.is_some()
                && !is_reported
                && turn::data_nodes(&self.own).contains(&self.own.id);
            let Some((catalog, pairing)) = self
                .pairing()
                .filter(|_| is_timing_outage || turn::is_own(&self.own))
            else {
                failing_since_ms = None;
                sleep(RETRY_PAUSE).await;
                continue;
            };
            if surveyed_at.is_none_or(|it| it.elapsed() > SURVEY_PERIOD) {
                cluster.observe().await;
                surveyed_at = Some(Instant::now());
            }
            let (asked_ms, contact) = (now_ms(), self.own_contact(cluster, &catalog));
            let request = StateRequest {
                contact,
                known,
                takes_calls: !Mutation::NeedOwnRoute.is_on(),
            };
            match self.hear(&pairing, request).await {
                Ok(tag) => (known, failing_since_ms) = (Some(tag), None),
                Err(why) => {
                    let since_ms = *failing_since_ms.get_or_insert(asked_ms);
                    is_reported = now_ms().abs_diff(since_ms) >= UNREACHABLE_AFTER_MS;
                    if is_reported {
                        // It is refused only if the peer was removed.
                        let _ = self
                            .commit(FarCommand::Peer(
                                self.name.clone(),
                                PeerCommand::Unreachable(since_ms, why),
                            ))
                            .await;
                    }
                    known = None;
                    sleep(RETRY_PAUSE).await;
                }
            }
            sleep(PAUSE).await;
        }
    }

    async fn hear(&self, pairing: &Pairing, request: StateRequest) -> Result<u32, String> {
        let asked = relay::call(&self.own, pairing, endpoints::peering_state::PATH, &request);
        let StateReply {
            mut announcement,
            details,
            tag,
            ..
        } = asked.await.map_err(|it| it.to_string())?;
        let catalog = self.own.kvdb.catalog();
        hand_over::withhold_later_turns(&catalog, pairing.cluster_id, &mut announcement);
        for (name, why) in hand_over::postpone(&catalog, pairing.cluster_id, &mut announcement) {
            self.commit(FarCommand::Protection(
                name,
                ProtectionCommand::Problem(why),
            ))
            .await?;
        }
        let heard = match details.filter(|_| self.own.kvdb.catalog().level >= Level::FOURTH) {
            Some(details) => PeerCommand::HeardInDetail(pairing.cluster_id, announcement, details),
            None => PeerCommand::Heard(pairing.cluster_id, announcement),
        };
        self.commit(FarCommand::Peer(self.name.clone(), heard))
            .await?;
        Ok(tag)
    }

    async fn begin_transfers(&self) {
        loop {
            let mut pause = RETRY_PAUSE;
            if let Some((catalog, pairing)) = self.pairing().filter(|_| turn::is_own(&self.own)) {
                let shared = catalog.far.shared_with(pairing.cluster_id);
                let due = shared.filter_map(|(name, it)| {
                    Some((name, transfer::due_point(&catalog, it, now_ms())?))
                });
                let each = Vec::from_iter(
                    due.map(|(name, point)| self.begin_transfer(&catalog, &pairing, name, point)),
                );
                if join_all(each).await.iter().all(Option::is_some) {
                    pause = PAUSE;
                }
            }
            sleep(pause).await;
        }
    }

    async fn begin_transfer(
        &self,
        catalog: &Catalog,
        pairing: &Pairing,
        name: &str,
        point: PointId,
    ) -> Option<()> {
        let base = catalog
            .present_points(catalog.protection(name).ok()?)
            .next_back()
            .map(|it| it.id);
        let request = PointRequest {
            protection: name.to_owned(),
            point,
            base,
        };
        let (asked_ms, asked) = (
            now_ms(),
            relay::call(&self.own, pairing, endpoints::peering_point::PATH, &request),
        );
        let manifest: Manifest = match asked.await {
            Ok(manifest) => manifest,
            Err(PeerError::Refused(why)) => return self.note_problem(name, &why).await,
            // `listen` hears why: of a newer point, or that the peer can't be reached.
            Err(_) => return None,
        };
        let catalog = self.own.kvdb.catalog();
        let record = catalog.protection(name).ok()?;
        // A snapshot of the copies takes only a moment, and is no problem.
        if (record.members.keys()).any(|it| catalog.snapshots.cutting(*it).is_some()) {
            return None;
        }
        let command = transfer::plan(&catalog, (name, record), point, (&manifest, asked_ms));
        match self
            .commit(FarCommand::Protection(name.to_owned(), command))
            .await
        {
            Ok(()) => Some(()),
            Err(why) => self.note_problem(name, &why).await,
        }
    }

    /// Records why no transfer begins, and returns `None`.
    async fn note_problem(&self, name: &str, why: &str) -> Option<()> {
        let problem = ProtectionCommand::Problem(format!("no point can be received: {why}"));
        let _ = self
            .commit(FarCommand::Protection(name.to_owned(), problem))
            .await;
        None
    }

    fn pairing(&self) -> Option<(Arc<Catalog>, Pairing)> {
        let catalog = self.own.kvdb.catalog();
        let pairing = catalog.far.peers.get(&self.name)?.pairing.clone();
        Some((catalog, pairing))
    }

    /// Without addresses, the peer keeps those that it has.
    fn own_contact(&self, cluster: &dyn Observer, catalog: &Catalog) -> Contact {
        let authority = self.own.link.own_authority(catalog);
        let contact = plan::contact(catalog, &cluster.heard(), Vec::new(), authority.clone());
        contact.unwrap_or(Contact {
            authority,
            ..Contact::default()
        })
    }

    /// Proposes the command if it changes anything. Without a majority it is dropped, since the next round repeats it.
    async fn commit(&self, command: FarCommand) -> Result<(), String> {
        let command = Command::Far(Box::new(command));
        let cause = Cause {
            who: self.own.name.clone(),
            why: format!("peer {}", self.name),
            at_ms: now_ms(),
        };
        let changes = self
            .own
            .kvdb
            .catalog()
            .would_change(command.clone(), cause.clone());
        if !changes.map_err(|it| it.to_string())? {
            return Ok(());
        }
        match self.own.commit(cause, command, Patience::Brief).await {
            Ok(()) | Err(CommitError::Unanswered(ProposeError::Unavailable(_))) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }
}
