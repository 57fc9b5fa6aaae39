//! restic's encryption: `IV ‖ AES-256-CTR ‖ Poly1305-AES`, and the key files that a password opens.
//!
//! This is a crate of its own, so that test builds can optimize the ciphers and nothing else.

mod derivations;

use aes::cipher::{BlockCipherEncrypt, KeyInit, KeyIvInit, StreamCipher};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use derivations::Derivations;
use isthmus_runtime::{now_ms, random};
use poly1305::Poly1305;
use poly1305::universal_hash::UniversalHash;
use serde_json::{Value, json};

/// The size of the IV.
pub const IV_BYTES: usize = 16;
/// The IV and the MAC.
pub const OVERHEAD_BYTES: usize = 32;

static DERIVATIONS: Derivations = Derivations::new();

/// The AES key, then the MAC's `k` and `r`.
#[derive(Clone)]
pub struct Key([u8; 64]);

/// Encrypts or decrypts one message in pieces. All pieces but the last are multiples of 16 bytes.
pub struct Cipher {
    stream: ctr::Ctr128BE<aes::Aes256>,
    mac: Poly1305,
    /// The end of the ciphertext that fills no block.
    rest: Vec<u8>,
}

impl Key {
    /// A new key.
    pub fn random() -> Self {
        Self(random())
    }

    /// For the message with that IV.
    pub fn cipher(&self, iv: [u8; IV_BYTES]) -> Cipher {
        let mut pad = aes::Block::from(iv);
        aes::Aes128::new(&self.part::<16>(32).into()).encrypt_block(&mut pad);
        let mut mac_key = [0; 32];
        mac_key[..16].copy_from_slice(&self.0[48..]);
        mac_key[16..].copy_from_slice(&pad);
        Cipher {
            stream: KeyIvInit::new(&self.part::<32>(0).into(), &iv.into()),
            mac: Poly1305::new(&mac_key.into()),
            rest: Vec::new(),
        }
    }

    /// Encrypts a message under a random IV.
    pub fn seal(&self, plain: &[u8]) -> Vec<u8> {
        self.seal_with(random(), plain)
    }

    /// The same, but the IV begins with `tag`. Its other 96 bits are random.
    pub fn seal_tagged(&self, tag: [u8; 4], plain: &[u8]) -> Vec<u8> {
        let mut iv: [u8; IV_BYTES] = random();
        iv[..tag.len()].copy_from_slice(&tag);
        self.seal_with(iv, plain)
    }

    fn seal_with(&self, iv: [u8; IV_BYTES], plain: &[u8]) -> Vec<u8> {
        let mut sealed = Vec::with_capacity(plain.len() + OVERHEAD_BYTES);
        sealed.extend_from_slice(&iv);
        sealed.extend_from_slice(plain);
        let mut cipher = self.cipher(iv);
        cipher.encrypt(&mut sealed[IV_BYTES..]);
        sealed.extend_from_slice(&cipher.mac());
        sealed
    }

    /// None if the MAC is wrong.
    pub fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        let (iv, rest) = sealed.split_first_chunk()?;
        let (text, mac) = rest.split_last_chunk::<16>()?;
        let (mut plain, mut cipher) = (text.to_vec(), self.cipher(*iv));
        cipher.decrypt(&mut plain);
        cipher.verify(mac).then_some(plain)
    }

    /// A key file with this key in it. Takes a fraction of a second.
    pub fn to_file(&self, password: &str) -> String {
        let (n, r, p, salt) = (32768, 8, 2, random::<64>());
        let outer =
            Self::derive(password, &salt, n, r, p).expect("the parameters are within the bounds");
        let part = |range: std::ops::Range<usize>| STANDARD.encode(&self.0[range]);
        let inner = json!({"mac": {"k": part(32..48), "r": part(48..64)}, "encrypt": part(0..32)});
        let file = json!({
            "created": jiff::Timestamp::from_millisecond(now_ms() as i64).unwrap_or_default(), "username": "isthmus", "hostname": "isthmus",
            "kdf": "scrypt", "N": n, "r": r, "p": p, "salt": STANDARD.encode(salt),
            "data": STANDARD.encode(outer.seal(inner.to_string().as_bytes())),
        });
        file.to_string()
    }

    /// The key in a key file; none if the password is another. The error says why the file is unusable.
    pub fn from_file(file: &[u8], password: &str) -> Result<Option<Self>, &'static str> {
        const MALFORMED: &str = "it is malformed";
        let bytes = |it: &Value| {
            it.as_str()
                .and_then(|it| STANDARD.decode(it).ok())
                .ok_or(MALFORMED)
        };
        let file: Value = serde_json::from_slice(file).map_err(|_| MALFORMED)?;
        let number = |name: &str| {
            file[name]
                .as_u64()
                .and_then(|it| u32::try_from(it).ok())
                .ok_or(MALFORMED)
        };
        let outer = Self::derive(
            password,
            &bytes(&file["salt"])?,
            number("N")?,
            number("r")?,
            number("p")?,
        );
        let outer = outer.ok_or("its scrypt parameters are invalid or too costly")?;
        let Some(inner) = outer.open(&bytes(&file["data"])?) else {
            return Ok(None);
        };
        let inner: Value = serde_json::from_slice(&inner).map_err(|_| MALFORMED)?;
        let parts = [
            bytes(&inner["encrypt"])?,
            bytes(&inner["mac"]["k"])?,
            bytes(&inner["mac"]["r"])?,
        ];
        Ok(Some(Self(
            parts.concat().try_into().map_err(|_| MALFORMED)?,
        )))
    }

    /// Allows 128 MiB and some seconds. restic calibrates for 60 MiB and half a second.
    fn derive(password: &str, salt: &[u8], n: u32, r: u32, p: u32) -> Option<Self> {
        let blocks = u64::from(n) * u64::from(r);
        let is_cheap = r <= 64 && p <= 256 && blocks <= 1 << 20 && blocks * u64::from(p) <= 1 << 24;
        if !is_cheap || n < 2 || !n.is_power_of_two() {
            return None;
        }
        let parameters = scrypt::Params::new(n.ilog2() as u8, r, p).ok()?;
        DERIVATIONS.get_or_derive(password, salt, [n, r, p], || {
            let mut key = [0; 64];
            scrypt::scrypt(password.as_bytes(), salt, &parameters, &mut key).ok()?;
            Some(Self(key))
        })
    }

    fn part<const N: usize>(&self, offset: usize) -> [u8; N] {
        std::array::from_fn(|at| self.0[offset + at])
    }
}

impl Cipher {
    /// Encrypts the next piece in place.
    pub fn encrypt(&mut self, piece: &mut [u8]) {
        self.stream.apply_keystream(piece);
        self.authenticate(piece);
    }

    /// The result must not be used before [`Cipher::verify`].
    pub fn decrypt(&mut self, piece: &mut [u8]) {
        self.authenticate(piece);
        self.stream.apply_keystream(piece);
    }

    /// The MAC of all pieces.
    pub fn mac(self) -> [u8; 16] {
        self.mac.compute_unpadded(&self.rest).into()
    }

    /// Compares in constant time.
    pub fn verify(self, mac: &[u8; 16]) -> bool {
        u128::from_ne_bytes(self.mac()) ^ u128::from_ne_bytes(*mac) == 0
    }

    fn authenticate(&mut self, piece: &[u8]) {
        assert!(self.rest.is_empty(), "only the last piece may be ragged");
        let (blocks, rest) = poly1305::Block::slice_as_chunks(piece);
        self.mac.update(blocks);
        self.rest = rest.to_vec();
    }
}
