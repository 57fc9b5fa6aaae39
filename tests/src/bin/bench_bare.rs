//! One site of the server `bare`, which `bench-compare` starts: `bench-bare FILE BYTES PORT [MIRROR-PORT]`.

use anyhow::bail;
use std::path::Path;

fn main() -> anyhow::Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [file, bytes, port, mirror @ ..] = &words[..] else {
        bail!("usage: bench-bare FILE BYTES PORT [MIRROR-PORT]");
    };
    let mirror = mirror.first().map(|port| port.parse()).transpose()?;
    let (bytes, port) = (bytes.parse()?, port.parse()?);
    Ok(tests::bench::bare::serve(
        Path::new(file),
        bytes,
        port,
        mirror,
    )?)
}
