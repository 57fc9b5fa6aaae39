//! A [`Disk`] that opens files read-only, and keeps all changes in memory. Recovery can run on it without touching the directory.

use isthmus_journal::{Disk, DiskBusy, DiskOp, Done, FileId, OpId};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

const PAGE_BYTES: u64 = 4096;
/// A node may have 60,000 files.
const OPEN_FILES_MAX: usize = 64;

/// A data directory, and the changes on top of it. Operations complete when they are submitted.
#[derive(Debug)]
pub struct Overlay {
    root: PathBuf,
    files: Vec<Changed>,
    ids: BTreeMap<String, FileId>,
    open: BTreeMap<FileId, File>,
    done: Vec<(OpId, io::Result<Done>)>,
}

#[derive(Debug)]
struct Changed {
    path: PathBuf,
    length: u64,
    /// Bytes of the real file that still count.
    real_length: u64,
    pages: BTreeMap<u64, Vec<u8>>,
}

impl Overlay {
    pub fn new(root: &Path) -> Overlay {
        Overlay {
            root: root.to_owned(),
            files: Vec::new(),
            ids: BTreeMap::new(),
            open: BTreeMap::new(),
            done: Vec::new(),
        }
    }

    fn add(&mut self, path: &str, length: u64, real_length: u64) -> io::Result<FileId> {
        let id = FileId(u32::try_from(self.files.len()).map_err(io::Error::other)?);
        self.files.push(Changed {
            path: self.root.join(path),
            length,
            real_length,
            pages: BTreeMap::new(),
        });
        self.ids.insert(path.to_owned(), id);
        Ok(id)
    }

    fn read_real(&mut self, id: FileId, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let file = &self.files[id.0 as usize];
        let real = (file.real_length.saturating_sub(offset)).min(buffer.len() as u64) as usize;
        buffer[real..].fill(0);
        if real == 0 {
            return Ok(());
        }
        if !self.open.contains_key(&id) {
            if self.open.len() == OPEN_FILES_MAX {
                self.open.clear();
            }
            self.open.insert(id, File::open(&file.path)?);
        }
        self.open[&id].read_exact_at(&mut buffer[..real], offset)
    }

    fn run(&mut self, op: DiskOp) -> io::Result<Done> {
        match op {
            DiskOp::Read {
                file,
                offset,
                length,
            } => {
                let mut buffer = vec![0; length];
                self.read_now(file, offset, &mut buffer)?;
                return Ok(Done::Read(buffer.into()));
            }
            DiskOp::Write {
                file,
                offset,
                parts,
                ..
            } => self.write_now(file, offset, &parts.concat())?,
            // Only free slots are punched, and a store reads none of their blocks before it has written them.
            DiskOp::Sync { .. } | DiskOp::Punch { .. } => {}
        }
        Ok(Done::Finished)
    }
}

/// For each page that the bytes touch: its number, their part of the page, and its part of the bytes.
fn pages(offset: u64, bytes: usize) -> impl Iterator<Item = (u64, Range<usize>, Range<usize>)> {
    let end = offset + bytes as u64;
    (offset / PAGE_BYTES..end.div_ceil(PAGE_BYTES)).map(move |page| {
        let base = page * PAGE_BYTES;
        let (from, to) = (offset.max(base), end.min(base + PAGE_BYTES));
        let within = |start: u64| (from - start) as usize..(to - start) as usize;
        (page, within(base), within(offset))
    })
}

impl Disk for Overlay {
    fn open(&mut self, path: &str) -> io::Result<FileId> {
        if let Some(id) = self.ids.get(path) {
            return Ok(*id);
        }
        let length = File::open(self.root.join(path))?.metadata()?.len();
        self.add(path, length, length)
    }

    fn create(&mut self, path: &str, bytes: u64, _: bool) -> io::Result<FileId> {
        self.add(path, bytes, 0)
    }

    fn resize(&mut self, file: FileId, bytes: u64, _: bool) -> io::Result<()> {
        let file = &mut self.files[file.0 as usize];
        (file.length, file.real_length) = (bytes, file.real_length.min(bytes));
        file.pages.split_off(&bytes.div_ceil(PAGE_BYTES));
        Ok(())
    }

    fn reserve(&mut self, _: FileId, _: u64, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn length(&mut self, file: FileId) -> io::Result<u64> {
        Ok(self.files[file.0 as usize].length)
    }

    fn remove(&mut self, _: &str) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn list(&mut self, folder: &str) -> io::Result<Vec<String>> {
        let entries = match std::fs::read_dir(self.root.join(folder)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        let mut names = names.collect::<io::Result<Vec<String>>>()?;
        names.sort();
        Ok(names)
    }

    fn read_now(&mut self, file: FileId, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let real = self.read_real(file, offset, buffer);
        let mut is_all_changed = true;
        for (page, in_page, in_buffer) in pages(offset, buffer.len()) {
            match self.files[file.0 as usize].pages.get(&page) {
                Some(page) => buffer[in_buffer].copy_from_slice(&page[in_page]),
                None => is_all_changed = false,
            }
        }
        // A bad sector that was written since does not count.
        if is_all_changed { Ok(()) } else { real }
    }

    fn write_now(&mut self, file: FileId, offset: u64, data: &[u8]) -> io::Result<()> {
        for (number, in_page, in_data) in pages(offset, data.len()) {
            let mut page = vec![0; PAGE_BYTES as usize];
            if in_page.len() < page.len() {
                self.read_now(file, number * PAGE_BYTES, &mut page)?;
            }
            page[in_page].copy_from_slice(&data[in_data]);
            self.files[file.0 as usize].pages.insert(number, page);
        }
        let file = &mut self.files[file.0 as usize];
        file.length = file.length.max(offset + data.len() as u64);
        Ok(())
    }

    fn submit(&mut self, id: OpId, op: DiskOp) -> Result<(), DiskBusy> {
        let result = self.run(op);
        self.done.push((id, result));
        Ok(())
    }

    fn completed(&mut self, out: &mut Vec<(OpId, io::Result<Done>)>) {
        out.append(&mut self.done);
    }
}
