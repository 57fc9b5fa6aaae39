//! TLS 1.3 records after the handshake (RFC 8446, sections 5 and 4.6.3), encrypted and decrypted in place.
//!
//! Rustls derives the keys and ring does the cryptography. Only the framing is ours, because rustls's copies each byte twice in each direction.
//!
//! Invariants:
//! * A key encrypts each sequence number once, and at most half of the records that its cipher suite allows.
//! * Only authenticated bytes count as content. After an error, no further record is accepted.

use ring::aead::{self, Aad, LessSafeKey, MAX_TAG_LEN, NONCE_LEN, Nonce, UnboundKey};
use rustls::client::ClientConnectionData;
use rustls::kernel::KernelConnection;
use rustls::server::ServerConnectionData;
use rustls::{ConnectionTrafficSecrets, Error, ExtractedSecrets, InvalidMessage};
use std::ops::Deref;

const HEADER_BYTES: usize = 5;
/// What one record carries at most.
pub(crate) const CONTENT_BYTES_MAX: usize = 1 << 14;
/// What a record without padding adds to its content: the header, the content type and the tag.
pub(super) const OVERHEAD_BYTES: usize = HEADER_BYTES + 1 + MAX_TAG_LEN;
/// The longest record that a peer may send.
pub(super) const RECORD_BYTES_MAX: usize = HEADER_BYTES + CONTENT_BYTES_MAX + 256;

const ALERT: u8 = 21;
const HANDSHAKE: u8 = 22;
const APPLICATION_DATA: u8 = 23;
/// The handshake message `KeyUpdate` with its length. One byte follows: whether the receiver must update its key too.
const KEY_UPDATE: [u8; 4] = [24, 0, 0, 1];

/// Derives each direction's next key.
pub(super) enum KeySchedule {
    Client(KernelConnection<ClientConnectionData>),
    Server(KernelConnection<ServerConnectionData>),
}

/// Both directions of a connection.
pub(super) struct Records {
    schedule: KeySchedule,
    sending: Key,
    receiving: Key,
    records_per_key: u64,
    /// Whether the peer has asked for a new sending key.
    owes_update: bool,
    /// The first error of the receiving direction.
    failure: Option<Error>,
}

/// A record that was decrypted.
pub(super) struct Opened {
    pub(super) record_bytes: usize,
    /// 0 for a key update.
    pub(super) content_bytes: usize,
}

struct Key {
    aead: LessSafeKey,
    iv: [u8; NONCE_LEN],
    sequence: u64,
}

impl Records {
    pub(super) fn new(secrets: ExtractedSecrets, schedule: KeySchedule) -> Result<Records, Error> {
        let suite = match &schedule {
            KeySchedule::Client(it) => it.negotiated_cipher_suite(),
            KeySchedule::Server(it) => it.negotiated_cipher_suite(),
        };
        let suite = suite.tls13().ok_or_else(|| unsupported("version"))?;
        Ok(Records {
            schedule,
            sending: Key::new(secrets.tx)?,
            receiving: Key::new(secrets.rx)?,
            records_per_key: suite.common.confidentiality_limit / 2,
            owes_update: false,
            failure: None,
        })
    }

    /// Appends the parts to `out`, in as few records as possible.
    pub(super) fn seal(
        &mut self,
        parts: impl IntoIterator<Item: Deref<Target = [u8]>>,
        out: &mut Vec<u8>,
    ) -> Result<(), Error> {
        let mut start = out.len();
        let sealed = self.append(parts, out, &mut start);
        // After an error, the last record is not encrypted.
        out.truncate(start);
        sealed
    }

    /// `start` follows the end of the last encrypted record.
    fn append(
        &mut self,
        parts: impl IntoIterator<Item: Deref<Target = [u8]>>,
        out: &mut Vec<u8>,
        start: &mut usize,
    ) -> Result<(), Error> {
        for part in parts {
            let mut rest: &[u8] = &part;
            while !rest.is_empty() {
                if out.len() == *start {
                    self.update_if_due(out, start)?;
                    out.extend([0; HEADER_BYTES]);
                }
                let room = *start + HEADER_BYTES + CONTENT_BYTES_MAX - out.len();
                let (piece, later) = rest.split_at(room.min(rest.len()));
                out.extend_from_slice(piece);
                rest = later;
                if piece.len() == room {
                    self.sending.seal(APPLICATION_DATA, out, start)?;
                }
            }
        }
        if out.len() > *start {
            self.sending.seal(APPLICATION_DATA, out, start)?;
        }
        Ok(())
    }

    fn update_if_due(&mut self, out: &mut Vec<u8>, start: &mut usize) -> Result<(), Error> {
        if self.owes_update || self.sending.sequence >= self.records_per_key {
            out.extend([0; HEADER_BYTES]);
            out.extend(KEY_UPDATE);
            out.push(0);
            self.sending.seal(HANDSHAKE, out, start)?;
            self.sending = Key::new(match &mut self.schedule {
                KeySchedule::Client(it) => it.update_tx_secret(),
                KeySchedule::Server(it) => it.update_tx_secret(),
            }?)?;
            self.owes_update = false;
        }
        Ok(())
    }

    /// Decrypts the record that starts at `buffer[start]`, and puts its content at `buffer[0]`. Returns none if the record is incomplete.
    pub(super) fn open(
        &mut self,
        buffer: &mut [u8],
        start: usize,
    ) -> Result<Option<Opened>, Error> {
        if let Some(error) = &self.failure {
            return Err(error.clone());
        }
        let opened = self.open_next(buffer, start);
        opened.inspect_err(|error| self.failure = Some(error.clone()))
    }

    fn open_next(&mut self, buffer: &mut [u8], start: usize) -> Result<Option<Opened>, Error> {
        let Some(&header) = buffer[start..].first_chunk::<HEADER_BYTES>() else {
            return Ok(None);
        };
        let [APPLICATION_DATA, _, _, high, low] = header else {
            return Err(InvalidMessage::InvalidContentType.into());
        };
        let record_bytes = HEADER_BYTES + usize::from(u16::from_be_bytes([high, low]));
        if record_bytes > RECORD_BYTES_MAX {
            return Err(Error::PeerSentOversizedRecord);
        }
        let Some(buffer) = buffer.get_mut(..start + record_bytes) else {
            return Ok(None);
        };
        let nonce = self.receiving.next_nonce().ok_or(Error::DecryptError)?;
        let inner = (self.receiving.aead)
            .open_within(nonce, Aad::from(header), buffer, start + HEADER_BYTES..)
            .map_err(|_| Error::DecryptError)?;
        if inner.len() > CONTENT_BYTES_MAX + 1 {
            return Err(Error::PeerSentOversizedRecord);
        }
        // The content type is the last byte before the padding of zeroes.
        let end = inner.iter().rposition(|it| *it != 0);
        let end = end.ok_or(InvalidMessage::InvalidContentType)?;
        let content_bytes = match (inner[end], &inner[..end]) {
            (APPLICATION_DATA, content) => content.len(),
            (HANDSHAKE, [message @ .., is_mutual @ (0 | 1)]) if message == KEY_UPDATE => {
                self.owes_update |= *is_mutual == 1;
                self.receiving = Key::new(match &mut self.schedule {
                    KeySchedule::Client(it) => it.update_rx_secret(),
                    KeySchedule::Server(it) => it.update_rx_secret(),
                }?)?;
                0
            }
            (ALERT, &[_, description]) => return Err(Error::AlertReceived(description.into())),
            // Nodes send no session tickets.
            _ => return Err(unsupported("message")),
        };
        Ok(Some(Opened {
            record_bytes,
            content_bytes,
        }))
    }
}

impl Key {
    fn new((sequence, secrets): (u64, ConnectionTrafficSecrets)) -> Result<Key, Error> {
        let (algorithm, key, iv) = match &secrets {
            ConnectionTrafficSecrets::Aes128Gcm { key, iv } => (&aead::AES_128_GCM, key, iv),
            ConnectionTrafficSecrets::Aes256Gcm { key, iv } => (&aead::AES_256_GCM, key, iv),
            ConnectionTrafficSecrets::Chacha20Poly1305 { key, iv } => {
                (&aead::CHACHA20_POLY1305, key, iv)
            }
            _ => return Err(unsupported("cipher")),
        };
        let key = UnboundKey::new(algorithm, key.as_ref()).map_err(|_| unsupported("key"))?;
        Ok(Key {
            aead: LessSafeKey::new(key),
            iv: iv.as_ref().try_into().map_err(|_| unsupported("nonce"))?,
            sequence,
        })
    }

    /// The IV, combined with the record's sequence number (section 5.3).
    fn next_nonce(&mut self) -> Option<Nonce> {
        let (mut nonce, sequence) = (self.iv, self.sequence.to_be_bytes());
        self.sequence = self.sequence.checked_add(1)?;
        for (byte, mask) in nonce[NONCE_LEN - sequence.len()..].iter_mut().zip(sequence) {
            *byte ^= mask;
        }
        Some(Nonce::assume_unique_for_key(nonce))
    }

    /// Encrypts `out[start..]`, which is room for a header and then the content. Moves `start` behind the record.
    fn seal(&mut self, kind: u8, out: &mut Vec<u8>, start: &mut usize) -> Result<(), Error> {
        out.push(kind);
        let (header, inner) = out[*start..].split_at_mut(HEADER_BYTES);
        assert!(inner.len() <= CONTENT_BYTES_MAX + 1, "{}", inner.len());
        let [high, low] = ((inner.len() + MAX_TAG_LEN) as u16).to_be_bytes();
        header.copy_from_slice(&[APPLICATION_DATA, 3, 3, high, low]);
        let nonce = self.next_nonce().ok_or(Error::EncryptError)?;
        let tag = (self.aead).seal_in_place_separate_tag(nonce, Aad::from(&*header), inner);
        out.extend_from_slice(tag.map_err(|_| Error::EncryptError)?.as_ref());
        *start = out.len();
        Ok(())
    }
}

fn unsupported(what: &str) -> Error {
    Error::General(format!("unsupported TLS {what}"))
}

#[cfg(test)]
mod tests;
