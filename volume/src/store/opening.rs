//! Formatting and opening a volume's folder. Opening reads the superblock, the root, the log of header changes, the piece table and the map pages
//! that were ever written: no headers, and no data.

use super::checkpoint::{
    Checkpoints, ROOT_GROWTH_BYTES, map_offset, root_index, superblock_offset,
};
use super::extent_map::ExtentMap;
use super::format::{
    EXTENT_BLOCKS, Entries, Entry, MapPageName, PAGE_BYTES, PAGE_ENTRIES, PageFault, Root,
    SLOT_BYTES, StoredPage, Superblock, decode_map_page, pair_offsets,
};
use super::growth::{headers_bytes, map_bytes};
use super::header_cache::HeaderCache;
use super::header_log::HeaderLog;
use super::layers::Layers;
use super::pieces::PieceTable;
use super::rebuild;
use super::slots::Slots;
use super::{BLOCKS_MAX, CLEAN_HEADERS_MIN, Files, StoreError, VolumeSpec, VolumeStore};
use bytes::Bytes;
use isthmus_engine::VolumeId;
use isthmus_journal::error::is_media_error;
use isthmus_journal::{Disk, FileId, OpIds};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;

const SUPERBLOCK_BYTES: u64 = 2 * PAGE_BYTES as u64;

impl VolumeStore {
    /// Makes an empty volume with an empty state in `folder`. What an interrupted formatting left there is removed.
    ///
    /// # Errors
    /// [`StoreError::AlreadyFormatted`], [`StoreError::Size`], or the disk's error; then the folder may hold a part of the files,
    /// which [`VolumeStore::open`] calls not formatted.
    pub fn format<D: Disk>(disk: &mut D, folder: &str, spec: VolumeSpec) -> Result<(), StoreError> {
        VolumeStore::format_with(disk, folder, spec, Vec::new())
    }

    /// The same with a state, of at most some KiB: it is there as soon as the volume is.
    ///
    /// # Errors
    /// Those of [`VolumeStore::format`].
    pub fn format_with<D: Disk>(
        disk: &mut D,
        folder: &str,
        spec: VolumeSpec,
        state: Vec<u8>,
    ) -> Result<(), StoreError> {
        if spec.blocks == 0 || spec.blocks > BLOCKS_MAX {
            return Err(StoreError::Size(spec.blocks));
        }
        match read_superblock(disk, folder, &mut Vec::new()) {
            Err(StoreError::NotFormatted) => {}
            Ok(_) | Err(StoreError::Damaged(_) | StoreError::Version { .. }) => {
                return Err(StoreError::AlreadyFormatted);
            }
            Err(error) => return Err(error),
        }
        disk.remove(folder)
            .map_err(StoreError::io(format!("remove the unfinished {folder}")))?;
        let root = Root {
            pages: Vec::new(),
            holes: None,
            log: Vec::new(),
            pieces: Vec::new(),
            state,
        }
        .encode(spec.volume, 0);
        let superblock = Superblock {
            volume: spec.volume,
            generation: 0,
            blocks: spec.blocks,
            live_map: 0,
            root_bytes: root.len() as u64,
            root_crc: crc32fast::hash(&root),
        };
        for name in ["data", "headers", "map"] {
            create(disk, folder, name, 0)?;
        }
        let first = create(disk, folder, "root.0", ROOT_GROWTH_BYTES)?;
        create(disk, folder, "root.1", ROOT_GROWTH_BYTES)?;
        disk.write_now(first, 0, &Root::with_copy(&root, ROOT_GROWTH_BYTES))
            .map_err(StoreError::io(format!("write {folder}/root.0")))?;
        // Last, since its content is what makes the folder a volume.
        let file = create(disk, folder, "superblock", SUPERBLOCK_BYTES)?;
        let pages = superblock.encode().repeat(2);
        disk.write_now(file, 0, &pages)
            .map_err(StoreError::io(format!("write {folder}/superblock")))
    }

    /// Opens the volume in `folder` as its last durable checkpoint left it, and returns that checkpoint's state with it. The
    /// owner redoes what came after. `tag` marks the ids of the store's disk operations; no other user of the
    /// disk, nor an earlier store with operations in flight, may have the same.
    ///
    /// # Errors
    /// [`StoreError::NotFormatted`]; [`StoreError::Damaged`] when metadata other than a block's or an extent's is damaged;
    /// [`StoreError::Version`] when it is newer; or the disk's error.
    pub fn open<D: Disk>(
        disk: &mut D,
        folder: &str,
        tag: u16,
    ) -> Result<(VolumeStore, Vec<u8>, VolumeSpec), StoreError> {
        let mut recovered = Vec::new();
        let (file, superblock) = read_superblock(disk, folder, &mut recovered)?;
        let has_damaged_page = !recovered.is_empty();
        let files = Files {
            superblock: file,
            roots: [open(disk, folder, "root.0")?, open(disk, folder, "root.1")?],
            map: open(disk, folder, "map")?,
            headers: open(disk, folder, "headers")?,
            data: open(disk, folder, "data")?,
        };
        let mut length = |file: FileId| {
            disk.length(file)
                .map_err(StoreError::io(format!("length of a file of {folder}")))
        };
        let root_room = [length(files.roots[0])?, length(files.roots[1])?];
        let map_pairs = count_of(length(files.map)?, map_bytes(1));
        let by_headers = count_of(length(files.headers)?, headers_bytes(1));
        let capacity = by_headers.min(count_of(length(files.data)?, SLOT_BYTES));
        let root = read_root(disk, &files, &superblock, root_room, &mut recovered)?;
        let mut slots = Slots::default();
        slots.grow(capacity);
        let mut copies = Copies {
            disk,
            file: files.map,
            pairs: map_pairs,
            recovered: &mut recovered,
        };
        let mut log = copies.read_log(&root, superblock.volume)?;
        let pieces = copies.read_pieces(&root, superblock.volume, capacity)?;
        let map = read_map(
            disk,
            (&files, &log, &pieces),
            (&superblock, &root),
            map_pairs,
            &mut slots,
            &mut recovered,
        )?;
        log.keep_only(|extent, entry| {
            map.find(extent, entry.slot)
                .is_some_and(|(_, it)| it == entry)
        });
        // What was read may be in the page cache only (the last process was killed, or its last write failed). The next
        // checkpoint overwrites what the one before refers to, so this one has to hold first.
        let (offset, pages) = match has_damaged_page {
            true => (0, 2),
            false => (superblock_offset(superblock.generation), 1),
        };
        disk.write_now(file, offset, &superblock.encode().repeat(pages))
            .map_err(StoreError::io(format!("write {folder}/superblock")))?;
        let spec = VolumeSpec {
            volume: superblock.volume,
            blocks: superblock.blocks,
        };
        if root.holes.is_some() {
            slots.doubt_free_groups();
        }
        let store = VolumeStore {
            is_layered: root.holes.is_some(),
            holes: root.holes.unwrap_or_default(),
            floor: 0,
            live: Layers::default(),
            merging: BTreeMap::new(),
            starving: Default::default(),
            postponed: Vec::new(),
            staging: Default::default(),
            successors: Default::default(),
            spec,
            files,
            ids: OpIds::new(tag),
            map,
            slots,
            pieces,
            splits: BTreeMap::new(),
            may_have_spare_space: false,
            reserved: Default::default(),
            kept_before: capacity,
            map_pairs,
            headers: HeaderCache::new(CLEAN_HEADERS_MIN),
            log,
            logs_from: None,
            folding: Default::default(),
            active: BTreeMap::new(),
            listed: VecDeque::new(),
            tickets: 0,
            requests: BTreeMap::new(),
            changes: BTreeSet::new(),
            checkpoints: Checkpoints::new(&superblock, root_room),
            jobs: BTreeMap::new(),
            hurried: false,
            recovered,
            outbox: VecDeque::new(),
            events: Vec::new(),
        };
        Ok((store, root.state, spec))
    }

    /// Which metadata was damaged at opening and was recovered from elsewhere. Corrected bits are not listed.
    #[must_use]
    pub fn recovered_metadata(&self) -> &[&'static str] {
        &self.recovered
    }

    /// Removes the volume in `folder`, whatever its state. Absent is fine.
    ///
    /// # Errors
    /// The disk's error.
    pub fn remove<D: Disk>(disk: &mut D, folder: &str) -> Result<(), StoreError> {
        disk.remove(folder)
            .map_err(StoreError::io(format!("remove {folder}")))
    }
}

fn create<D: Disk>(
    disk: &mut D,
    folder: &str,
    name: &str,
    bytes: u64,
) -> Result<FileId, StoreError> {
    let path = format!("{folder}/{name}");
    disk.create(&path, bytes, bytes > 0)
        .map_err(StoreError::io(format!("create {path}")))
}

fn open<D: Disk>(disk: &mut D, folder: &str, name: &str) -> Result<FileId, StoreError> {
    let path = format!("{folder}/{name}");
    disk.open(&path)
        .map_err(StoreError::io(format!("open {path}")))
}

fn count_of(bytes: u64, unit: u64) -> u32 {
    u32::try_from(bytes / unit).unwrap_or(u32::MAX)
}

fn read<D: Disk>(
    disk: &mut D,
    file: FileId,
    offset: u64,
    bytes: usize,
    what: &str,
) -> Result<Vec<u8>, StoreError> {
    let mut buffer = vec![0; bytes];
    disk.read_now(file, offset, &mut buffer)
        .map_err(StoreError::io(format!("read the volume's {what}")))?;
    Ok(buffer)
}

/// As [`read`], for metadata that can be recovered from elsewhere: a bad sector reads as a damaged page.
fn read_or_blank<D: Disk>(
    disk: &mut D,
    file: FileId,
    offset: u64,
    bytes: usize,
    what: &str,
) -> Result<Vec<u8>, StoreError> {
    match read(disk, file, offset, bytes, what) {
        Err(StoreError::Io { source, .. }) if is_media_error(&source) => Ok(vec![0; bytes]),
        read => read,
    }
}

/// The start of a generation's root file, with all of the root that begins there. The file's own length may be damaged too.
fn read_root_file<D: Disk>(
    disk: &mut D,
    folder: &str,
    generation: u64,
) -> Result<Vec<u8>, StoreError> {
    let file = open(disk, folder, ["root.0", "root.1"][root_index(generation)])?;
    let length = disk.length(file);
    let length = length.map_err(StoreError::io(format!("length of a root of {folder}")))?;
    let start = read(
        disk,
        file,
        0,
        length.min(ROOT_GROWTH_BYTES) as usize,
        "root",
    )?;
    match Root::stated_bytes(&start) {
        Some(bytes) if bytes > ROOT_GROWTH_BYTES && bytes <= length => {
            read(disk, file, 0, bytes as usize, "root")
        }
        _ => Ok(start),
    }
}

/// The newest superblock. A crash can tear one of the two pages but never spoils all of its sectors, so a page without any
/// sound sector is damage that may hide the newest checkpoint. The root files show whether it does.
fn read_superblock<D: Disk>(
    disk: &mut D,
    folder: &str,
    recovered: &mut Vec<&'static str>,
) -> Result<(FileId, Superblock), StoreError> {
    let path = format!("{folder}/superblock");
    let file = match disk.open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(StoreError::NotFormatted);
        }
        other => other.map_err(StoreError::io(format!("open {path}")))?,
    };
    let bytes = read(disk, file, 0, SUPERBLOCK_BYTES as usize, "superblock")?;
    let (first, second) = bytes.split_at(superblock_offset(1) as usize);
    let blank = |page: &[u8]| page.iter().all(|byte| *byte == 0);
    // Formatting writes the superblock last. Only a checkpoint writes the second root file.
    let is_unfinished = (blank(first) || blank(second))
        && match read_root_file(disk, folder, 1) {
            Err(StoreError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => true,
            root => blank(&root?),
        };
    match (Superblock::decode(first), Superblock::decode(second)) {
        (Ok(first), Ok(second)) => Ok((
            file,
            if first.generation > second.generation {
                first
            } else {
                second
            },
        )),
        (Err(PageFault::Damaged), Err(PageFault::Damaged)) if is_unfinished => {
            Err(StoreError::NotFormatted)
        }
        (Ok(sound), Err(PageFault::Damaged)) | (Err(PageFault::Damaged), Ok(sound)) => {
            let next = read_root_file(disk, folder, sound.generation.wrapping_add(1))?;
            recovered.push("superblock");
            Ok((file, sound.next_from_root(&next).unwrap_or(sound)))
        }
        (Err(fault), _) | (_, Err(fault)) => Err(StoreError::of_page("superblock", fault)),
    }
}

fn read_root<D: Disk>(
    disk: &mut D,
    files: &Files,
    superblock: &Superblock,
    root_room: [u64; 2],
    recovered: &mut Vec<&'static str>,
) -> Result<Root, StoreError> {
    let index = root_index(superblock.generation);
    let blocks = superblock.blocks;
    if superblock.root_bytes > root_room[index] || blocks == 0 || blocks > BLOCKS_MAX {
        return Err(StoreError::Damaged("root"));
    }
    let (file, length) = (files.roots[index], superblock.root_bytes as usize);
    let first = read_or_blank(disk, file, 0, length, "root")?;
    match Root::decode(&first, superblock) {
        Err(StoreError::Damaged(_)) => recovered.push("root"),
        decoded => return decoded,
    }
    let offset = Root::copy_offset(superblock.root_bytes);
    let second = read_or_blank(disk, file, offset, length, "root")?;
    Root::decode(&second, superblock)
        .or_else(|_| Root::decode_corrected(&first, superblock))
        .or_else(|_| Root::decode_corrected(&second, superblock))
}

/// Reads the pages that have two equal copies in the map file.
struct Copies<'a, D> {
    disk: &'a mut D,
    file: FileId,
    pairs: u32,
    recovered: &'a mut Vec<&'static str>,
}

impl<D: Disk> Copies<'_, D> {
    /// Reads one page, and repairs a damaged copy.
    fn read<T>(
        &mut self,
        (name, location): (&'static str, u32),
        decode: impl Fn(&[u8]) -> Result<T, PageFault>,
        encode: impl Fn(&T) -> Bytes,
    ) -> Result<T, StoreError> {
        if location >= self.pairs {
            return Err(StoreError::Damaged(name));
        }
        let mut copy = |offset| {
            read_or_blank(self.disk, self.file, offset, PAGE_BYTES, name).map(|it| decode(&it))
        };
        let [first, second] = pair_offsets(location);
        let (content, damaged) = match (copy(first)?, copy(second)?) {
            (Ok(content), Ok(_)) => return Ok(content),
            (Ok(content), Err(_)) => (content, second),
            (Err(_), Ok(content)) => (content, first),
            (Err(fault), Err(_)) => return Err(StoreError::of_page(name, fault)),
        };
        // If that fails, the sound copy still does.
        let _ = self.disk.write_now(self.file, damaged, &encode(&content));
        if !self.recovered.contains(&name) {
            self.recovered.push(name);
        }
        Ok(content)
    }

    fn read_log(&mut self, root: &Root, volume: VolumeId) -> Result<HeaderLog, StoreError> {
        let mut log = HeaderLog::default();
        for page in &root.log {
            let records = self.read(
                ("header log", page.location),
                |bytes| page.decode(bytes, volume),
                |records| page.encode(volume, records),
            )?;
            log.append(*page, &records);
        }
        Ok(log)
    }

    fn read_pieces(
        &mut self,
        root: &Root,
        volume: VolumeId,
        capacity: u32,
    ) -> Result<PieceTable, StoreError> {
        const NAME: &str = "piece table";
        let mut pieces = PieceTable::default();
        for page in &root.pieces {
            let places = self.read(
                (NAME, page.location),
                |bytes| page.decode(bytes, volume),
                |places| page.encode(volume, places),
            )?;
            pieces.add_stored(*page, places);
        }
        (pieces.fits(capacity).then_some(pieces)).ok_or(StoreError::Damaged(NAME))
    }
}

fn read_map<D: Disk>(
    disk: &mut D,
    (files, log, pieces): (&Files, &HeaderLog, &PieceTable),
    (superblock, root): (&Superblock, &Root),
    map_pairs: u32,
    slots: &mut Slots,
    recovered: &mut Vec<&'static str>,
) -> Result<ExtentMap, StoreError> {
    let damaged = || StoreError::Damaged("map");
    let extents = superblock.blocks.div_ceil(EXTENT_BLOCKS);
    let mut map = ExtentMap::new();
    let mut add = |stored: &StoredPage, entries: &Entries, slots: &mut Slots| {
        for (at, entry) in entries.iter().enumerate() {
            let Some(Entry { slot, .. }) = Entry::unpack(*entry) else {
                continue;
            };
            let extent = u64::from(stored.index) * u64::from(PAGE_ENTRIES) + at as u64;
            if extent >= extents || !slots.take_exactly(slot) {
                return Err(damaged());
            }
        }
        map.add_stored(*stored, entries);
        Ok(())
    };
    let mut last = None;
    let mut to_rebuild = BTreeMap::new();
    for stored in &root.pages {
        let key = Some((stored.index, stored.layer));
        let is_in_volume = u64::from(stored.index) * u64::from(PAGE_ENTRIES) < extents;
        if std::mem::replace(&mut last, key) >= key || !is_in_volume || stored.location >= map_pairs
        {
            return Err(damaged());
        }
        let page = read_or_blank(disk, files.map, map_offset(stored), PAGE_BYTES, "map")?;
        let name = MapPageName {
            volume: superblock.volume,
            layer: stored.layer,
            index: stored.index,
        };
        match decode_map_page(&page, name, stored.generation) {
            Ok(entries) => add(stored, &entries, slots)?,
            // Headers don't name their layer, so two damaged pages of the same extents can't be told apart.
            Err(PageFault::Damaged) if !to_rebuild.contains_key(&stored.index) => {
                to_rebuild.insert(stored.index, (stored, name, page));
            }
            Err(fault) => return Err(StoreError::of_page("map", fault)),
        }
    }
    for (stored, name, page) in to_rebuild.values() {
        let free = (0..slots.capacity()).filter(|slot| slots.is_free(*slot));
        let (entries, is_exact) = rebuild::map_page(
            disk,
            (files, log, pieces),
            (*name, stored.generation),
            page,
            free,
        )
        .map_err(StoreError::io("rebuild the volume's damaged map"))?;
        // With layers, a wrong guess would hide a lower layer's blocks, or uncover them.
        if !is_exact && root.pages.iter().any(|page| page.layer > 0) {
            return Err(StoreError::of_page("map", PageFault::Damaged));
        }
        add(stored, &entries, slots)?;
        recovered.push("map");
    }
    (to_rebuild.values()).for_each(|(stored, ..)| map.become_dirty(**stored));
    let logged = root.log.iter().map(|page| page.location);
    map.find_free_locations(logged.chain(root.pieces.iter().map(|page| page.location)));
    Ok(map)
}
