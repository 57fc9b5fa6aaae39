//! The text of a peer token or a join token: a prefix, then JSON in Base64.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub fn encode(prefix: &str, token: &impl Serialize) -> String {
    let json = serde_json::to_vec(token).unwrap_or_default();
    format!("{prefix}{}", URL_SAFE_NO_PAD.encode(json))
}

/// None without the prefix, and `Some(None)` if the rest is damaged. Line breaks, quotes and a byte order mark are skipped.
pub fn decode<T: DeserializeOwned>(prefix: &str, text: &str) -> Option<Option<T>> {
    let is_part = |it: &char| it.is_ascii_graphic() && !"\"'".contains(*it);
    let text = String::from_iter(text.chars().filter(is_part));
    let json = URL_SAFE_NO_PAD.decode(text.strip_prefix(prefix)?).ok();
    Some(json.and_then(|it| serde_json::from_slice(&it).ok()))
}
