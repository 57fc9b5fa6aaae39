//! Catalogs of earlier schemas: how they are read, and how one is written as long as nodes may be there that read no newer one.
//!
//! Each schema since 2, the oldest that is read, appended maps, lists and numbers. So an older catalog followed by the
//! empty values of the later schemas is one of today's.

use crate::level::Level;
use crate::record::Catalog;

/// The schema of catalogs.
pub(super) const NEWEST: u16 = 13;
/// That of the first release, which all nodes read at the first level.
const FIRST_LEVEL: u16 = 6;
/// The schema of version 0.2, which all nodes read at level 2.
const SECOND_LEVEL: u16 = 11;
/// The schema of version 0.3, which all nodes read at level 3.
const THIRD_LEVEL: u16 = 12;
/// Bytes that schemas 3 to 11 appended, when their fields are empty: one for each field.
const UP_TO_SECOND_LEVEL: usize = 37;
/// Fields that schema 12 appended.
const THIRD_LEVEL_FIELDS: usize = 24;
/// Fields that schema 13 appended.
const FOURTH_LEVEL_FIELDS: usize = 23;
/// The fields added since the oldest schema, all empty. Only the level, the first field of schema 7, is not zero.
const ADDED: [u8; UP_TO_SECOND_LEVEL + THIRD_LEVEL_FIELDS + FOURTH_LEVEL_FIELDS] = {
    let mut added = [0; _];
    added[11] = 1;
    added
};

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
        SECOND_LEVEL => UP_TO_SECOND_LEVEL,
        THIRD_LEVEL => UP_TO_SECOND_LEVEL + THIRD_LEVEL_FIELDS,
        NEWEST => ADDED.len(),
        _ => return None,
    };
    Some(&ADDED[from..])
}

/// The schema in which this catalog is written: one that all nodes of its level read.
pub(super) fn schema_for(catalog: &Catalog) -> u16 {
    match catalog.level {
        Level::FIRST => FIRST_LEVEL,
        Level::SECOND => SECOND_LEVEL,
        Level::THIRD => THIRD_LEVEL,
        _ => NEWEST,
    }
}
