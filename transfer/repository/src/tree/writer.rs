//! Writes trees into a pack in a scratch file. All calls block.

use crate::chunks::IdList;
use crate::error::Error;
use crate::id::{Hasher, Id};
use crate::index::Index;
use crate::pack::{self, Blob, COMPRESSION_LEVEL, Kind, Pack};
use crate::repository::Repository;
use crate::segments::{Chunks, EMPTY_SEGMENT};
use isthmus_repository_key::OVERHEAD_BYTES;
use isthmus_runtime::random;
use serde_json::json;
use std::collections::{BTreeMap, HashSet};
use std::fs::File;
use std::io::{self, BufWriter, Read, Seek, Write};

#[derive(Clone)]
pub(crate) enum Entry {
    File { bytes: u64, content: IdList },
    Volume { chunks: Chunks, is_compact: bool },
    Folder(Id),
}

pub(crate) struct TreePack {
    repository: Repository,
    file: File,
    hasher: Hasher,
    blobs: Vec<Blob>,
    ids: HashSet<Id>,
}

/// Hashes and counts what passes.
struct Tally<W> {
    inner: W,
    hasher: Hasher,
    bytes: u64,
}

impl TreePack {
    pub fn new(repository: Repository) -> Result<Self, Error> {
        let file = repository.cache.scratch()?;
        Ok(Self {
            repository,
            file,
            hasher: Hasher::new(),
            blobs: Vec::new(),
            ids: HashSet::new(),
        })
    }

    /// Adds a tree whose entries all have that time.
    pub fn add(&mut self, entries: &BTreeMap<String, Entry>, time: &str) -> Result<Id, Error> {
        let packed = zstd::Encoder::new(self.repository.cache.scratch()?, COMPRESSION_LEVEL)
            .map_err(Error::cache)?;
        let mut json = BufWriter::with_capacity(
            1 << 17,
            Tally {
                inner: packed,
                hasher: Hasher::new(),
                bytes: 0,
            },
        );
        write_json(&mut json, entries, time).map_err(Error::cache)?;
        let json = json
            .into_inner()
            .map_err(|it| Error::cache(it.into_error()))?;
        let packed_bytes = json
            .inner
            .finish()
            .and_then(|it| self.append_sealed(it))
            .map_err(Error::cache)?;
        let narrow = |bytes: u64| {
            u32::try_from(bytes)
                .map_err(|_| Error::Invalid("the volumes are too large for one backup".into()))
        };
        let blob = Blob {
            id: json.hasher.finish(),
            kind: Kind::Tree,
            offset: narrow(self.blobs.last().map_or(0, |it| it.range().end))?,
            length: narrow(packed_bytes + OVERHEAD_BYTES as u64)?,
            uncompressed_length: narrow(json.bytes)?,
        };
        self.blobs.push(blob);
        self.ids.insert(blob.id);
        Ok(blob.id)
    }

    /// The same, unless this pack or a sound one in the index has the tree.
    pub fn add_unless_stored(
        &mut self,
        entries: &BTreeMap<String, Entry>,
        time: &str,
        index: &Index,
    ) -> Result<Id, Error> {
        let mut json = Tally {
            inner: io::sink(),
            hasher: Hasher::new(),
            bytes: 0,
        };
        write_json(&mut json, entries, time).map_err(Error::cache)?;
        let id = json.hasher.finish();
        match self.ids.contains(&id) || index.can_reuse(id, Kind::Tree)? {
            true => Ok(id),
            false => self.add(entries, time),
        }
    }

    pub fn finish(mut self, tag: pack::Tag) -> Result<(Pack, File), Error> {
        self.append(&pack::trailer(&self.repository.key, tag, &self.blobs))
            .map_err(Error::cache)?;
        Ok((
            Pack {
                id: self.hasher.finish(),
                blobs: self.blobs,
            },
            self.file,
        ))
    }

    /// Returns the size of `plain`.
    fn append_sealed(&mut self, mut plain: File) -> io::Result<u64> {
        const PIECE_BYTES: u64 = 1 << 20;
        let (iv, bytes) = (random(), plain.stream_position()?);
        let mut cipher = self.repository.key.cipher(iv);
        self.append(&iv)?;
        plain.rewind()?;
        for offset in (0..bytes).step_by(PIECE_BYTES as usize) {
            let mut piece = vec![0; PIECE_BYTES.min(bytes - offset) as usize];
            plain.read_exact(&mut piece)?;
            cipher.encrypt(&mut piece);
            self.append(&piece)?;
        }
        self.append(&cipher.mac())?;
        Ok(bytes)
    }

    fn append(&mut self, data: &[u8]) -> io::Result<()> {
        self.hasher.update(data);
        self.file.write_all(data)
    }
}

fn write_json(
    out: &mut impl Write,
    entries: &BTreeMap<String, Entry>,
    time: &str,
) -> io::Result<()> {
    /// Go's `os.ModeDir`.
    const FOLDER_MODE: u32 = 1 << 31;
    out.write_all(br#"{"nodes":["#)?;
    for (number, (name, entry)) in entries.iter().enumerate() {
        let comma = if number == 0 { "" } else { "," };
        write!(
            out,
            r#"{comma}{{"name":{},"mtime":"{time}","atime":"{time}","ctime":"{time}","uid":0,"gid":0,"#,
            json!(name)
        )?;
        match entry {
            Entry::Folder(id) => write!(
                out,
                r#""type":"dir","mode":{},"content":null,"subtree":"{id}"}}"#,
                FOLDER_MODE | 0o700
            )?,
            Entry::File { bytes, content } => write_file(out, *bytes, content.iter_from(0))?,
            Entry::Volume { chunks, is_compact } => {
                let ids = chunks.grid.segments().flat_map(|it| {
                    match *is_compact && chunks.is_empty(it) {
                        false => chunks.segment(it),
                        true => Box::new(std::iter::once(Ok((0, EMPTY_SEGMENT)))),
                    }
                });
                write_file(out, chunks.grid.bytes, ids)?;
            }
        }
    }
    out.write_all(b"]}\n")
}

fn write_file(
    out: &mut impl Write,
    bytes: u64,
    ids: impl Iterator<Item = Result<(u64, Id), Error>>,
) -> io::Result<()> {
    write!(
        out,
        r#""type":"file","mode":{},"size":{bytes},"links":1,"content":["#,
        0o600
    )?;
    let (mut previous, mut text) = (None, [b'"'; 67]);
    text[0] = b',';
    for item in ids {
        let (_, id) = item.map_err(io::Error::other)?;
        if previous != Some(id) {
            text[2..66].copy_from_slice(&id.hex());
        }
        out.write_all(&text[usize::from(previous.replace(id).is_none())..])?;
    }
    out.write_all(b"]}")
}

impl<W: Write> Write for Tally<W> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.inner.write_all(data)?;
        self.hasher.update(data);
        self.bytes += data.len() as u64;
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}
