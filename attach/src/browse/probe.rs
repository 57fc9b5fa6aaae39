//! Asks util-linux what a range of an image holds.

use anyhow::{Context, bail};
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};

/// The types of an MBR's extended partition, which only holds other partitions.
const EXTENDED: [&str; 3] = [" 0x5", " 0xf", " 0x85"];

/// blkid's tags, such as `TYPE` and `PTTYPE`. Empty if it recognizes nothing.
pub fn tags(file: &Path, range: &Range<u64>) -> anyhow::Result<BTreeMap<String, String>> {
    let (offset, size) = (
        range.start.to_string(),
        (range.end - range.start).to_string(),
    );
    let arguments = [
        "--probe", "--output", "export", "--offset", &offset, "--size", &size,
    ];
    let text = run("blkid", &arguments, file)?;
    let pairs = text.lines().filter_map(|line| line.split_once('='));
    Ok(pairs
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect())
}

/// The numbers and ranges of the partitions that lie within a disk of so many bytes, if its sectors have this size.
pub fn partitions(
    file: &Path,
    bytes: u64,
    sector_bytes: u32,
) -> anyhow::Result<Vec<(u64, Range<u64>)>> {
    let size = sector_bytes.to_string();
    let arguments = [
        "--raw",
        "--noheadings",
        "--output",
        "NR,START,SECTORS,TYPE",
        "--sector-size",
        &size,
    ];
    // partx counts in units of 512 bytes, whatever the sector size.
    let parse = |line: &str| {
        let mut numbers = line.split(' ').map(|it| it.parse::<u64>().ok());
        let (number, start, count) = (numbers.next()??, numbers.next()??, numbers.next()??);
        let end = start.checked_add(count)?.checked_mul(512)?;
        let is_container = EXTENDED.iter().any(|it| line.ends_with(it));
        (count > 0 && end <= bytes && !is_container).then(|| (number, start * 512..end))
    };
    Ok(run("partx", &arguments, file)?
        .lines()
        .filter_map(parse)
        .collect())
}

/// Both programs fail if they find nothing, so only their output counts. The image's reads are bounded, and so is this.
fn run(program: &str, arguments: &[&str], file: &Path) -> anyhow::Result<String> {
    let path = std::env::var("PATH").unwrap_or_else(|_| "/usr/bin".to_owned());
    let output = Command::new(program)
        .args(arguments)
        .arg(file)
        .env("LC_ALL", "C")
        .env("PATH", format!("{path}:/usr/sbin:/sbin"))
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("{program} can't be run; install it (package util-linux)"))?;
    if output.status.code().is_none() {
        bail!("{program} was stopped ({})", output.status);
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
