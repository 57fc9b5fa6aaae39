//! SHA-256 hashes, which name blobs and files.

use isthmus_runtime::random;
use ring::digest::{Context, SHA256};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Id(pub [u8; 32]);

/// Hashes data that comes in pieces.
pub(crate) struct Hasher(Context);

/// The value of each lower-case hex digit; 255 for other bytes.
const DIGIT_VALUES: [u8; 256] = {
    let (mut values, mut value) = ([255; 256], 0);
    while value < 16 {
        values[DIGITS[value] as usize] = value as u8;
        value += 1;
    }
    values
};
const DIGITS: &[u8; 16] = b"0123456789abcdef";

impl Id {
    pub fn of(data: &[u8]) -> Self {
        let mut hasher = Hasher::new();
        hasher.update(data);
        hasher.finish()
    }

    pub fn random() -> Self {
        Self(random())
    }

    pub fn parse(text: &str) -> Option<Self> {
        let text: &[u8; 64] = text.as_bytes().try_into().ok()?;
        let (mut id, mut seen) = ([0; 32], 0);
        for at in 0..32 {
            let high = DIGIT_VALUES[text[2 * at] as usize];
            let low = DIGIT_VALUES[text[2 * at + 1] as usize];
            seen |= high | low;
            id[at] = (high << 4) | low;
        }
        (seen < 16).then_some(Self(id))
    }

    pub fn hex(&self) -> [u8; 64] {
        let mut text = [0; 64];
        for at in 0..32 {
            text[2 * at] = DIGITS[(self.0[at] >> 4) as usize];
            text[2 * at + 1] = DIGITS[(self.0[at] & 15) as usize];
        }
        text
    }
}

impl Hasher {
    pub fn new() -> Self {
        Self(Context::new(&SHA256))
    }

    pub fn update(&mut self, data: &[u8]) {
        self.0.update(data);
    }

    pub fn finish(self) -> Id {
        let mut id = [0; 32];
        id.copy_from_slice(self.0.finish().as_ref());
        Id(id)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(str::from_utf8(&self.hex()).map_err(|_| fmt::Error)?)
    }
}

impl Serialize for Id {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Id {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Hex;
        impl de::Visitor<'_> for Hex {
            type Value = Id;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("64 hex digits")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Id, E> {
                Id::parse(text).ok_or_else(|| E::custom("an id is not 64 hex digits"))
            }
        }
        deserializer.deserialize_str(Hex)
    }
}
