//! `cargo run -p tests --bin released-data -- FOLDER SOURCE TO [PART...]`: records a release in the folder TO. FOLDER has its programs, and
//! SOURCE its source tree. The parts `deadlock` and `empty-clone` need a release with that fault, and are recorded only if named.

use std::fs;
use std::path::{Path, absolute};
use tests::released::{
    backups, deadlock, empty_clone, extents, far, handles, interface, keep_data,
};

const PARTS: [&str; 6] = ["interface", "data", "extents", "backups", "far", "handles"];

fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments = Vec::from_iter(arguments.iter().map(String::as_str));
    let [programs, source, to, parts @ ..] = arguments.as_slice() else {
        anyhow::bail!(
            "three arguments: the folder of the released programs, their source tree, and where to write"
        );
    };
    let (programs, to) = (absolute(programs)?, Path::new(to));
    tests::binaries::choose(&programs);
    for part in if parts.is_empty() { &PARTS } else { parts } {
        match *part {
            "interface" => {
                let lines = Vec::from_iter(interface::interface(&programs, Path::new(source)));
                fs::write(to.join("interface.txt"), lines.join("\n") + "\n")?;
            }
            "data" => keep_data(&programs.join("isthmusd"), &to.join("data.tar.xz")),
            "extents" => extents::keep(to),
            "backups" => backups::keep(to),
            "far" => far::keep(to),
            "handles" => handles::keep(to),
            "deadlock" => deadlock::keep(&programs.join("isthmusd"), &to.join("deadlock.tar.xz")),
            "empty-clone" => empty_clone::keep(to),
            _ => anyhow::bail!("{part} is not one of {PARTS:?}, deadlock or empty-clone"),
        }
    }
    Ok(())
}
