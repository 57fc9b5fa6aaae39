//! Proves that a range of a device holds only zeroes. Nothing is formatted without this proof.

use crate::nbd::allocation::{Allocation, Run};
use rustix::fs::Advice;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use tracing::info;

/// Bytes that are read at once.
const PIECE_BYTES: usize = 1 << 20;

static ZEROES: [u8; PIECE_BYTES] = [0; PIECE_BYTES];

/// The first byte that is not zero. `allocation` says which parts need not be read.
///
/// # Errors
/// The offset at which reading failed, and why.
pub fn first_byte(
    file: &File,
    range: Range<u64>,
    mut allocation: Option<Allocation>,
) -> Result<Option<u64>, (u64, io::Error)> {
    let mut piece = vec![0; PIECE_BYTES];
    let mut at = range.start;
    // Writes through a mapping, or from another machine, bypass this device's page cache.
    rustix::fs::fadvise(file, 0, None, Advice::DontNeed).map_err(|error| (at, error.into()))?;
    while at < range.end {
        let run = run_at(&mut allocation, at, range.end);
        while !run.is_zero && at < run.end {
            let length =
                usize::try_from(run.end - at).map_or(PIECE_BYTES, |left| left.min(PIECE_BYTES));
            match file.read_at(&mut piece[..length], at) {
                Ok(0) => return Err((at, io::ErrorKind::UnexpectedEof.into())),
                Ok(count) if piece[..count] == ZEROES[..count] => at += count as u64,
                Ok(count) => {
                    let first = piece[..count].iter().position(|byte| *byte != 0);
                    return Ok(Some(at + first.unwrap_or_default() as u64));
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err((at, error)),
            }
        }
        at = run.end;
    }
    Ok(None)
}

/// What is known to be zeroes is so; all else may hold anything.
pub fn run_at(allocation: &mut Option<Allocation>, at: u64, bytes: u64) -> Run {
    let to_the_end = Run {
        end: bytes,
        is_zero: false,
    };
    let Some(known) = allocation else {
        return to_the_end;
    };
    match known.run_at(at) {
        Ok(run) => Run {
            end: run.end.min(bytes),
            ..run
        },
        Err(error) => {
            info!(at, %error, "block allocation is unavailable: reading the whole volume");
            *allocation = None;
            to_the_end
        }
    }
}
