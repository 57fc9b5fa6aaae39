//! Names of volumes: what an orchestrator calls a volume, and what the cluster calls it.
//!
//! The cluster's name is the volume's id. It is the orchestrator's name where that is one already (`pvc-…` is); any other is mapped to
//! a readable beginning and a hash, always the same. A name that looks like a mapped one is mapped, too: so no two
//! names meet, short of a collision of 128 bits.

/// Bytes of an orchestrator's name at most, as the interface's specification says.
pub const SUGGESTED_BYTES_MAX: usize = 128;
/// Bytes of the cluster's names at most.
const VOLUME_BYTES_MAX: usize = 63;
/// Between the readable beginning and the hash.
const MARK: &str = ".h";
const HASH_DIGITS: usize = 32;
/// Kubernetes' names of snapshots fit, and the ID has room left for a repository's name.
const SNAPSHOT_BYTES_MAX: usize = 50;
/// Bytes of a protection's name at most.
const PROTECTION_BYTES_MAX: usize = 46;

/// Whether the cluster could have a volume of that name.
pub fn is_volume_name(name: &str) -> bool {
    let bytes = name.as_bytes();
    bytes.first().copied().is_some_and(is_plain)
        && bytes.len() <= VOLUME_BYTES_MAX
        && bytes
            .iter()
            .all(|byte| is_plain(*byte) || b"._-".contains(byte))
}

/// The cluster's name for a volume that the orchestrator calls `suggested`.
///
/// # Errors
/// A sentence, when that is no name.
pub fn volume_name(suggested: &str) -> Result<String, String> {
    check(suggested)?;
    Ok(fitted(suggested, VOLUME_BYTES_MAX))
}

/// The same for a snapshot.
///
/// # Errors
/// A sentence, when that is no name.
pub fn snapshot_name(suggested: &str) -> Result<String, String> {
    check(suggested)?;
    Ok(fitted(suggested, SNAPSHOT_BYTES_MAX))
}

/// The name of a volume that is created in place of the deleted one with this number.
pub fn successor_name(name: &str, deleted_id: u64) -> String {
    mapped(&format!("{name} {deleted_id}"), VOLUME_BYTES_MAX)
}

/// The name of the protection that replicates only this volume.
pub fn protection_name(volume: &str) -> String {
    fitted(volume, PROTECTION_BYTES_MAX)
}

/// The ID of a volume group, which is also the name of its protection. It is always mapped.
///
/// # Errors
/// A sentence, when that is no name.
pub fn group_id(suggested: &str) -> Result<String, String> {
    check(suggested)?;
    Ok(mapped(&format!("group-{suggested}"), PROTECTION_BYTES_MAX))
}

/// Whether [`group_id`] could have returned this.
pub fn is_group_id(id: &str) -> bool {
    id.starts_with("group")
        && id.len() <= PROTECTION_BYTES_MAX
        && is_volume_name(id)
        && looks_mapped(id)
}

/// 128 bits of the text's hash, in hex.
pub fn hash(text: &str) -> String {
    blake3::hash(text.as_bytes()).to_hex()[..HASH_DIGITS].to_owned()
}

fn check(suggested: &str) -> Result<(), String> {
    if suggested.is_empty() {
        return Err("the name is missing".to_owned());
    }
    if suggested.len() > SUGGESTED_BYTES_MAX {
        return Err(format!(
            "the name has {} bytes; at most {SUGGESTED_BYTES_MAX} are allowed",
            suggested.len()
        ));
    }
    let banned = |letter: char| letter.is_control() && !matches!(letter, '\t' | '\n' | '\r');
    if suggested.chars().any(banned) {
        return Err("the name has control characters".to_owned());
    }
    Ok(())
}

fn fitted(suggested: &str, bytes_max: usize) -> String {
    match is_volume_name(suggested) && suggested.len() <= bytes_max && !looks_mapped(suggested) {
        true => suggested.to_owned(),
        false => mapped(suggested, bytes_max),
    }
}

fn mapped(suggested: &str, bytes_max: usize) -> String {
    let readable: String = suggested
        .bytes()
        .map(|byte| byte.to_ascii_lowercase())
        .map(|byte| {
            if is_plain(byte) {
                char::from(byte)
            } else {
                '-'
            }
        })
        .skip_while(|letter| *letter == '-')
        .take(bytes_max - MARK.len() - HASH_DIGITS)
        .collect();
    let readable = readable.trim_end_matches('-');
    let readable = if readable.is_empty() {
        "volume"
    } else {
        readable
    };
    let name = format!("{readable}{MARK}{}", hash(suggested));
    assert!(is_volume_name(&name), "{name:?} is no volume name");
    name
}

fn is_plain(byte: u8) -> bool {
    byte.is_ascii_lowercase() || byte.is_ascii_digit()
}

/// Whether the name ends with a hash, as those that this module makes.
pub fn looks_mapped(name: &str) -> bool {
    let Some(at) = name.len().checked_sub(HASH_DIGITS) else {
        return false;
    };
    let (before, hash) = name.split_at(at);
    before.ends_with(MARK) && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_the_cluster_takes_is_kept() {
        for name in [
            "pvc-6f0c3f5e-7f8e-4c7b-9d44-0f2f0b5d4b6a",
            "a",
            "0._-",
            &"a".repeat(63),
        ] {
            assert_eq!(volume_name(name).as_deref(), Ok(name));
        }
    }

    #[test]
    fn any_other_name_is_mapped_always_the_same_and_apart_from_all_others() {
        let long = "a".repeat(128);
        let names = [
            "Sanity-Controller",
            "sanity-controller!",
            "-x",
            "日本",
            " ",
            &long,
            &long[..127],
        ];
        let mapped: Vec<String> = names
            .iter()
            .map(|name| volume_name(name).unwrap())
            .collect();
        for (index, name) in mapped.iter().enumerate() {
            assert!(is_volume_name(name), "{name}");
            assert_eq!(volume_name(names[index]).as_ref(), Ok(name));
            assert!(!mapped[..index].contains(name), "{name}");
        }
        assert!(mapped[0].starts_with("sanity-controller.h"));
    }

    #[test]
    fn a_name_that_looks_mapped_is_mapped() {
        let mapped = volume_name("UPPER").unwrap();
        assert!(is_volume_name(&mapped));
        assert_ne!(volume_name(&mapped).as_ref(), Ok(&mapped));
    }

    #[test]
    fn what_is_no_name_is_refused() {
        let long = "a".repeat(129);
        for name in ["", "a\u{0}", "a\u{7f}", "a\u{85}", &long] {
            assert!(volume_name(name).is_err(), "{name:?}");
        }
        for name in ["", "A", "-a", "a/b", "a b", &"a".repeat(64)] {
            assert!(!is_volume_name(name), "{name:?}");
        }
    }
}
