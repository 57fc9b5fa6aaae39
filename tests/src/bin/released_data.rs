//! `cargo run -p tests --bin released-data -- FOLDER SOURCE TO [deadlock]`: keeps what a released version leaves to later ones. FOLDER has its
//! programs, and SOURCE its source tree. It writes `TO/data.tar.xz` (data directories of nodes that were killed at work) and `TO/interface.txt`;
//! with `deadlock`, only `TO/deadlock.tar.xz`.

use std::fs;
use std::path::{Path, absolute};
use tests::released::{deadlock, interface, keep_data};

fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.as_slice() {
        [programs, source, to] => {
            let (programs, to) = (absolute(programs)?, Path::new(to));
            let lines = Vec::from_iter(interface::interface(&programs, Path::new(source)));
            fs::write(to.join("interface.txt"), lines.join("\n") + "\n")?;
            keep_data(&programs.join("isthmusd"), &to.join("data.tar.xz"));
        }
        [programs, _, to, what] if what == "deadlock" => {
            let file = Path::new(to).join("deadlock.tar.xz");
            deadlock::keep(&absolute(programs)?.join("isthmusd"), &file);
        }
        _ => anyhow::bail!(
            "three arguments: the folder of the released programs, their source tree, and where to write"
        ),
    }
    Ok(())
}
