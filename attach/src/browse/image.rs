//! Serves an image as one writable file, by FUSE.

use super::cache::Cache;
use super::overlay::Overlay;
use fuser::{
    Errno, FileAttr, FileHandle, FileType, Filesystem, INodeNo, InitFlags, KernelConfig, LockOwner,
    MountOption, OpenFlags, ReplyAttr, ReplyData, ReplyWrite, Request, WriteFlags,
};
use parking_lot::Mutex;
use rustix::fs::{Mode, OFlags};
use rustix::mount::UnmountFlags;
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

/// The caller's reads are aligned to this, and so is the image's size.
pub const BLOCK_BYTES: u64 = 4096;
/// Begins the problem that is logged when a write is lost. A journal may then be half replayed.
pub const OVERLAY_FAILED: &str = "can't write to the temporary file";
/// Reads at once.
const READERS: usize = 4;

/// The image's content.
pub trait Source: Sync {
    /// Its size.
    fn bytes(&self) -> u64;

    /// Tries once to read a range of up to 512 KiB, and logs no failure.
    fn try_read(&self, offset: u64, length: u64) -> Option<Vec<u8>>;

    /// Reads a range after a failed try, within a bounded time; none for an I/O error.
    fn read(&self, offset: u64, length: u64) -> Option<Vec<u8>>;

    /// Tells the user why a request has failed.
    fn log(&self, problem: &str);
}

struct ImageFile {
    bytes: u64,
    /// The kernel bounds the requests in flight, and so this queue.
    queue: mpsc::Sender<Work>,
    overlay: Arc<Mutex<Overlay>>,
}

enum Work {
    Read(u64, u64, ReplyData),
    Log(String),
}

/// Mounts the image on the file `at`, and serves it until nothing uses it any more. `name` is its source in the list of mounts.
///
/// # Errors
/// If the overlay can't be created in the folder `scratch`, or FUSE fails.
pub fn serve(
    source: &impl Source,
    (at, name): (&Path, &Path),
    scratch: &Path,
    on_mounted: impl FnOnce(),
) -> io::Result<()> {
    let about = |what: String| move |error: io::Error| io::Error::other(format!("{what}: {error}"));
    let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
    let file = rustix::fs::open(scratch, flags, Mode::RUSR | Mode::WUSR).map_err(io::Error::from);
    let what = format!(
        "can't create a temporary file in {} (TMPDIR)",
        scratch.display()
    );
    let overlay = Arc::new(Mutex::new(Overlay::new(file.map_err(about(what))?.into())));
    let (queue, work) = mpsc::channel();
    let image = ImageFile {
        bytes: source.bytes(),
        queue,
        overlay: Arc::clone(&overlay),
    };
    let mut config = fuser::Config::default();
    config.mount_options = vec![MountOption::FSName(name.display().to_string())];
    File::create(at)?;
    let session = fuser::Session::new(image, at, &config);
    let session = session.map_err(about("this machine can't use FUSE".to_owned()))?;
    let work = Mutex::new(work);
    let cache = Cache::new(source.bytes(), |at, length| source.try_read(at, length));
    let read = |at, length| cache.read(at, length).or_else(|| source.read(at, length));
    thread::scope(|scope| {
        for _ in 0..READERS {
            scope.spawn(|| {
                let next = || work.lock().recv().ok();
                std::iter::from_fn(next).for_each(|it| answer(source, read, &overlay, it));
            });
        }
        on_mounted();
        session.run()
    })
}

/// Takes the file out of the tree. From now on, only its users keep it alive.
pub fn hide(at: &Path) {
    // It fails only if the file is not mounted.
    let _ = rustix::mount::unmount(at, UnmountFlags::DETACH);
}

fn answer(
    source: &impl Source,
    read: impl Fn(u64, u64) -> Option<Vec<u8>>,
    overlay: &Mutex<Overlay>,
    work: Work,
) {
    let (offset, length, reply) = match work {
        Work::Read(offset, length, reply) => (offset, length, reply),
        Work::Log(problem) => return source.log(&problem),
    };
    let start = offset - offset % BLOCK_BYTES;
    let whole = (offset + length).next_multiple_of(BLOCK_BYTES) - start;
    let Some(mut data) = read(start, whole).filter(|it| it.len() as u64 == whole) else {
        return reply.error(Errno::EIO);
    };
    match overlay.lock().apply(start, &mut data) {
        Ok(()) => reply.data(&data[(offset - start) as usize..][..length as usize]),
        Err(error) => {
            source.log(&format!("can't read the temporary file: {error}"));
            reply.error(Errno::EIO);
        }
    }
}

impl Filesystem for ImageFile {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // Without these, reads are only slower.
        let _ = config.set_max_write(512 << 10);
        for flag in [InitFlags::FUSE_ASYNC_DIO, InitFlags::FUSE_MAX_PAGES] {
            let _ = config.add_capabilities(flag);
        }
        Ok(())
    }

    fn getattr(&self, _: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let attributes = FileAttr {
            ino: inode,
            size: self.bytes,
            blocks: self.bytes / 512,
            atime: UNIX_EPOCH,
            mtime: UNIX_EPOCH,
            ctime: UNIX_EPOCH,
            crtime: UNIX_EPOCH,
            kind: FileType::RegularFile,
            perm: 0o600,
            nlink: 1,
            uid: 0,
            gid: 0,
            rdev: 0,
            blksize: BLOCK_BYTES as u32,
            flags: 0,
        };
        reply.attr(&Duration::from_secs(3600), &attributes);
    }

    fn read(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        match self.bytes.saturating_sub(offset).min(size.into()) {
            0 => reply.data(&[]),
            // A dropped reply is an I/O error.
            length => drop(self.queue.send(Work::Read(offset, length, reply))),
        }
    }

    fn write(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        if offset.saturating_add(data.len() as u64) > self.bytes {
            return reply.error(Errno::ENOSPC);
        }
        match self.overlay.lock().write(offset, data) {
            Ok(()) => reply.written(data.len() as u32),
            Err(error) => {
                let problem = format!("{OVERLAY_FAILED}: {error}");
                drop(self.queue.send(Work::Log(problem)));
                reply.error(Errno::EIO);
            }
        }
    }
}
