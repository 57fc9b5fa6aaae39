//! Fetches verified data blobs, with few requests.

use crate::error::Error;
use crate::id::Id;
use crate::index::{Index, Place};
use crate::pack::Kind;
use crate::repository::Repository;
use crate::task::blocking;
use bytes::Bytes;
use futures_util::future::try_join_all;
use std::collections::HashMap;

/// Reading this much in vain is cheaper than another request.
const GAP_BYTES_MAX: u64 = 128 << 10;
const REQUEST_BYTES_MAX: u64 = 8 << 20;
const REQUESTS_MAX: usize = 4;

#[derive(Default)]
pub(crate) struct Fetched {
    /// Lacks the blobs that have no good copy.
    pub blobs: HashMap<Id, Bytes>,
    /// The packs in which a copy was bad or missing.
    pub bad_packs: Vec<Id>,
}

/// Fetches blobs of at most `bytes_max` each.
pub(crate) async fn fetch(
    repository: &Repository,
    index: &Index,
    mut ids: Vec<Id>,
    bytes_max: u64,
) -> Result<Fetched, Error> {
    ids.sort_unstable();
    ids.dedup();
    let (mut fetched, mut untried) = (Fetched::default(), Vec::new());
    for id in ids {
        untried.push(index.places(id, Kind::Data)?.into_iter());
    }
    loop {
        let mut places = Vec::new();
        for place in untried.iter_mut().filter_map(Iterator::next) {
            if !fetched.blobs.contains_key(&place.blob.id) {
                places.push(place);
            }
        }
        if places.is_empty() {
            return Ok(fetched);
        }
        places.sort_unstable_by_key(|it| (it.pack_number, it.blob.offset));
        for requests in requests(places).chunks(REQUESTS_MAX) {
            let reads = Vec::from_iter(
                requests
                    .iter()
                    .map(|it| insist(repository, index, it, bytes_max)),
            );
            for (place, data) in try_join_all(reads).await?.into_iter().flatten() {
                match data {
                    Some(data) => _ = fetched.blobs.insert(place.blob.id, data),
                    None if fetched.bad_packs.contains(&place.pack.id) => {}
                    None => fetched.bad_packs.push(place.pack.id),
                }
            }
        }
    }
}

/// Groups sorted places that lie close together.
fn requests(places: Vec<Place>) -> Vec<Vec<Place>> {
    let mut requests: Vec<Vec<Place>> = Vec::new();
    for place in places {
        let joins = |request: &[Place]| {
            let (first, last) = (request[0], request[request.len() - 1]);
            first.pack_number == place.pack_number
                && place.blob.range().start <= last.blob.range().end + GAP_BYTES_MAX
                && place.blob.range().end <= first.blob.range().start + REQUEST_BYTES_MAX
        };
        match requests.last_mut() {
            Some(request) if joins(request) => request.push(place),
            _ => requests.push(vec![place]),
        }
    }
    requests
}

async fn insist(
    repository: &Repository,
    index: &Index,
    places: &[Place],
    bytes_max: u64,
) -> Result<Vec<(Place, Option<Bytes>)>, Error> {
    let attempt = || read(repository, index, places.to_vec(), bytes_max);
    index
        .reader
        .insist(places[0].pack.id, attempt, |blobs| {
            blobs
                .iter()
                .all(|(place, data)| data.is_some() || !place.exists())
        })
        .await
}

async fn read(
    repository: &Repository,
    index: &Index,
    places: Vec<Place>,
    bytes_max: u64,
) -> Result<Vec<(Place, Option<Bytes>)>, Error> {
    let is_plausible = move |it: &Place| {
        it.exists()
            && u64::from(it.blob.length) <= 2 * bytes_max
            && u64::from(it.blob.uncompressed_length) <= bytes_max
    };
    let start = places[0].blob.range().start;
    let end = places
        .iter()
        .filter(|it| is_plausible(it))
        .map(|it| it.blob.range().end)
        .max();
    let data = index
        .reader
        .read(places[0].pack.id, start..end.unwrap_or(start))
        .await?;
    let key = repository.key.clone();
    blocking(move || {
        let open = |place: &Place| {
            let range = place.blob.range();
            let sealed = data.get((range.start - start) as usize..(range.end - start) as usize);
            place
                .blob
                .open(&key, sealed.filter(|_| is_plausible(place))?)
                .map(Bytes::from)
        };
        Ok(places.iter().map(|place| (*place, open(place))).collect())
    })
    .await
}
