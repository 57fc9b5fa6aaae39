//! Finds a single flipped bit from a CRC-32 mismatch (decision 60).
//!
//! A CRC is linear, so the XOR of the stored and the computed checksum (the *syndrome*) depends only on which bits changed. Other damage
//! to `n` bits passes for one flipped bit with a chance of `n / 2^32`, so callers limit the length or check the result in another way.

/// The longest message that [`correct`] may be trusted with, if it is known to have been written completely: the chance is 1 in 2,048.
pub const CORRECTED_BYTES_MAX: usize = 256 << 10;

/// CRC-32's polynomial, reflected.
const POLYNOMIAL: u32 = 0xedb8_8320;

/// Flips the bit of `message` that explains `syndrome`. Returns whether there is one.
pub fn correct(message: &mut [u8], syndrome: u32) -> bool {
    let mut of_bit = 1_u32;
    for bit in (0..message.len() * 8).rev() {
        of_bit = (of_bit >> 1) ^ (POLYNOMIAL * (of_bit & 1));
        if of_bit == syndrome {
            message[bit / 8] ^= 1 << (bit % 8);
            return true;
        }
    }
    false
}

/// The first result that `decode` gives for `bytes` with one of the bits of its first `within` bytes flipped. For short headers.
pub fn search<T>(bytes: &[u8], within: usize, decode: impl Fn(&[u8]) -> Option<T>) -> Option<T> {
    let mut bytes = bytes.to_vec();
    (0..within.min(bytes.len()) * 8).find_map(|bit| {
        bytes[bit / 8] ^= 1 << (bit % 8);
        let decoded = decode(&bytes);
        bytes[bit / 8] ^= 1 << (bit % 8);
        decoded
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_single_bit_is_corrected_and_no_pair_of_bits() {
        let message: Vec<u8> = (0..200).collect();
        let syndrome = |bytes: &[u8]| crc32fast::hash(bytes) ^ crc32fast::hash(&message);
        for bit in 0..message.len() * 8 {
            let mut bytes = message.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let mut twice = bytes.clone();
            twice[(bit / 8 + 7) % 200] ^= 4;
            let (one, two) = (syndrome(&bytes), syndrome(&twice));
            assert!(correct(&mut bytes, one) && bytes == message, "bit {bit}");
            assert!(!correct(&mut twice, two), "bit {bit}");
        }
    }
}
