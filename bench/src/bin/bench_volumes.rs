//! How costs grow with the number of volumes. Prints a table in Markdown.
//!
//! `bench-volumes [VOLUMES...]`, by default 500 and 5000.

use anyhow::Context;
use bench::growth;

fn main() -> anyhow::Result<()> {
    let counts = std::env::args().skip(1).map(|word| {
        let count = word.parse().ok().filter(|count| *count > 0);
        count.with_context(|| format!("{word} is no count"))
    });
    let mut counts = counts.collect::<anyhow::Result<Vec<u64>>>()?;
    if counts.is_empty() {
        counts = vec![500, 5000];
    }
    print!("{}", growth::table(&counts)?);
    Ok(())
}
