//! The pages of a volume's folder as bytes: superblock, extent header, map page, log page, piece page, root. See `docs/decisions/0003-extents-format.md`.
//!
//! Each page begins alike: `magic u32 · version u16 · 0 u16 · volume u64 · generation u64 · two u32 of its own · …`, with the
//! page's CRC-32 (over the page with this field zero) at byte 60. All integers little-endian. Every decoder is total.

use super::block_set::BlockSet;
use super::error::StoreError;
use super::holes::Holes;
use super::layers::Cover;
use bytes::Bytes;
use isthmus_engine::VolumeId;
use isthmus_journal::bit_flip;
use std::borrow::Cow;

/// Blocks in an extent, and in a slot.
pub(super) const EXTENT_BLOCKS: u64 = 256;
/// Bytes of data in a slot.
pub(super) const SLOT_BYTES: u64 = EXTENT_BLOCKS * isthmus_engine::BLOCK_BYTES;
/// Bytes of a metadata page.
pub(super) const PAGE_BYTES: usize = 4096;
/// Entries in a map page.
pub(super) const PAGE_ENTRIES: u32 = 504;
/// Pieces in a slot, and blocks in a piece.
pub(super) const PIECES: usize = 8;
pub(super) const PIECE_BLOCKS: u64 = 32;
/// Slots in a page of the piece table.
pub(super) const PAGE_SLOTS: u32 = ((PAGE_BYTES - HEAD_BYTES) / (4 * PIECES)) as u32;
/// Bytes that a disk writes whole or not at all.
const SECTOR_BYTES: usize = 512;

const VERSION: u16 = 1;
/// Added to [`VERSION`] in the root of a store with layers, with a header log, and with a piece table. Other pages keep [`VERSION`].
const WITH_LAYERS: u16 = 1;
const WITH_LOG: u16 = 2;
const WITH_PIECES: u16 = 4;
/// Bytes of a [`Record`], and how many a page of the log has room for.
const RECORD_BYTES: usize = 17;
pub(super) const LOG_RECORDS: usize = (PAGE_BYTES - HEAD_BYTES) / RECORD_BYTES;
/// Where a header has its cleared blocks: behind the checksums.
const CLEARED_AT: usize = 128 + 4 * EXTENT_BLOCKS as usize;
const MAGIC_SUPERBLOCK: u32 = u32::from_le_bytes(*b"IsSB");
const MAGIC_HEADER: u32 = u32::from_le_bytes(*b"IsEH");
const MAGIC_MAP: u32 = u32::from_le_bytes(*b"IsMP");
const MAGIC_LOG: u32 = u32::from_le_bytes(*b"IsHL");
const MAGIC_PIECES: u32 = u32::from_le_bytes(*b"IsPT");
const MAGIC_ROOT: u32 = u32::from_le_bytes(*b"IsRT");
const HEAD_BYTES: usize = 64;
const CRC_AT: usize = 60;

const _: () = assert!(
    HEAD_BYTES + PAGE_ENTRIES as usize * 8 == PAGE_BYTES,
    "a map page is full"
);

/// Where a block of a slot is in the data file, unless the piece table says otherwise.
pub(super) fn data_offset(slot: u32, block: u64) -> u64 {
    u64::from(slot) * SLOT_BYTES + block * isthmus_engine::BLOCK_BYTES
}

/// Why bytes are not the page that was expected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PageFault {
    /// Damaged, or not such a page at all.
    Damaged,
    /// Sound, but of another place, volume or time: a write was lost or went astray.
    Foreign,
    /// Sound, but of a format that this version doesn't know.
    Version(u16),
}

fn put<const N: usize>(page: &mut [u8], at: usize, value: [u8; N]) {
    page[at..at + N].copy_from_slice(&value);
}

fn get<const N: usize>(page: &[u8], at: usize) -> [u8; N] {
    *page[at..]
        .first_chunk()
        .expect("pages have their full length")
}

fn crc(page: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&page[..CRC_AT]);
    hasher.update(&[0; 4]);
    hasher.update(&page[CRC_AT + 4..]);
    hasher.finalize()
}

/// The page, with its flipped bit corrected if it has exactly one (decision 60).
fn corrected(page: &[u8]) -> Cow<'_, [u8]> {
    let syndrome = u32::from_le_bytes(get(page, CRC_AT)) ^ crc(page);
    let mut page = Cow::Borrowed(page);
    if syndrome.is_power_of_two() {
        let crc = crc(&page);
        put(page.to_mut(), CRC_AT, crc.to_le_bytes());
    } else if syndrome != 0 && page.len() <= bit_flip::CORRECTED_BYTES_MAX {
        bit_flip::correct(page.to_mut(), syndrome);
    }
    page
}

/// What each page begins with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Head {
    magic: u32,
    volume: VolumeId,
    generation: u64,
    own: [u32; 2],
}

impl Head {
    /// Writes the head and the page's checksum; the rest of the page is in place.
    fn seal(self, page: &mut [u8]) {
        self.seal_as(VERSION, page);
    }

    fn seal_as(self, version: u16, page: &mut [u8]) {
        put(page, 0, self.magic.to_le_bytes());
        put(page, 4, version.to_le_bytes());
        put(page, 8, self.volume.0.to_le_bytes());
        put(page, 16, self.generation.to_le_bytes());
        put(page, 24, self.own[0].to_le_bytes());
        put(page, 28, self.own[1].to_le_bytes());
        let crc = crc(page);
        put(page, CRC_AT, crc.to_le_bytes());
    }

    /// The head of a page that is undamaged and has this magic.
    fn check(page: &[u8], magic: u32) -> Result<Head, PageFault> {
        let found = u32::from_le_bytes(get(page, 0));
        if found != magic || u32::from_le_bytes(get(page, CRC_AT)) != crc(page) {
            return Err(PageFault::Damaged);
        }
        let version = u16::from_le_bytes(get(page, 4));
        let added = if magic == MAGIC_ROOT {
            WITH_LAYERS + WITH_LOG + WITH_PIECES
        } else {
            0
        };
        if !(VERSION..=VERSION + added).contains(&version) {
            return Err(PageFault::Version(version));
        }
        Ok(Head {
            magic,
            volume: VolumeId(u64::from_le_bytes(get(page, 8))),
            generation: u64::from_le_bytes(get(page, 16)),
            own: [
                u32::from_le_bytes(get(page, 24)),
                u32::from_le_bytes(get(page, 28)),
            ],
        })
    }
}

/// Which of a page's two copies a checkpoint made current, and which checkpoint it was (31 bits of it, enough to
/// tell a lost write).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp(u32);

impl Stamp {
    /// Of a page that no checkpoint has written yet.
    pub(super) const NEVER: Stamp = Stamp(1);

    pub(super) fn new(copy: u32, generation: u64) -> Stamp {
        assert!(copy < 2, "copy {copy}");
        Stamp((generation % 0x7fff_ffff + 1) as u32 * 2 + copy)
    }

    pub(super) fn copy(self) -> u32 {
        self.0 & 1
    }

    /// The stamp of the other copy, written by checkpoint `generation`.
    pub(super) fn next(self, generation: u64) -> Stamp {
        Stamp::new(1 - self.copy(), generation)
    }
}

/// Where a mapped extent's blocks are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// The slot.
    pub(super) slot: u32,
    /// The current copy of the slot's header.
    pub(super) stamp: Stamp,
}

impl Entry {
    /// As in a map page; 0 is "no slot".
    pub(super) fn pack(entry: Option<Entry>) -> u64 {
        entry.map_or(0, |entry| {
            (u64::from(entry.slot) + 1) | u64::from(entry.stamp.0) << 32
        })
    }

    pub(super) fn unpack(packed: u64) -> Option<Entry> {
        let slot = (packed as u32).checked_sub(1)?;
        Some(Entry {
            slot,
            stamp: Stamp((packed >> 32) as u32),
        })
    }
}

/// The entries of a map page, packed.
pub(super) type Entries = [u64; PAGE_ENTRIES as usize];

/// What an extent's header page says of its blocks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// Blocks that were written.
    pub(super) present: BlockSet,
    /// Blocks whose content was lost to a disk error: neither present nor zero.
    pub(super) lost: BlockSet,
    /// Blocks that were cleared, and hide what lower layers have. The three sets share no block.
    pub(super) cleared: BlockSet,
    /// Checksums of the present blocks.
    pub(super) checksums: [u32; EXTENT_BLOCKS as usize],
}

impl Header {
    pub(super) fn empty() -> Header {
        Header {
            present: BlockSet::EMPTY,
            lost: BlockSet::EMPTY,
            cleared: BlockSet::EMPTY,
            checksums: [0; EXTENT_BLOCKS as usize],
        }
    }

    /// What stands in for a header that is damaged: nothing is known of any block.
    pub(super) fn all_lost() -> Header {
        Header {
            lost: BlockSet::ALL,
            ..Header::empty()
        }
    }

    /// Whether it says nothing of any block.
    pub(super) fn is_empty(&self) -> bool {
        self.cover().all().is_empty()
    }

    pub(super) fn cover(&self) -> Cover {
        Cover {
            data: self.present.or(self.lost),
            cleared: self.cleared,
        }
    }

    /// It says nothing of these blocks any more.
    pub(super) fn forget(&mut self, blocks: BlockSet) {
        self.present = self.present.without(blocks);
        self.lost = self.lost.without(blocks);
        self.cleared = self.cleared.without(blocks);
    }

    /// Blocks from position `first` on were written, and have these checksums.
    pub(super) fn set_written(&mut self, first: u64, checksums: &[u32]) {
        let blocks = BlockSet::range(first, checksums.len() as u64);
        self.forget(blocks);
        self.present = self.present.or(blocks);
        self.checksums[first as usize..][..checksums.len()].copy_from_slice(checksums);
    }

    /// What the two say together.
    pub(super) fn over(upper: &Header, lower: &Header) -> Header {
        let mut both = lower.clone();
        both.forget(upper.cover().all());
        both.present = both.present.or(upper.present);
        both.lost = both.lost.or(upper.lost);
        both.cleared = both.cleared.or(upper.cleared);
        for at in upper.present.positions() {
            both.checksums[at as usize] = upper.checksums[at as usize];
        }
        both
    }

    pub(super) fn encode(
        &self,
        volume: VolumeId,
        extent: u32,
        slot: u32,
        generation: u64,
    ) -> Bytes {
        let mut page = vec![0; PAGE_BYTES];
        put(&mut page, 64, self.present.to_bytes());
        put(&mut page, 96, self.lost.to_bytes());
        put(&mut page, CLEARED_AT, self.cleared.to_bytes());
        for (to, checksum) in page[128..]
            .as_chunks_mut::<4>()
            .0
            .iter_mut()
            .zip(self.checksums)
        {
            *to = checksum.to_le_bytes();
        }
        Head {
            magic: MAGIC_HEADER,
            volume,
            generation,
            own: [extent, slot],
        }
        .seal(&mut page);
        Bytes::from(page)
    }

    /// The extent and the generation that a sound header page of this slot names.
    pub(super) fn identify(page: &[u8], volume: VolumeId, slot: u32) -> Option<(u32, u64)> {
        let head = Head::check(page, MAGIC_HEADER).ok()?;
        (head.volume == volume && head.own[1] == slot).then_some((head.own[0], head.generation))
    }

    pub(super) fn decode(
        page: &[u8],
        volume: VolumeId,
        extent: u32,
        entry: Entry,
    ) -> Result<Header, PageFault> {
        if page.len() != PAGE_BYTES {
            return Err(PageFault::Damaged);
        }
        let page = &*corrected(page);
        let head = Head::check(page, MAGIC_HEADER)?;
        let stamp = Stamp::new(entry.stamp.copy(), head.generation);
        if head.volume != volume || head.own != [extent, entry.slot] || stamp != entry.stamp {
            return Err(PageFault::Foreign);
        }
        let (checksums, _) = page[128..].as_chunks::<4>();
        Ok(Header {
            present: BlockSet::from_bytes(&get(page, 64)),
            lost: BlockSet::from_bytes(&get(page, 96)),
            cleared: BlockSet::from_bytes(&get(page, CLEARED_AT)),
            checksums: std::array::from_fn(|index| u32::from_le_bytes(checksums[index])),
        })
    }
}

/// Whose map page it is: the volume, the layer, and the page's index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MapPageName {
    pub(super) volume: VolumeId,
    pub(super) layer: u32,
    pub(super) index: u32,
}

pub(super) fn encode_map_page(name: MapPageName, generation: u64, entries: &Entries) -> Bytes {
    let mut page = vec![0; PAGE_BYTES];
    for (to, entry) in page[HEAD_BYTES..]
        .as_chunks_mut::<8>()
        .0
        .iter_mut()
        .zip(entries)
    {
        *to = entry.to_le_bytes();
    }
    Head {
        magic: MAGIC_MAP,
        volume: name.volume,
        generation,
        own: [name.index, name.layer],
    }
    .seal(&mut page);
    Bytes::from(page)
}

pub(super) fn decode_map_page(
    page: &[u8],
    name: MapPageName,
    generation: u64,
) -> Result<Entries, PageFault> {
    if page.len() != PAGE_BYTES {
        return Err(PageFault::Damaged);
    }
    let page = &*corrected(page);
    let head = Head::check(page, MAGIC_MAP)?;
    if head
        != (Head {
            magic: MAGIC_MAP,
            volume: name.volume,
            generation,
            own: [name.index, name.layer],
        })
    {
        return Err(PageFault::Foreign);
    }
    Ok(unchecked_entries(page))
}

/// The entries of a map page that may be damaged.
pub(super) fn unchecked_entries(page: &[u8]) -> Entries {
    let (entries, _) = page[HEAD_BYTES..].as_chunks::<8>();
    std::array::from_fn(|index| u64::from_le_bytes(entries[index]))
}

/// Whether two pages carry the same checksum.
pub(super) fn have_same_checksum(one: &[u8], other: &[u8]) -> bool {
    get::<4>(one, CRC_AT) == get::<4>(other, CRC_AT)
}

/// A block was written after the header that `entry` names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) extent: u32,
    pub(super) entry: Entry,
    /// Its position in the extent.
    pub(super) block: u8,
    pub(super) checksum: u32,
}

/// A page of the log of header changes. It never changes, and both pages of its pair in the map file are copies of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LogPage {
    pub(super) location: u32,
    /// The checkpoint that wrote it.
    pub(super) generation: u64,
}

impl LogPage {
    fn head(self, volume: VolumeId, records: u32) -> Head {
        Head {
            magic: MAGIC_LOG,
            volume,
            generation: self.generation,
            own: [self.location, records],
        }
    }

    pub(super) fn encode(self, volume: VolumeId, records: &[Record]) -> Bytes {
        assert!(records.len() <= LOG_RECORDS, "{} records", records.len());
        let mut page = vec![0; PAGE_BYTES];
        for (to, record) in page[HEAD_BYTES..]
            .chunks_exact_mut(RECORD_BYTES)
            .zip(records)
        {
            put(to, 0, record.extent.to_le_bytes());
            put(to, 4, Entry::pack(Some(record.entry)).to_le_bytes());
            put(to, 12, record.checksum.to_le_bytes());
            to[16] = record.block;
        }
        self.head(volume, records.len() as u32).seal(&mut page);
        Bytes::from(page)
    }

    /// The records in one copy.
    pub(super) fn decode(self, page: &[u8], volume: VolumeId) -> Result<Vec<Record>, PageFault> {
        let page = &*corrected(page);
        let head = Head::check(page, MAGIC_LOG)?;
        if head != self.head(volume, head.own[1]) {
            return Err(PageFault::Foreign);
        }
        let records = page[HEAD_BYTES..].chunks_exact(RECORD_BYTES);
        let records = records.take(head.own[1] as usize).map(|bytes| {
            Ok(Record {
                extent: u32::from_le_bytes(get(bytes, 0)),
                entry: Entry::unpack(u64::from_le_bytes(get(bytes, 4)))
                    .ok_or(PageFault::Damaged)?,
                checksum: u32::from_le_bytes(get(bytes, 12)),
                block: bytes[16],
            })
        });
        records.collect()
    }
}

/// Where the two pages of a location are in the map file.
pub(super) fn pair_offsets(location: u32) -> [u64; 2] {
    [0, 1].map(|copy| (u64::from(location) * 2 + copy) * PAGE_BYTES as u64)
}

/// For each slot of a page of the piece table, and each of its pieces: the slot in whose part of the data file the piece lies.
pub(super) type Places = [[u32; PIECES]; PAGE_SLOTS as usize];

/// A page of the piece table. Like a page of the log, it never changes and has two copies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PiecePage {
    pub(super) index: u32,
    pub(super) location: u32,
    /// The checkpoint that wrote it.
    pub(super) generation: u64,
}

impl PiecePage {
    fn head(self, volume: VolumeId) -> Head {
        Head {
            magic: MAGIC_PIECES,
            volume,
            generation: self.generation,
            own: [self.index, self.location],
        }
    }

    pub(super) fn encode(self, volume: VolumeId, places: &Places) -> Bytes {
        let mut page = vec![0; PAGE_BYTES];
        for (at, place) in places.as_flattened().iter().enumerate() {
            put(&mut page, HEAD_BYTES + 4 * at, place.to_le_bytes());
        }
        self.head(volume).seal(&mut page);
        Bytes::from(page)
    }

    /// The places in one copy.
    pub(super) fn decode(self, page: &[u8], volume: VolumeId) -> Result<Box<Places>, PageFault> {
        let page = &*corrected(page);
        if Head::check(page, MAGIC_PIECES)? != self.head(volume) {
            return Err(PageFault::Foreign);
        }
        let place = |at: usize| u32::from_le_bytes(get(page, HEAD_BYTES + 4 * at));
        Ok(Box::new(std::array::from_fn(|slot| {
            std::array::from_fn(|piece| place(slot * PIECES + piece))
        })))
    }
}

/// What makes a checkpoint current.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Superblock {
    pub(super) volume: VolumeId,
    pub(super) generation: u64,
    /// Blocks of the volume.
    pub(super) blocks: u64,
    /// Always 0.
    pub(super) live_map: u32,
    /// Length of the root in its file (`root.0` or `root.1`, by the generation's lowest bit).
    pub(super) root_bytes: u64,
    /// CRC-32 of the root.
    pub(super) root_crc: u32,
}

impl Superblock {
    /// A page of eight equal sectors: any of them that survives says all, since it is written last.
    pub(super) fn encode(&self) -> Bytes {
        let mut sector = [0; SECTOR_BYTES];
        put(&mut sector, 32, self.blocks.to_le_bytes());
        put(&mut sector, 40, self.root_bytes.to_le_bytes());
        put(&mut sector, 48, self.root_crc.to_le_bytes());
        let own = [EXTENT_BLOCKS as u32, self.live_map];
        Head {
            magic: MAGIC_SUPERBLOCK,
            volume: self.volume,
            generation: self.generation,
            own,
        }
        .seal(&mut sector);
        Bytes::from(sector.repeat(PAGE_BYTES / SECTOR_BYTES))
    }

    /// The newest of the page's sound sectors.
    pub(super) fn decode(page: &[u8]) -> Result<Superblock, PageFault> {
        let mut best: Result<Superblock, PageFault> = Err(PageFault::Damaged);
        for sector in page.as_chunks::<SECTOR_BYTES>().0 {
            match (Superblock::decode_sector(sector), &best) {
                (Ok(found), Ok(known)) if found.generation <= known.generation => {}
                (Ok(found), _) => best = Ok(found),
                // A newer version's sector rules out every older one: it must not be overlooked.
                (Err(fault @ PageFault::Version(_)), _) => return Err(fault),
                (Err(_), _) => {}
            }
        }
        best
    }

    /// The superblock of the next checkpoint, if `file` begins with that checkpoint's complete root.
    pub(super) fn next_from_root(&self, file: &[u8]) -> Option<Superblock> {
        let root_bytes = Root::stated_bytes(file)?;
        let root = file.get(..usize::try_from(root_bytes).ok()?)?;
        let head = Head::check(root, MAGIC_ROOT).ok()?;
        let is_next = head.generation.checked_sub(1) == Some(self.generation);
        (is_next && head.volume == self.volume).then(|| Superblock {
            generation: head.generation,
            root_bytes,
            root_crc: crc32fast::hash(root),
            ..*self
        })
    }

    fn decode_sector(sector: &[u8; SECTOR_BYTES]) -> Result<Superblock, PageFault> {
        let head = Head::check(sector, MAGIC_SUPERBLOCK)?;
        if head.own[0] != EXTENT_BLOCKS as u32 {
            return Err(PageFault::Foreign);
        }
        Ok(Superblock {
            volume: head.volume,
            generation: head.generation,
            blocks: u64::from_le_bytes(get(sector, 32)),
            live_map: head.own[1],
            root_bytes: u64::from_le_bytes(get(sector, 40)),
            root_crc: u32::from_le_bytes(get(sector, 48)),
        })
    }
}

/// A map page that has been written: where, which copy, and by which checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StoredPage {
    /// The page's index in the map.
    pub(super) index: u32,
    pub(super) layer: u32,
    /// The pair of pages in the map file that it has.
    pub(super) location: u32,
    /// The current copy.
    pub(super) copy: u32,
    /// The checkpoint that wrote it.
    pub(super) generation: u64,
}

/// The root of a checkpoint: where its map pages are, and its owner's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Root {
    pub(super) pages: Vec<StoredPage>,
    /// `None` in a store without layers, whose root the first release reads.
    pub(super) holes: Option<Holes>,
    /// Oldest first. While it is empty, versions before 0.3 read the root.
    pub(super) log: Vec<LogPage>,
    /// While it is empty, versions before 0.4 read the root.
    pub(super) pieces: Vec<PiecePage>,
    pub(super) state: Vec<u8>,
}

/// Bytes for each map page in a root, without layers and with them.
const ROOT_PAGE_BYTES: [usize; 2] = [16, 20];
/// Bytes for each page of the log.
pub(super) const ROOT_LOG_BYTES: usize = 12;
/// Bytes for each page of the piece table.
pub(super) const ROOT_PIECES_BYTES: usize = 16;

impl Root {
    /// The length that the head at the start of `file` gives its root. Nothing is verified yet.
    pub(super) fn stated_bytes(file: &[u8]) -> Option<u64> {
        let head = file.get(..HEAD_BYTES)?;
        let is_layered = Root::is_layered(head);
        let pages = u64::from(u32::from_le_bytes(get(head, 28)));
        (HEAD_BYTES as u64 + pages * ROOT_PAGE_BYTES[usize::from(is_layered)] as u64)
            .checked_add(u64::from_le_bytes(get(head, 32)))?
            .checked_add(u64::from_le_bytes(get(head, 40)))?
            .checked_add(u64::from_le_bytes(get(head, 48)))?
            .checked_add(Root::pieces_bytes(head))
    }

    fn pieces_bytes(head: &[u8]) -> u64 {
        u64::from(u32::from_le_bytes(get(head, 56))) * ROOT_PIECES_BYTES as u64
    }

    fn is_layered(head: &[u8]) -> bool {
        u16::from_le_bytes(get(head, 4)).wrapping_sub(VERSION) & WITH_LAYERS != 0
    }

    /// Where the second copy of a root of this length lies in its file. Versions before 0.3 neither write nor read it.
    pub(super) fn copy_offset(root_bytes: u64) -> u64 {
        root_bytes.next_multiple_of(PAGE_BYTES as u64)
    }

    /// What is written to a root file of `room` bytes: the root, and a second copy if that fits.
    pub(super) fn with_copy(root: &Bytes, room: u64) -> Bytes {
        let offset = Root::copy_offset(root.len() as u64);
        if offset + root.len() as u64 > room {
            return root.clone();
        }
        let padding = vec![0; offset as usize - root.len()];
        [root, padding.as_slice(), root].concat().into()
    }

    /// As [`Root::decode`], also if one bit is flipped.
    pub(super) fn decode_corrected(
        bytes: &[u8],
        superblock: &Superblock,
    ) -> Result<Root, StoreError> {
        match bytes.len() {
            ..HEAD_BYTES => Root::decode(bytes, superblock),
            _ => Root::decode(&corrected(bytes), superblock),
        }
    }

    pub(super) fn encode(&self, volume: VolumeId, generation: u64) -> Bytes {
        let holes = self.holes.as_ref().map(Holes::encode).unwrap_or_default();
        let mut out = vec![0; HEAD_BYTES];
        put(&mut out, 32, (self.state.len() as u64).to_le_bytes());
        put(&mut out, 40, (holes.len() as u64).to_le_bytes());
        let log_bytes = self.log.len() * ROOT_LOG_BYTES;
        put(&mut out, 48, (log_bytes as u64).to_le_bytes());
        put(&mut out, 56, (self.pieces.len() as u32).to_le_bytes());
        let lists = self.pages.len() * ROOT_PAGE_BYTES[1] + self.pieces.len() * ROOT_PIECES_BYTES;
        out.reserve_exact(lists + holes.len() + log_bytes + self.state.len());
        for page in &self.pages {
            out.extend(page.index.to_le_bytes());
            out.extend(page.location.to_le_bytes());
            out.extend((page.generation << 1 | u64::from(page.copy)).to_le_bytes());
            match self.holes {
                Some(_) => out.extend(page.layer.to_le_bytes()),
                None => assert_eq!(page.layer, 0, "a store without layers"),
            }
        }
        out.extend(holes);
        for page in &self.log {
            out.extend(page.location.to_le_bytes());
            out.extend(page.generation.to_le_bytes());
        }
        for page in &self.pieces {
            out.extend(page.index.to_le_bytes());
            out.extend(page.location.to_le_bytes());
            out.extend(page.generation.to_le_bytes());
        }
        out.extend(&self.state);
        let pages = u32::try_from(self.pages.len()).expect("pages are numbered by 32 bits");
        let version = VERSION
            + WITH_LAYERS * u16::from(self.holes.is_some())
            + WITH_LOG * u16::from(!self.log.is_empty())
            + WITH_PIECES * u16::from(!self.pieces.is_empty());
        Head {
            magic: MAGIC_ROOT,
            volume,
            generation,
            own: [0, pages],
        }
        .seal_as(version, &mut out);
        Bytes::from(out)
    }

    pub(super) fn decode(bytes: &[u8], superblock: &Superblock) -> Result<Root, StoreError> {
        let damaged = || StoreError::Damaged("root");
        if bytes.len() < HEAD_BYTES || crc32fast::hash(bytes) != superblock.root_crc {
            return Err(damaged());
        }
        let head =
            Head::check(bytes, MAGIC_ROOT).map_err(|fault| StoreError::of_page("root", fault))?;
        let is_layered = Root::is_layered(bytes);
        let page_bytes = ROOT_PAGE_BYTES[usize::from(is_layered)];
        let [map, pages] = head.own;
        let state_bytes = u64::from_le_bytes(get(bytes, 32));
        let holes_bytes = u64::from_le_bytes(get(bytes, 40));
        let pages_bytes = u64::from(pages) * page_bytes as u64;
        let log_bytes = u64::from_le_bytes(get(bytes, 48));
        let pieces_bytes = Root::pieces_bytes(bytes);
        let all =
            ((pages_bytes + pieces_bytes).saturating_add(holes_bytes)).saturating_add(log_bytes);
        let fits = (bytes.len() - HEAD_BYTES) as u64 == all.saturating_add(state_bytes);
        let ours = head.volume == superblock.volume && head.generation == superblock.generation;
        if !fits || !ours || map != superblock.live_map {
            return Err(damaged());
        }
        let (pages, rest) = bytes[HEAD_BYTES..].split_at(pages_bytes as usize);
        let (holes, rest) = rest.split_at(holes_bytes as usize);
        let (log, rest) = rest.split_at(log_bytes as usize);
        let (pieces, state) = rest.split_at(pieces_bytes as usize);
        let pieces = pieces
            .chunks_exact(ROOT_PIECES_BYTES)
            .map(|page| PiecePage {
                index: u32::from_le_bytes(get(page, 0)),
                location: u32::from_le_bytes(get(page, 4)),
                generation: u64::from_le_bytes(get(page, 8)),
            });
        let log = log.chunks_exact(ROOT_LOG_BYTES).map(|page| LogPage {
            location: u32::from_le_bytes(get(page, 0)),
            generation: u64::from_le_bytes(get(page, 4)),
        });
        let pages = pages.chunks_exact(page_bytes).map(|page| {
            let stamp = u64::from_le_bytes(get(page, 8));
            StoredPage {
                index: u32::from_le_bytes(get(page, 0)),
                layer: (page[16..].first_chunk().copied()).map_or(0, u32::from_le_bytes),
                location: u32::from_le_bytes(get(page, 4)),
                copy: (stamp & 1) as u32,
                generation: stamp >> 1,
            }
        });
        let holes = is_layered.then(|| Holes::decode(holes).ok_or_else(damaged));
        Ok(Root {
            pages: pages.collect(),
            holes: holes.transpose()?,
            log: log.collect(),
            pieces: pieces.collect(),
            state: state.to_vec(),
        })
    }
}
