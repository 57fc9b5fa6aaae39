//! LUKS2 on top of a volume, by `cryptsetup` (decision 80).
//!
//! * A header is written only to a volume that was read and found to hold only zeroes. No answer of `cryptsetup` leads there.
//! * `luksFormat` never sees the volume. It formats a file in memory, so a failed or killed run leaves the volume empty.
//! * The key reaches `cryptsetup` through a pipe.

use crate::blank;
use crate::device::Device;
use crate::device::loop_device::LoopDevice;
use crate::nbd::allocation::Allocation;
use anyhow::{Context, anyhow, bail, ensure};
use rustix::fs::MemfdFlags;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};
use tracing::info;

/// The first bytes of an encrypted volume.
pub const MAGIC: &[u8] = b"LUKS\xba\xbe";
/// The space before the data; cryptsetup's default.
pub const HEADER_BYTES: u64 = 16 << 20;
/// The part that a new header uses: two copies of the metadata, and one key slot.
const USED_HEADER_BYTES: usize = 512 << 10;
/// The smallest volume that gets a header.
pub const VOLUME_BYTES_MIN: u64 = 2 * HEADER_BYTES;
/// It fits into any pipe.
const KEY_BYTES_MAX: usize = 4096;
/// The default cost is up to 1 GiB of memory, and after a failover a machine unlocks many volumes at once.
const FORMAT: &str = "luksFormat --batch-mode --type=luks2 --cipher=aes-xts-plain64 --key-size=512 --pbkdf=argon2id --pbkdf-memory=65536 --pbkdf-force-iterations=4";
/// The volume's I/O may pause meanwhile.
const LIMIT: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(10);
/// cryptsetup's exit code.
const WRONG_KEY: i32 = 2;

/// A passphrase. It can't be printed.
pub struct Key(Vec<u8>);

impl Key {
    /// Takes all the bytes, even a final newline, as `cryptsetup --key-file` does.
    ///
    /// # Errors
    /// It can't be read, is empty, or is too long.
    pub fn read(source: impl Read) -> io::Result<Key> {
        let mut bytes = Vec::new();
        match source
            .take(KEY_BYTES_MAX as u64 + 1)
            .read_to_end(&mut bytes)?
        {
            1..=KEY_BYTES_MAX => Ok(Key(bytes)),
            _ => Err(io::Error::other(format!(
                "a key must have 1 to {KEY_BYTES_MAX} bytes"
            ))),
        }
    }
}

/// How a volume is unlocked.
pub struct Unlock<'a> {
    /// Whether the mapping refuses writes.
    pub read_only: bool,
    /// Whether an empty volume may get a header: this machine may write, and no other one has the volume.
    pub may_format: &'a dyn Fn() -> bool,
    /// Tells which parts of the volume need not be read.
    pub allocation: &'a dyn Fn() -> Option<Allocation>,
}

/// Creates the mapping `name` on `base`.
pub(crate) fn open(base: Device, name: &str, key: &Key, how: &Unlock<'_>) -> anyhow::Result<()> {
    let path = base.path();
    let sector_bytes = base
        .attribute("queue/logical_block_size")
        .context("its block size is unknown")?;
    format_if_blank(&path, base.bytes()?, sector_bytes.parse()?, key, how)?;
    let path = path.to_string_lossy();
    check_header(&path)?;
    // Outside the keyring, the kernel keeps the key in the mapping, which can then grow without the passphrase.
    let mut words = vec![
        "open",
        "--type=luks2",
        "--allow-discards",
        "--disable-keyring",
        &path,
        name,
    ];
    words.extend(how.read_only.then_some("--readonly"));
    cryptsetup(&words, Some(key))?;
    Ok(())
}

/// Creates the mapping `name` on `base`, also for LUKS1. The kernel removes it once the returned file and all other users have closed it.
pub(crate) fn open_temporarily(
    base: LoopDevice,
    name: &str,
    key: &Key,
) -> io::Result<(File, Device)> {
    let path = Device::Loop(base).path();
    cryptsetup(
        &["open", "--type=luks", &path.to_string_lossy(), name],
        Some(key),
    )?;
    let is_ours = |it: &Device| it.attribute("dm/name").as_deref() == Some(name);
    let opened = Device::all().and_then(|all| {
        let mapping = all
            .into_iter()
            .find(is_ours)
            .ok_or(io::ErrorKind::NotFound)?;
        Ok((File::open(mapping.path())?, mapping))
    });
    cryptsetup(&["close", "--deferred", name], None)?;
    opened
}

/// Checks that the key would unlock a volume of so many bytes, on a copy of its header. `read` fills a buffer from an offset.
///
/// # Errors
/// Why it would not.
pub fn check_key(
    key: &Key,
    bytes: u64,
    may_format: bool,
    mut read: impl FnMut(u64, &mut [u8]) -> io::Result<()>,
) -> anyhow::Result<()> {
    let (copy, path) = file_in_memory()?;
    let (mut piece, mut is_blank) = (vec![0; USED_HEADER_BYTES], true);
    for at in (0..HEADER_BYTES.min(bytes)).step_by(USED_HEADER_BYTES) {
        let piece = &mut piece[..(bytes - at).min(USED_HEADER_BYTES as u64) as usize];
        match read(at, piece) {
            Ok(()) => copy.write_all_at(piece, at)?,
            Err(error) if at == 0 => return Err(error).context("its header can't be read"),
            // Most of the header is unused.
            Err(_) => break,
        }
        is_blank &= piece.iter().all(|it| *it == 0);
    }
    if is_blank {
        ensure!(
            may_format && bytes >= VOLUME_BYTES_MIN,
            "it has no LUKS header, and gets one only if it is writable, not shared, and at least 32 MiB"
        );
    } else {
        check_header(&path)?;
        cryptsetup(
            &["open", "--type=luks2", "--test-passphrase", &path],
            Some(key),
        )?;
    }
    File::open("/dev/mapper/control").context("this machine's kernel has no device mapper")?;
    Ok(())
}

fn check_header(path: &str) -> anyhow::Result<()> {
    cryptsetup(&["isLuks", "--type=luks2", path], None).map(drop).map_err(|error| match error.kind() {
        io::ErrorKind::Other => anyhow!(
            "it is not empty, and has no readable LUKS2 header. Nothing was changed. If it is not encrypted, use it without a key; if its header is damaged, restore a snapshot or a copy of the header ({error})"
        ),
        _ => error.into(),
    })
}

/// Writes a header to a device of so many bytes, if all of them are zero.
///
/// # Errors
/// It can't be read, or it is blank and can't be formatted.
pub fn format_if_blank(
    path: &Path,
    bytes: u64,
    sector_bytes: u32,
    key: &Key,
    how: &Unlock<'_>,
) -> anyhow::Result<()> {
    let device = File::open(path)?;
    let is_blank = |end, allocation| match blank::first_byte(&device, 0..end, allocation) {
        Ok(first) => Ok(first.is_none()),
        Err((at, error)) => Err(anyhow!(
            "it can't be read at byte {at} ({error}). Nothing was changed; see domain-ctl explain volume"
        )),
    };
    if !is_blank(4096, None)? {
        return Ok(());
    }
    // Asked before the proof: another machine could otherwise format the volume, and leave, in between.
    let may_format = !how.read_only && (how.may_format)();
    if !is_blank(bytes, (how.allocation)())? {
        return Ok(());
    }
    if !may_format {
        bail!(
            "it is empty, and gets its LUKS header only while it is writable and not shared: attach it that way once"
        );
    }
    ensure!(
        bytes >= VOLUME_BYTES_MIN,
        "the LUKS header takes 16 MiB: expand the volume to at least 32 MiB"
    );
    info!(device = %path.display(), "the volume is empty: creating a LUKS2 header");
    let header = new_header(sector_bytes, key)?;
    let device = File::options().write(true).open(path)?;
    device
        .write_all_at(&header, 0)
        .and_then(|()| device.sync_all())
        .context("its new header can't be written")
}

fn new_header(sector_bytes: u32, key: &Key) -> io::Result<Vec<u8>> {
    let (draft, path) = file_in_memory()?;
    let words = format!(
        "{FORMAT} --sector-size={sector_bytes} --offset={} {path}",
        HEADER_BYTES / 512
    );
    cryptsetup(&Vec::from_iter(words.split(' ')), Some(key))?;
    let mut header = vec![0; USED_HEADER_BYTES];
    draft.read_exact_at(&mut header, 0)?;
    Ok(header)
}

/// An empty volume of the least size, and the path by which `cryptsetup` opens it.
fn file_in_memory() -> io::Result<(File, String)> {
    let file = File::from(rustix::fs::memfd_create(
        "luks-header",
        MemfdFlags::CLOEXEC,
    )?);
    file.set_len(VOLUME_BYTES_MIN)?;
    let path = format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd());
    Ok((file, path))
}

/// Grows a mapping to the end of its base device.
pub(crate) fn resize(mapping: Device) -> io::Result<()> {
    let name = mapping
        .attribute("dm/name")
        .ok_or(io::ErrorKind::NotFound)?;
    cryptsetup(&["resize", "--disable-keyring", &name], None).map(drop)
}

/// The byte of the base device at which a mapping begins. A header that was made by hand may have any size.
///
/// # Errors
/// `cryptsetup` does not tell.
pub fn data_offset(mapping: Device) -> io::Result<u64> {
    let name = mapping
        .attribute("dm/name")
        .ok_or(io::ErrorKind::NotFound)?;
    let status = cryptsetup(&["status", &name], None)?;
    let sectors = status
        .split_whitespace()
        .skip_while(|it| *it != "offset:")
        .nth(1);
    let bytes = sectors.and_then(|it| it.parse::<u64>().ok()?.checked_mul(512));
    bytes.ok_or_else(|| io::Error::other("cryptsetup status shows no offset"))
}

/// Returns its output, which is a few lines. The error's kind is `Other` if it ran and failed.
fn cryptsetup(words: &[&str], key: Option<&Key>) -> io::Result<String> {
    let (input, mut pipe) = io::pipe()?;
    pipe.write_all(key.map_or(&[], |it| &it.0))?;
    drop(pipe);
    let path = std::env::var("PATH").unwrap_or_else(|_| "/usr/bin".to_owned());
    let child = Command::new("cryptsetup")
        .args(words)
        .args(key.map(|_| "--key-file=-"))
        .env("LC_ALL", "C")
        .env("PATH", format!("{path}:/usr/sbin:/sbin"))
        .stdin(input)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    let mut child = child.map_err(|error| {
        let text = format!("cryptsetup can't be run: {error}; install it (package cryptsetup-bin)");
        io::Error::new(error.kind(), text)
    })?;
    let (action, end) = (words[0], Instant::now() + LIMIT);
    while child.try_wait()?.is_none() {
        if Instant::now() > end {
            // It ends only once its I/O does, so it is not waited for.
            let _ = child.kill();
            let text = format!("cryptsetup {action} did not finish within {LIMIT:?}");
            return Err(io::Error::new(io::ErrorKind::TimedOut, text));
        }
        thread::sleep(PAUSE);
    }
    let output = child.wait_with_output()?;
    let complaints = String::from_utf8_lossy(&output.stderr).replace('\n', " ");
    match output.status.code() {
        Some(0) => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        Some(WRONG_KEY) if action == "open" => Err(io::Error::other(
            "the key is wrong. Nothing was changed. Use the key that the volume, or its original, was encrypted with; a final newline is part of a key",
        )),
        _ => Err(io::Error::other(format!(
            "cryptsetup {action}: {complaints}{}",
            output.status
        ))),
    }
}
