//! The sectors that were written on top of an image, in a temporary file.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

const SECTOR_BYTES: u64 = 512;
/// Twice the largest log of XFS.
const BYTES_MAX: u64 = 4 << 30;

pub struct Overlay {
    file: File,
    /// By a sector's offset in the image: its offset in the file, which is dense so that any image size fits.
    places: BTreeMap<u64, u64>,
}

impl Overlay {
    pub fn new(file: File) -> Overlay {
        let places = BTreeMap::new();
        Overlay { file, places }
    }

    /// Writes whole sectors.
    pub fn write(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        if !(offset | data.len() as u64).is_multiple_of(SECTOR_BYTES) {
            return Err(rustix::io::Errno::INVAL.into());
        }
        let offsets = (offset..).step_by(SECTOR_BYTES as usize);
        for (offset, sector) in offsets.zip(data.chunks(SECTOR_BYTES as usize)) {
            let end = self.places.len() as u64 * SECTOR_BYTES;
            let place = self.places.get(&offset).copied().unwrap_or(end);
            if place >= BYTES_MAX {
                return Err(rustix::io::Errno::NOSPC.into());
            }
            self.file.write_all_at(sector, place)?;
            self.places.insert(offset, place);
        }
        Ok(())
    }

    /// Replaces the written sectors in `data`, which holds whole sectors of the image from `offset` on.
    pub fn apply(&self, offset: u64, data: &mut [u8]) -> io::Result<()> {
        for (sector, place) in self.places.range(offset..offset + data.len() as u64) {
            let into = &mut data[(sector - offset) as usize..][..SECTOR_BYTES as usize];
            self.file.read_exact_at(into, *place)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_has_the_last_write_of_each_sector_and_the_image_elsewhere() {
        let mut overlay = Overlay::new(tempfile::tempfile().unwrap());
        let far = 60 << 40;
        overlay.write(far + 512, &[1; 1536]).unwrap();
        overlay.write(far + 1024, &[2; 512]).unwrap();
        assert!(overlay.write(far + 1, &[3; 512]).is_err());
        let mut data = [9; 2560];
        overlay.apply(far, &mut data).unwrap();
        assert_eq!(data[..], [9, 1, 2, 1, 9].map(|it| [it; 512]).concat());
        assert_eq!(overlay.file.metadata().unwrap().len(), 1536);
    }
}
