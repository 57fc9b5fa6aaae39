//! Stands in for the link: pairing, and announcements that arrive at once, late, repeatedly or never.

use super::operator::Trouble;
use super::{PEER, Pair};
use isthmus_catalog::{
    Command, Contact, FarCommand, Fingerprint, Pairing, PeerChange, PeerCommand, SealedSecret,
};

const DELAYED_MAX: usize = 4;

impl Pair {
    pub fn pair_up(&mut self, at: usize, retention_ms_min: Option<u64>) {
        let pairing = Pairing {
            cluster_id: self.clusters[1 - at].catalog.cluster_id,
            contact: Contact {
                addresses: vec!["https://other:1".to_owned()],
                is_chosen: false,
                authority: "authority".to_owned(),
            },
            token: SealedSecret::default(),
            admits: Fingerprint([0; 32]),
        };
        // They were asked for with the earlier credentials.
        self.clusters[at].delayed.clear();
        self.peer_command(
            at,
            PeerCommand::Pair(
                pairing,
                PeerChange {
                    retention_ms_min,
                    ..PeerChange::default()
                },
            ),
        );
    }

    pub fn peer_command(&mut self, at: usize, command: PeerCommand) {
        self.apply(
            at,
            Command::Far(Box::new(FarCommand::Peer(PEER.to_owned(), command))),
        );
    }

    pub fn is_connected(&self) -> bool {
        !self.is_cut_apart && self.clusters.iter().all(|it| it.catalog.peer(PEER).is_ok())
    }

    /// The end polls its peer.
    pub fn hear(&mut self, at: usize) {
        let peer_id = self.clusters[1 - at].catalog.cluster_id;
        if self.strikes(Trouble::LateAnnouncement)
            && let Some(late) = self.pick(self.clusters[at].delayed.clone())
        {
            return self.peer_command(at, PeerCommand::Heard(peer_id, late));
        }
        if !self.is_connected() {
            return self.peer_command(
                at,
                PeerCommand::Unreachable(self.now_ms, "no answer".to_owned()),
            );
        }
        let theirs = &self.clusters[1 - at].catalog;
        let announcement = theirs.announcement(theirs.peer(PEER).unwrap());
        if self.strikes(Trouble::LateAnnouncement) {
            let delayed = &mut self.clusters[at].delayed;
            delayed.insert(0, announcement);
            return delayed.truncate(DELAYED_MAX);
        }
        self.peer_command(at, PeerCommand::Heard(peer_id, announcement));
    }
}
