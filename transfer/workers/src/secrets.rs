//! A key that encrypts the secrets in the catalog (decision 73).
//!
//! A key's id is the start of its hash, so a damaged file or a wrong answer of a peer is never taken for a key.

use isthmus_catalog::SealedSecret;
use isthmus_runtime::random;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

/// One key. It has no `Debug`, so that it is never logged.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct SecretKey([u8; 32]);

impl SecretKey {
    /// A new one.
    pub fn random() -> SecretKey {
        SecretKey(random())
    }

    /// Its id.
    pub fn id(&self) -> u64 {
        let hash = digest(&SHA256, &self.0);
        hash.as_ref()
            .first_chunk()
            .copied()
            .map_or(0, u64::from_le_bytes)
    }

    /// Encrypts a secret. It can be opened only with the same `purpose`.
    pub fn seal(&self, purpose: &str, mut secret: Vec<u8>) -> anyhow::Result<SealedSecret> {
        let nonce: [u8; NONCE_LEN] = random();
        (self.cipher())
            .seal_in_place_append_tag(
                Nonce::assume_unique_for_key(nonce),
                Aad::from(purpose),
                &mut secret,
            )
            .map_err(|_| anyhow::anyhow!("the secret is too long"))?;
        Ok(SealedSecret {
            key: self.id(),
            bytes: [&nonce[..], &secret].concat(),
        })
    }

    /// Decrypts a secret; none if it was changed, or sealed with another key or purpose.
    pub fn open(&self, purpose: &str, sealed: &SealedSecret) -> Option<Vec<u8>> {
        let (nonce, rest) = sealed.bytes.split_first_chunk()?;
        let (nonce, mut rest) = (Nonce::assume_unique_for_key(*nonce), rest.to_vec());
        let secret = self
            .cipher()
            .open_in_place(nonce, Aad::from(purpose), &mut rest);
        Some(secret.ok()?.to_vec())
    }

    fn cipher(&self) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &self.0).expect("it has 32 bytes"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_opens_only_unchanged_with_its_key_and_purpose() {
        let key = SecretKey::random();
        let mut sealed = key.seal("one", b"password".to_vec()).unwrap();
        assert!(!sealed.bytes.windows(8).any(|it| it == b"password"));
        assert_eq!(key.open("one", &sealed).unwrap(), b"password");
        assert_eq!(key.open("other", &sealed), None);
        assert_eq!(SecretKey::random().open("one", &sealed), None);
        sealed.bytes[13] ^= 1;
        assert_eq!(key.open("one", &sealed), None);
    }
}
