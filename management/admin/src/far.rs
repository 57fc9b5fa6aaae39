//! The handlers for far copies (decision 74): `pairing` and `protections` for operators, `verifying`, and `serving` for peers.

mod pairing;
mod protections;
pub mod serving;
mod shared;
mod verifying;
