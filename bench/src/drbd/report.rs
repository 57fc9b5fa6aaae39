//! The costs of a write as tables in Markdown.

use super::counts::{Counter, Counts, Site};
use super::job::{JOBS, Job};
use super::profile::Part;
use super::server::Server;

/// How many functions the profile lists for a job at a server.
const FUNCTIONS_MAX: usize = 60;

/// A server, and the cost of one write for each of the [`JOBS`].
pub type Column = (Server, Vec<Counts>);

/// Instructions, disk requests and packets. A pair is "primary + secondary".
#[must_use]
pub fn costs(columns: &[Column]) -> String {
    let mut text = String::from(
        "| job | server | 1,000 instructions | flushes | disk writes | disk KiB | packets | link KiB |\n\
         | --- | --- | ---: | ---: | ---: | ---: | ---: | ---: |\n",
    );
    for (job, server, cost) in rows(columns) {
        let pair = |counter: fn(Site) -> Counter, unit: f64, digits: usize| {
            let figures = Site::BOTH.map(|site| cost.get(&counter(site)) / unit);
            figures.map(|figure| rounded(figure, digits)).join(" + ")
        };
        let instructions = Site::BOTH.map(|site| rounded(cost.instructions_at(site) / 1e3, 0));
        let cells = [
            instructions.join(" + "),
            pair(Counter::Flushes, 1.0, 2),
            pair(Counter::DiskWrites, 1.0, 2),
            pair(Counter::DiskBytes, 1024.0, 1),
            rounded(cost.get(&Counter::Packets), 1),
            rounded(cost.get(&Counter::LinkBytes) / 1024.0, 1),
        ];
        text.push_str(&line(job, server, &cells));
    }
    text
}

/// Thousands of instructions by part, at both sites together.
#[must_use]
pub fn parts(columns: &[Column]) -> String {
    let names = Part::ALL.map(|part| format!("{part:?}").to_lowercase());
    let mut text = format!(
        "| job | server | {} | all |\n| --- | --- |{} ---: |\n",
        names.join(" | "),
        " ---: |".repeat(names.len())
    );
    for (job, server, cost) in rows(columns) {
        let parts = Part::ALL.map(|part| cost.instructions_in(part));
        let figures = parts.into_iter().chain([cost.instructions()]);
        let cells: Vec<String> = figures.map(|figure| rounded(figure / 1e3, 0)).collect();
        text.push_str(&line(job, server, &cells));
    }
    text
}

/// The functions with the most instructions, in plain text.
#[must_use]
pub fn profile(columns: &[Column]) -> String {
    let mut lines = Vec::new();
    for (job, server, cost) in rows(columns) {
        lines.push(format!("{}, {}", server.name(), job.name));
        let mut functions: Vec<_> = cost.functions().collect();
        functions.sort_by(|(.., one), (.., other)| other.total_cmp(one));
        for (site, part, name, figure) in functions.into_iter().take(FUNCTIONS_MAX) {
            lines.push(format!("{figure:9.0} {site:?} {part:?} {name}"));
        }
        lines.push(String::new());
    }
    lines.join("\n")
}

fn rows(columns: &[Column]) -> impl Iterator<Item = (Job, Server, &Counts)> {
    JOBS.into_iter().enumerate().flat_map(move |(index, job)| {
        columns
            .iter()
            .map(move |(server, costs)| (job, *server, &costs[index]))
    })
}

fn line(job: Job, server: Server, cells: &[String]) -> String {
    let cells = cells.join(" | ");
    format!("| {} | {} | {cells} |\n", job.name, server.name())
}

/// Without the sign of a zero, which a subtraction may leave.
fn rounded(figure: f64, digits: usize) -> String {
    let text = format!("{figure:.digits$}");
    match text.strip_prefix('-') {
        Some(rest) if rest.trim_matches(['0', '.']).is_empty() => rest.to_owned(),
        _ => text,
    }
}
