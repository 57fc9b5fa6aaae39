//! A volume in memory, as an image and as a target.

use bytes::Bytes;
use isthmus_transfer::{Change, Changes, Image, Target, VolumeError};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

pub const KIB: u64 = 1 << 10;
pub const MIB: u64 = 1 << 20;
const BLOCK: usize = 4096;

/// Called with the offset before each read or write.
pub type Hook = Arc<dyn Fn(u64) -> Result<(), VolumeError> + Send + Sync>;

#[derive(Clone, Default)]
pub struct Disk {
    pub data: Vec<u8>,
    /// Older contents, by snapshot id.
    pub snapshots: BTreeMap<u64, Arc<Vec<u8>>>,
    /// Bytes read or written, shared among clones.
    pub moved: Arc<AtomicU64>,
    pub hook: Option<Hook>,
    /// Reads from this offset on never return.
    pub hangs_at: Option<u64>,
    pub reached: u64,
    pub is_flushed: bool,
}

/// Incompressible, and different for each seed.
pub fn noise(seed: u64, data: &mut [u8]) {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    for word in data.as_chunks_mut::<8>().0 {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        *word = state.to_le_bytes();
    }
}

impl Disk {
    pub fn empty(bytes: u64) -> Self {
        Self {
            data: vec![0; bytes as usize],
            ..Self::default()
        }
    }

    pub fn full(bytes: u64, seed: u64) -> Self {
        let mut disk = Self::empty(bytes);
        noise(seed, &mut disk.data);
        disk
    }

    pub fn at(&mut self, range: Range<u64>) -> &mut [u8] {
        &mut self.data[range.start as usize..range.end as usize]
    }

    pub fn snapshot(&mut self, id: u64) {
        self.snapshots.insert(id, Arc::new(self.data.clone()));
    }

    pub fn take_moved(&self) -> u64 {
        self.moved.swap(0, Relaxed)
    }

    fn touch(&self, offset: u64, length: u64) -> Result<(), VolumeError> {
        assert!((offset | length).is_multiple_of(BLOCK as u64) && length > 0);
        assert!(offset >= self.reached, "{offset} is below {}", self.reached);
        self.hook.as_ref().map_or(Ok(()), |hook| hook(offset))
    }
}

impl Image for Disk {
    fn bytes(&self) -> u64 {
        self.data.len() as u64
    }

    async fn changes(&self, base: Option<u64>, offset: u64) -> Result<Changes, VolumeError> {
        let old: &[u8] = match base {
            Some(id) => self
                .snapshots
                .get(&id)
                .ok_or(VolumeError::NoBase("gone".into()))?,
            None => &[],
        };
        // Pages end inside chunks.
        let end = self.bytes().min(offset + 100 * BLOCK as u64);
        let change = |at: u64| {
            let range = at as usize..at as usize + BLOCK;
            let (new, old) = (
                &self.data[range.clone()],
                old.get(range).unwrap_or(&[0; BLOCK]),
            );
            (new != old).then(|| Change {
                offset: at,
                length: BLOCK as u64,
                is_zero: new == [0; BLOCK],
            })
        };
        let ranges = (offset..end).step_by(BLOCK).filter_map(change).collect();
        Ok(Changes {
            ranges,
            next: (end < self.bytes()).then_some(end),
        })
    }

    async fn read(&self, offset: u64, length: u64) -> Result<Bytes, VolumeError> {
        assert!(length <= MIB);
        self.touch(offset, length)?;
        if self.hangs_at.is_some_and(|at| offset >= at) {
            std::future::pending::<()>().await;
        }
        self.moved.fetch_add(length, Relaxed);
        Ok(Bytes::copy_from_slice(
            &self.data[offset as usize..][..length as usize],
        ))
    }
}

impl Target for Disk {
    async fn write(&mut self, offset: u64, data: Bytes) -> Result<(), VolumeError> {
        assert!(
            data.chunks(BLOCK).all(|it| it != [0; BLOCK]),
            "zeroes were written"
        );
        self.touch(offset, data.len() as u64)?;
        self.moved.fetch_add(data.len() as u64, Relaxed);
        self.at(offset..offset + data.len() as u64)
            .copy_from_slice(&data);
        self.is_flushed = false;
        Ok(())
    }

    async fn zero(&mut self, offset: u64, length: u64) -> Result<(), VolumeError> {
        self.touch(offset, length)?;
        self.at(offset..offset + length).fill(0);
        self.is_flushed = false;
        Ok(())
    }

    async fn reached(&mut self, offset: u64) -> Result<(), VolumeError> {
        assert!(offset >= self.reached && offset <= self.bytes());
        self.reached = offset;
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), VolumeError> {
        self.is_flushed = true;
        Ok(())
    }
}

/// Fails all requests from an offset on.
pub fn unavailable_at(first: u64) -> Hook {
    Arc::new(move |offset| match offset < first {
        true => Ok(()),
        false => Err(VolumeError::Unavailable("failover".into())),
    })
}
