//! Reads trees from packs.

use super::parser::Tree;
use crate::error::Error;
use crate::id::Id;
use crate::index::{Index, Place};
use crate::meter::Meter;
use crate::pack::{Kind, decompressor};
use crate::repository::Repository;
use crate::task::blocking;
use isthmus_repository_key::{IV_BYTES, OVERHEAD_BYTES};
use std::collections::HashSet;
use std::io::{BufReader, Read, Seek, Write};

const PIECE_BYTES: u64 = 4 << 20;
/// Bounds the memory of a walk.
const TREES_MAX: usize = 1_500_000;

/// Tries each copy of the tree.
pub(crate) async fn read(
    repository: &Repository,
    index: &Index,
    id: Id,
    meter: &Meter,
) -> Result<Tree, Error> {
    let mut why = "no pack has it".to_owned();
    for place in index.places(id, Kind::Tree)? {
        let read = || read_copy(repository, index, place, meter);
        if place.exists()
            && let Some(tree) = index
                .reader
                .insist(place.pack.id, read, Option::is_some)
                .await?
        {
            return Ok(tree);
        }
        why = index.reader.describe(place.pack.id);
    }
    Err(Error::unreadable(format!("tree {id:.8}"), why))
}

/// The trees that are still to be read below some roots. Each comes once.
#[derive(Default)]
pub(crate) struct Walk {
    seen: HashSet<Id>,
    waiting: Vec<Id>,
}

impl Walk {
    pub fn add(&mut self, trees: &[Id]) -> Result<(), Error> {
        for id in trees {
            if self.seen.len() >= TREES_MAX {
                return Err(Error::Unsupported(format!(
                    "the repository has more than {TREES_MAX} folders. Check and prune it with restic"
                )));
            }
            if self.seen.insert(*id) {
                self.waiting.push(*id);
            }
        }
        Ok(())
    }

    pub fn pop(&mut self) -> Option<Id> {
        self.waiting.pop()
    }
}

async fn read_copy(
    repository: &Repository,
    index: &Index,
    place: Place,
    meter: &Meter,
) -> Result<Option<Tree>, Error> {
    let blob = place.blob;
    if (blob.length as usize) < OVERHEAD_BYTES {
        return Ok(None);
    }
    let mut plain = repository.cache.scratch()?;
    let (mut cipher, mut mac, range) = (None, [0; 16], blob.range());
    let mut offset = range.start;
    while offset < range.end {
        // The last piece is long enough to hold the whole MAC.
        let is_last = range.end - offset < 2 * PIECE_BYTES;
        let end = if is_last {
            range.end
        } else {
            offset + PIECE_BYTES
        };
        let piece = index.reader.read(place.pack.id, offset..end).await?;
        if piece.len() as u64 != end - offset {
            return Ok(None);
        }
        let (key, mut piece) = (repository.key.clone(), Vec::from(piece));
        let decrypted = blocking(move || {
            let start = if cipher.is_none() { IV_BYTES } else { 0 };
            let mut cipher =
                cipher.unwrap_or_else(|| key.cipher(std::array::from_fn(|at| piece[at])));
            if is_last {
                mac.copy_from_slice(&piece.split_off(piece.len() - 16));
            }
            cipher.decrypt(&mut piece[start..]);
            plain.write_all(&piece[start..]).map_err(Error::cache)?;
            Ok((Some(cipher), mac, plain))
        });
        (cipher, mac, plain) = decrypted.await?;
        offset = end;
        meter.tick();
    }
    if !cipher.is_some_and(|it| it.verify(&mac)) {
        return Ok(None);
    }
    let scratch = repository.cache.scratch()?;
    blocking(move || {
        plain.rewind().map_err(Error::cache)?;
        if blob.uncompressed_length == 0 {
            return Tree::parse(plain, blob.id, scratch);
        }
        let json = decompressor(BufReader::new(plain)).map_err(Error::cache)?;
        Tree::parse(json.take(blob.uncompressed_length.into()), blob.id, scratch)
    })
    .await
}
