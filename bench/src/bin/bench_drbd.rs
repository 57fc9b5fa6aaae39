//! Compares Isthmus with DRBD in emulated guests, and prints what a write costs as two tables in Markdown.
//!
//! `bench-drbd [--profile FILE]`: the file gets the functions with the most instructions. It needs Debian 12 with `qemu-system-x86`,
//! `faketime`, `nbd-client`, `iproute2` and a C compiler, and downloads Debian's kernel and `drbd-utils` the first time.

use anyhow::{Context, bail};
use bench::drbd::report;
use bench::drbd::server::Server;
use bench::drbd::sites::Sites;
use std::fs;
use tests::{binaries, tool};

fn main() -> anyhow::Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let profile = match words.as_slice() {
        [] => None,
        [flag, file] if flag == "--profile" => Some(file),
        _ => bail!("usage: bench-drbd [--profile FILE]"),
    };
    eprintln!("booting the guests");
    let mut sites = Sites::boot(&binaries::workspace().join("target/drbd-guest"))?;
    let mut versions = sites.primary.run(
        "isthmusd --version; echo DRBD $(cat /sys/module/drbd/version); echo Linux $(uname -r)",
    )?;
    let qemu = tool::run("qemu-system-x86_64", &["--version"]);
    versions.extend(qemu.split(" (").next().map(str::to_owned));

    let mut columns = Vec::new();
    for server in Server::ALL {
        eprintln!("starting {}", server.name());
        server.start(&mut sites)?;
        columns.push((server, sites.measure(server)?));
    }
    drop(sites);

    println!("{}\n", versions.join(", "));
    println!("For one write, at the primary + at the secondary:\n");
    println!("{}", report::costs(&columns));
    println!("Thousands of instructions for one write, at both sites together:\n");
    print!("{}", report::parts(&columns));
    if let Some(file) = profile {
        fs::write(file, report::profile(&columns))
            .with_context(|| format!("can't write {file}"))?;
    }
    Ok(())
}
