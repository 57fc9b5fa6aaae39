//! One site of a bare server, which `bench-compare` starts: `bench-bare SERVER FILE BYTES PORT [MIRROR-PORT]`.

use anyhow::bail;
use bench::bare;
use bench::server::Rival;
use std::path::Path;

fn main() -> anyhow::Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [name, file, bytes, port, mirror @ ..] = &words[..] else {
        bail!("usage: bench-bare SERVER FILE BYTES PORT [MIRROR-PORT]");
    };
    let Some(Rival::Bare(layout)) = Rival::ALL.into_iter().find(|it| it.name() == name) else {
        bail!("there is no bare server {name}");
    };
    let mirror = mirror.first().map(|port| port.parse()).transpose()?;
    let (bytes, port) = (bytes.parse()?, port.parse()?);
    Ok(bare::serve(layout, Path::new(file), bytes, port, mirror)?)
}
