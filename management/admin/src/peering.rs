//! The seam between the handlers for far copies, and the node's keys, images and connections to peers. Errors are texts for people.

use futures_util::future::BoxFuture;
use isthmus_advice::far::wire::{ImageRequest, PairRequest};
use isthmus_api::PeerToken;
use isthmus_catalog::{ExportJob, Pairing, SealedSecret};
use isthmus_transfer::digests::Digests;

/// The result of one of its calls. The request's own time limit bounds it.
pub type Pending<'a, T> = BoxFuture<'a, Result<T, String>>;

/// What a data node does for these handlers.
pub trait Peering: Send + Sync {
    /// Encrypts the token for the peer with this cluster id, under a key that each active data site has.
    fn seal(&self, peer: u64, token: String) -> Pending<'_, SealedSecret>;

    /// Pairs with the cluster that has issued the token.
    fn pair(&self, token: PeerToken, request: PairRequest) -> Pending<'_, ()>;

    /// A page of the hashes of an image in this cluster.
    fn own_digests(&self, image: ExportJob, offset: u64) -> Pending<'_, Digests>;

    /// The same from a peer.
    fn peer_digests(&self, peer: Pairing, request: ImageRequest) -> Pending<'_, Digests>;
}
