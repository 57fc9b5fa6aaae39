//! Checks the names that users give, and derives names that they can't choose.

use isthmus_resources::Error;

/// Refuses a text that is no object's name, before it becomes part of a request's path.
pub fn check_name(field: &str, name: &str) -> Result<(), Error> {
    let is_plain = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit();
    let is_name = name.starts_with(is_plain)
        && name.len() <= 253
        && name.chars().all(|it| is_plain(it) || "-.".contains(it));
    match is_name {
        true => Ok(()),
        false => Err(Error::Refused(format!(
            "{field} must be the name of an object"
        ))),
    }
}

/// The hash of a list of texts, in hex.
pub fn hash(parts: &[&str]) -> String {
    let mut hasher = blake3::Hasher::new();
    for part in parts {
        hasher.update(&(part.len() as u64).to_le_bytes());
        hasher.update(part.as_bytes());
    }
    hasher.finalize().to_hex().to_string()
}
