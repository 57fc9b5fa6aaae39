//! Rebuilds a damaged map page from the extent headers, each of which names its extent and slot (decision 60).
//!
//! Free slots keep old headers. So a slot counts only if no sound page has it, and if the damaged page still names it or its data still
//! matches its header. Of several such slots, the newest wins.

use super::Files;
use super::format::{
    EXTENT_BLOCKS, Entries, Entry, Header, MapPageName, PAGE_BYTES, PAGE_ENTRIES, Stamp,
    data_offset, encode_map_page, have_same_checksum, unchecked_entries,
};
use super::header_log::HeaderLog;
use super::parts::header_offset;
use super::pieces::PieceTable;
use isthmus_engine::{BLOCK_BYTES, VolumeId, block_checksum};
use isthmus_journal::Disk;
use std::io;

/// The entries that the page `damaged`, written by checkpoint `generation`, had, and whether its checksum confirms them.
/// `free_slots` are those that no other page has.
pub(super) fn map_page<D: Disk>(
    disk: &mut D,
    (files, log, pieces): (&Files, &HeaderLog, &PieceTable),
    (name, generation): (MapPageName, u64),
    damaged: &[u8],
    free_slots: impl Iterator<Item = u32>,
) -> io::Result<(Entries, bool)> {
    let hints = unchecked_entries(damaged);
    let mut newest = [None; PAGE_ENTRIES as usize];
    let mut page = vec![0; PAGE_BYTES];
    for (slot, copy) in free_slots.flat_map(|slot| [(slot, 0), (slot, 1)]) {
        disk.read_now(files.headers, header_offset(slot, copy), &mut page)?;
        let Some((extent, written)) = Header::identify(&page, name.volume, slot) else {
            // A damaged header that the page names stays in the map, so that its blocks are bad and not zeroes.
            let is_this = |hint: &u64| {
                Entry::unpack(*hint).is_some_and(|it| (it.slot, it.stamp.copy()) == (slot, copy))
            };
            let is_written = page.iter().any(|byte| *byte != 0);
            if let Some(at) = hints.iter().position(is_this).filter(|_| is_written) {
                newest[at] = newest[at].max(Some((true, 0, hints[at])));
            }
            continue;
        };
        if extent / PAGE_ENTRIES != name.index || written > generation {
            continue;
        }
        let at = (extent % PAGE_ENTRIES) as usize;
        let stamp = Stamp::new(copy, written);
        let entry = Entry { slot, stamp };
        let is_named = hints[at] == Entry::pack(Some(entry));
        let Ok(mut header) = Header::decode(&page, name.volume, extent, entry) else {
            continue;
        };
        log.apply(extent, entry, &mut header);
        let found = Some((is_named, written, Entry::pack(Some(entry))));
        if found > newest[at]
            && (is_named
                || holds_data(disk, (files, pieces), (name.volume, extent, slot), &header)?)
        {
            newest[at] = found;
        }
    }
    let all: Entries = newest.map(|found| found.map_or(0, |(_, _, entry)| entry));
    // A trimmed extent's slot may not have been punched yet. If the page's checksum has survived, it can confirm the empty entries.
    let hinted: Entries = std::array::from_fn(|at| if hints[at] == 0 { 0 } else { all[at] });
    let is_exact = have_same_checksum(&encode_map_page(name, generation, &hinted), damaged);
    Ok((if is_exact { hinted } else { all }, is_exact))
}

/// Whether the slot still holds any block that the header describes. Zeroes prove nothing: a punched slot has them too.
fn holds_data<D: Disk>(
    disk: &mut D,
    (files, pieces): (&Files, &PieceTable),
    (volume, extent, slot): (VolumeId, u32, u32),
    header: &Header,
) -> io::Result<bool> {
    let mut data = vec![0; BLOCK_BYTES as usize];
    for at in header.present.positions() {
        disk.read_now(files.data, pieces.locate(data_offset(slot, at)), &mut data)?;
        let block = u64::from(extent) * EXTENT_BLOCKS + at;
        if data.iter().any(|byte| *byte != 0)
            && block_checksum(volume, block, &data) == header.checksums[at as usize]
        {
            return Ok(true);
        }
    }
    Ok(false)
}
