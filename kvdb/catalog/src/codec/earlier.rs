//! Catalogs of earlier schemas: how they are read, and how one is written as long as nodes may be there that read no newer one.
//!
//! Since schema 2, the oldest that is read, each one added maps, lists and numbers at the end: two in 3, four in 4, four in 5, one in 6, two in 7, eight in 8, eight in 9, two in 10, six in 11. So an
//! older catalog with the end of [`ADDED`] behind it is one of today's.

use crate::level::Level;
use crate::record::Catalog;

/// The schema of catalogs.
pub(super) const NEWEST: u16 = 11;
/// That of the first release, which all nodes read at the first level.
const FIRST_LEVEL: u16 = 6;
/// What was added since the oldest schema, where there is nothing in it: empty maps and lists, and behind them the first level, no leases, no evidence, rulings, credentials, attachments, evacuations, labels, deletions, snapshots or schedules.
const ADDED: [u8; 37] = [
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0,
];

/// What a catalog of this schema lacks at its end; none where the schema is unknown.
pub(super) fn missing(schema: u16) -> Option<&'static [u8]> {
    let from = match schema {
        2 => 0,
        3 => 2,
        4 => 6,
        5 => 10,
        FIRST_LEVEL => 11,
        7 => 13,
        8 => 21,
        9 => 29,
        10 => 31,
        NEWEST => ADDED.len(),
        _ => return None,
    };
    Some(&ADDED[from..])
}

/// The schema in which this catalog is written: one that all nodes of its level read.
pub(super) fn schema_for(catalog: &Catalog) -> u16 {
    match catalog.level {
        Level::FIRST => FIRST_LEVEL,
        _ => NEWEST,
    }
}
