//! Runs in a guest: writes numbered blocks to its disks and reads older ones back, until a line arrives on the console.
//!
//! Write `n` fills block `n % 256` with `n`. Each one is reported, so the host can time the pauses, which the guest's clock does not see.
//! `vda` is written synchronously. `vdb`, if there is one, is never flushed.
//!
//! With the argument `resume`, it checks and continues the numbers of an earlier boot, and pauses between writes.

use rustix::fs::OFlags;
use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::thread;
use std::time::Duration;

const BLOCKS: u64 = 256;
const PAUSE: Duration = Duration::from_millis(30);

#[derive(PartialEq)]
#[repr(align(4096))]
struct Block([[u8; 8]; 512]);

impl Block {
    fn of(number: u64) -> Block {
        Block([number.to_le_bytes(); 512])
    }
}

struct Disk(File);

impl Disk {
    fn open(path: &str, flags: OFlags) -> io::Result<Disk> {
        let flags = (OFlags::DIRECT | flags).bits().cast_signed();
        let mut options = File::options();
        options.read(true).write(true).custom_flags(flags);
        options.open(path).map(Disk)
    }

    fn write(&self, number: u64) -> io::Result<()> {
        self.0
            .write_all_at(Block::of(number).0.as_flattened(), number % BLOCKS * 4096)
    }

    fn read(&self, number: u64) -> io::Result<Block> {
        let mut found = Block::of(0);
        self.0
            .read_exact_at(found.0.as_flattened_mut(), number % BLOCKS * 4096)?;
        Ok(found)
    }

    fn verify(&self, number: u64) -> io::Result<()> {
        if self.read(number)? != Block::of(number) {
            return Err(io::Error::other(format!("write {number} is lost")));
        }
        Ok(())
    }

    /// The newest write's number, after verifying all that it has not overwritten.
    fn newest(&self) -> io::Result<u64> {
        let mut newest = 0;
        for block in 0..BLOCKS {
            newest = newest.max(u64::from_le_bytes(self.read(block)?.0[0]));
        }
        (newest.saturating_sub(BLOCKS) + 1..=newest).try_for_each(|it| self.verify(it))?;
        Ok(newest)
    }
}

fn main() -> io::Result<()> {
    let resumes = std::env::args().any(|it| it == "resume");
    let mut disks = vec![Disk::open("/dev/vda", OFlags::SYNC)?];
    if Path::new("/dev/vdb").exists() {
        disks.push(Disk::open("/dev/vdb", OFlags::empty())?);
    }
    let mut last = 0;
    if resumes {
        let newest: io::Result<Vec<u64>> = disks.iter().map(Disk::newest).collect();
        last = newest?.into_iter().min().unwrap_or_default();
        println!("found {last}");
    }
    let console = thread::spawn(|| io::stdin().read_line(&mut String::new()));
    for number in (last + 1..u64::MAX).take_while(|_| !console.is_finished()) {
        for disk in &disks {
            disk.write(number)?;
            for age in [1, BLOCKS - 1].into_iter().filter(|it| *it < number) {
                disk.verify(number - age)?;
            }
        }
        println!("w {number}");
        last = number;
        if resumes {
            thread::park_timeout(PAUSE);
        }
    }
    // The console's echo of the line may have garbled the last report.
    println!("\nw {last}\nall is well");
    Ok(())
}
