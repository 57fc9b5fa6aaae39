//! All blobs of a repository, sorted by id in a scratch file. A lookup is one read.

use crate::cache::Cache;
use crate::error::Error;
use crate::id::Id;
use crate::pack::{Blob, Kind};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};
use std::os::unix::fs::FileExt;

/// A blob, and the number of its pack.
type Record = [u8; RECORD_BYTES];
const RECORD_BYTES: usize = Blob::BYTES + 4;
const PAGE_RECORDS: usize = 32;
/// Sorting that many takes 14 MiB.
const RUN_RECORDS: usize = if cfg!(test) { 100 } else { 1 << 18 };
/// Bounds the work for a blob that is listed absurdly often.
const PAGES_MAX: usize = 64;

pub(super) struct Table {
    file: File,
    pub records: usize,
    /// The start of each page's first id.
    fences: Vec<u64>,
}

/// An external merge sort.
#[derive(Default)]
pub(super) struct TableBuilder {
    unsorted: Vec<(u64, Record)>,
    runs: Vec<File>,
}

impl TableBuilder {
    pub fn add(&mut self, cache: &Cache, blob: Blob, pack: u32) -> Result<(), Error> {
        let mut record = [0; RECORD_BYTES];
        record[..Blob::BYTES].copy_from_slice(&blob.to_bytes());
        record[Blob::BYTES..].copy_from_slice(&pack.to_le_bytes());
        self.unsorted.push((prefix(&record), record));
        match self.unsorted.len() < RUN_RECORDS {
            true => Ok(()),
            false => self.spill(cache.scratch()?).map_err(Error::cache),
        }
    }

    pub fn finish(mut self, cache: &Cache) -> Result<Table, Error> {
        self.spill(cache.scratch()?).map_err(Error::cache)?;
        merge(self.runs, cache.scratch()?).map_err(Error::cache)
    }

    fn spill(&mut self, file: File) -> io::Result<()> {
        self.unsorted.sort_unstable_by_key(|(prefix, _)| *prefix);
        let mut run = BufWriter::with_capacity(1 << 16, file);
        for (_, record) in self.unsorted.drain(..) {
            run.write_all(&record)?;
        }
        run.rewind()?;
        self.runs.push(run.into_inner()?);
        Ok(())
    }
}

fn merge(runs: Vec<File>, file: File) -> io::Result<Table> {
    let mut runs: Vec<_> = runs
        .into_iter()
        .map(|it| (BufReader::with_capacity(1 << 16, it), [0; RECORD_BYTES]))
        .collect();
    let advance = |(run, record): &mut (BufReader<File>, Record), number: usize| match run
        .read_exact(record)
    {
        Ok(()) => Ok(Some(Reverse((prefix(record), number)))),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        Err(error) => Err(error),
    };
    let mut heads = BinaryHeap::new();
    for (number, run) in runs.iter_mut().enumerate() {
        heads.extend(advance(run, number)?);
    }
    let (mut sorted, mut records, mut fences) =
        (BufWriter::with_capacity(1 << 16, file), 0, Vec::new());
    while let Some(Reverse((prefix, number))) = heads.pop() {
        if records % PAGE_RECORDS == 0 {
            fences.push(prefix);
        }
        sorted.write_all(&runs[number].1)?;
        records += 1;
        heads.extend(advance(&mut runs[number], number)?);
    }
    Ok(Table {
        file: sorted.into_inner()?,
        records,
        fences,
    })
}

impl Table {
    pub fn for_each(&self, mut visit: impl FnMut(Blob) -> Result<(), Error>) -> Result<(), Error> {
        let mut buffer = vec![[0; RECORD_BYTES]; PAGES_MAX * PAGE_RECORDS];
        for first in (0..self.records).step_by(buffer.len()) {
            buffer.truncate(self.records - first);
            let offset = (first * RECORD_BYTES) as u64;
            self.file
                .read_exact_at(buffer.as_flattened_mut(), offset)
                .map_err(Error::cache)?;
            buffer
                .iter()
                .try_for_each(|it| visit(Blob::from_bytes(it)))?;
        }
        Ok(())
    }

    /// Each copy of a blob, with the numbers of its pack and its record.
    pub fn find(&self, id: Id, kind: Kind) -> Result<Vec<(Blob, u32, usize)>, Error> {
        let wanted = prefix(&id.0);
        let first = self
            .fences
            .partition_point(|fence| *fence < wanted)
            .saturating_sub(1);
        let pages = self.fences[first..]
            .iter()
            .take(PAGES_MAX)
            .take_while(|fence| **fence <= wanted);
        let end = self.records.min((first + pages.count()) * PAGE_RECORDS);
        let mut bytes = vec![0; (end - first * PAGE_RECORDS) * RECORD_BYTES];
        let offset = first * PAGE_RECORDS * RECORD_BYTES;
        self.file
            .read_exact_at(&mut bytes, offset as u64)
            .map_err(Error::cache)?;
        let (records, _) = bytes.as_chunks::<RECORD_BYTES>();
        let copies = records
            .iter()
            .zip(first * PAGE_RECORDS..)
            .filter(|(it, _)| it[..32] == id.0 && it[32] == kind as u8);
        Ok(copies
            .map(|(it @ [.., a, b, c, d], record)| {
                (
                    Blob::from_bytes(it),
                    u32::from_le_bytes([*a, *b, *c, *d]),
                    record,
                )
            })
            .collect())
    }
}

fn prefix(bytes: &[u8]) -> u64 {
    bytes.first_chunk().map_or(0, |it| u64::from_be_bytes(*it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_copy_is_found_across_runs_and_pages() {
        let folder = tempfile::tempdir().unwrap();
        let cache = Cache(folder.path().into());
        let id = |number: u32| Id::of(&number.to_le_bytes());
        let mut builder = TableBuilder::default();
        for pack in 0..70 {
            for number in pack..70 {
                let blob = Blob {
                    id: id(number),
                    kind: Kind::Data,
                    offset: number,
                    length: 1,
                    uncompressed_length: 0,
                };
                builder.add(&cache, blob, pack).unwrap();
            }
        }
        let table = builder.finish(&cache).unwrap();
        for number in 0..70 {
            let copies = table.find(id(number), Kind::Data).unwrap();
            let mut packs: Vec<u32> = copies.iter().map(|it| it.1).collect();
            packs.sort_unstable();
            assert_eq!(packs, Vec::from_iter(0..=number));
            assert!(table.find(id(number), Kind::Tree).unwrap().is_empty());
            assert!(table.find(id(number + 70), Kind::Data).unwrap().is_empty());
        }
    }
}
