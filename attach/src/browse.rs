//! Mounts an image that never changes, such as a snapshot or a backup, so that its files can be copied (decision 95).
//!
//! ```text
//! read-only mount ──▶ [dm-crypt] ──▶ loop device ──▶ FUSE file (`image`) ──▶ `overlay` ──▶ `cache` ──▶ the caller's reads
//! ```
//! Invariants:
//! * Writes, such as a journal's replay, reach only the overlay.
//! * Each layer is held only by the one above it. So unmounting frees all of them, even after a crash of the serving process.
//!
//! Reading order: [`image`], `overlay`, `cache`, `probe`, [`content`].

mod cache;
pub mod content;
pub mod image;
mod overlay;
mod probe;
