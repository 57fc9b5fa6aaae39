//! What snapshots cost: their time, the speed of I/O after them, space, deletion, and the resync of a thin volume. Beside ours, which has two
//! copies, `qemu-storage-daemon` with qcow2's internal and external snapshots on one. Prints a table in Markdown.
//!
//! `bench-snapshots [SECONDS [MIB]]`: how long each job of fio runs (2), and the size of the volume that it works on (1024).

use anyhow::Context;
use bench::foreground::{Foreground, Times};
use bench::qcow2::{Qcow2, Snapshots};
use bench::snapshots::{self, Ours, Subject};
use isthmus_api::{ImageState, SnapshotList};
use std::ops::Range;
use std::time::{Duration, Instant};
use tests::cluster::config::Timing;
use tests::cluster::{Cluster, Node, Options};
use tests::fio::{self, JOBS, Place};
use tests::nbd::Session;
use tests::{http, patience, tool, verify};

const MIB: u64 = 1 << 20;
const BLOCK: u64 = 4096;
const COUNTS: [u32; 4] = [0, 1, 10, 100];
/// Snapshots whose time is taken, and the time between two of them.
const TIMED: u32 = 21;
const BETWEEN: Duration = Duration::from_millis(100);
const GROUP_VOLUMES: usize = 16;
/// The size of the volume whose space is measured.
const SPACE_MIB: u64 = 512;
const SOON: Duration = Duration::from_secs(120);

/// What is measured, and a server's figure for it.
type Rows = Vec<(String, String)>;

#[derive(Clone, Copy)]
enum Part {
    Time,
    Speed,
    Space,
    Deletion,
}

fn main() -> anyhow::Result<()> {
    let number = |index: usize, usual: u64| match std::env::args().nth(index) {
        None => Ok(usual),
        Some(word) => (word.parse().ok().filter(|number| *number > 0))
            .with_context(|| format!("{word} is no count")),
    };
    let (time, bytes) = (Duration::from_secs(number(1, 2)?), number(2, 1024)? * MIB);
    let mut options = Options::with_volume(MIB).as_in_production();
    options.timing = Timing::USUAL;
    let mut cluster = Cluster::start(&options);

    println!("| | Isthmus, two copies | qcow2 internal, one copy | qcow2 external, one copy |");
    println!("| --- | ---: | ---: | ---: |");
    for (part, name, bytes) in [
        (Part::Time, "time", bytes),
        (Part::Speed, "speed", bytes),
        (Part::Space, "space", SPACE_MIB * MIB),
        (Part::Deletion, "deletion", 256 * MIB),
    ] {
        let measure = |subject: &mut dyn Subject| {
            fill(subject, bytes)?;
            match part {
                Part::Time => times(subject, bytes),
                Part::Speed => speeds(subject, bytes, time),
                Part::Space => space(subject),
                Part::Deletion => deletion(subject, bytes),
            }
        };
        let over_tcp = !matches!(part, Part::Speed);
        let ours = measure(&mut Ours::new(&mut cluster, name, bytes)?)?;
        let internal = measure(&mut Qcow2::start(Snapshots::Internal, bytes, over_tcp)?)?;
        let external = measure(&mut Qcow2::start(Snapshots::External, bytes, over_tcp)?)?;
        for (((what, ours), (_, internal)), (_, external)) in
            ours.iter().zip(internal).zip(external)
        {
            println!("| {what} | {ours} | {internal} | {external} |");
        }
    }
    for (what, ours) in [resync(&mut cluster)?, group(&cluster)?].concat() {
        println!("| {what} | {ours} | | |");
    }
    Ok(())
}

fn fill(subject: &dyn Subject, bytes: u64) -> anyhow::Result<()> {
    fio::fill(&place(&subject.uri(), bytes))
}

fn place(uri: &str, bytes: u64) -> Place<'_> {
    Place {
        uri,
        namespace: None,
        bytes,
    }
}

fn open(subject: &dyn Subject) -> Session {
    let (endpoint, name) = subject.export();
    verify::open(&endpoint, &name, SOON)
}

fn times(subject: &mut dyn Subject, bytes: u64) -> anyhow::Result<Rows> {
    let (endpoint, name) = subject.export();
    let client = Foreground::start(&endpoint, &[name], bytes / BLOCK);
    let taken = timed(|number| subject.take(number))?;
    Ok(time_rows(
        "One volume under a writer",
        &taken,
        &[client.end()?],
    ))
}

/// Half of the primaries are at each site.
fn group(cluster: &Cluster) -> anyhow::Result<Rows> {
    let names = Vec::from_iter((0..GROUP_VOLUMES).map(|number| format!("member-{number}")));
    for name in &names {
        cluster.done(&["create", "volume", name, "--size", "16MiB"]);
    }
    let halves = Node::DATA.iter().zip(names.chunks(GROUP_VOLUMES / 2));
    let start =
        |(node, names): (&Node, _)| Foreground::start(&cluster.nbd(*node), names, 16 * MIB / BLOCK);
    let clients = Vec::from_iter(halves.map(start));
    let taken = timed(|number| snapshots::take(cluster, format!("group-{number}"), names.clone()))?;
    let times: anyhow::Result<Vec<Times>> = clients.into_iter().map(Foreground::end).collect();
    let what = format!("{GROUP_VOLUMES} volumes at both sites, a writer on each");
    Ok(time_rows(&what, &taken, &times?))
}

/// When each snapshot was taken. Before the first, writers have a second to begin, and one to compare with.
fn timed(mut take: impl FnMut(u32) -> anyhow::Result<()>) -> anyhow::Result<Vec<Range<Instant>>> {
    patience::pass(Duration::from_secs(2));
    let one = |number| {
        let begun = Instant::now();
        take(number)?;
        let when = begun..Instant::now();
        patience::pass(BETWEEN);
        Ok(when)
    };
    (1..=TIMED).map(one).collect()
}

fn time_rows(what: &str, taken: &[Range<Instant>], clients: &[Times]) -> Rows {
    let longest = |when: Range<Instant>| {
        let each = clients.iter().map(|times| times.longest(&when));
        each.max().unwrap_or_default()
    };
    let text = |of: &dyn Fn(&Range<Instant>) -> Duration| {
        let mut all = Vec::from_iter(taken.iter().map(|when| of(when).as_secs_f64() * 1e3));
        all.sort_by(f64::total_cmp);
        format!("{:.1} / {:.1}", all[all.len() / 2], all[all.len() - 1])
    };
    let before = longest(taken[0].start - Duration::from_secs(1)..taken[0].start);
    vec![
        (
            format!("{what}: a snapshot takes, ms (median / most)"),
            text(&|when| when.end - when.start),
        ),
        (
            "… the longest write meanwhile, ms (median / most)".to_owned(),
            text(&|when| longest(when.clone())),
        ),
        (
            "… the longest write in the second before the first, ms".to_owned(),
            format!("{:.1}", before.as_secs_f64() * 1e3),
        ),
    ]
}

/// Writes come first, so that nearly each is the first to its block since the newest snapshot.
fn speeds(subject: &mut dyn Subject, bytes: u64, time: Duration) -> anyhow::Result<Rows> {
    let (uri, jobs) = (subject.uri(), [JOBS[0], JOBS[1], JOBS[4]]);
    let (mut rates, mut taken) = (Vec::new(), 0);
    for count in COUNTS {
        for number in taken + 1..=count {
            // No snapshot is empty.
            let at = (1..=16)
                .map(|it| tests::random::mix(u64::from(number * 16 + it)) % (bytes / BLOCK));
            let writes = Vec::from_iter(at.map(|block| format!("-cwrite {} 4k", block * BLOCK)));
            let mut words = vec!["-f", "raw", &uri];
            words.extend(writes.iter().map(String::as_str));
            tool::run("qemu-io", &words);
            subject.take(number)?;
        }
        taken = count;
        let run = |job| Ok(fio::run(&place(&uri, bytes), job, Some(time))?.per_second);
        rates.push(jobs.iter().map(run).collect::<anyhow::Result<Vec<f64>>>()?);
    }
    let mut rows = Rows::new();
    for (index, job) in jobs.iter().enumerate() {
        rows.push((
            format!("{}, no snapshot, per second", job.name),
            format!("{:.0}", rates[0][index]),
        ));
        for (count, then) in COUNTS.iter().zip(&rates).skip(1) {
            let (rate, part) = (then[index], then[index] / rates[0][index]);
            rows.push((format!("… with {count}"), format!("{rate:.0} ({part:.2})")));
        }
    }
    Ok(rows)
}

/// With all that comes with the blocks: the snapshot itself, maps and checksums.
fn space(subject: &mut dyn Subject) -> anyhow::Result<Rows> {
    let mut rows = Rows::new();
    // Ours gives the spare space of the filling back after five seconds.
    patience::pass(Duration::from_secs(7));
    settle(subject);
    for (number, blocks, stride, what) in [
        // Ours keeps some MiB ready for writes from its first snapshot on.
        (
            1,
            1,
            1,
            "a lone 4 KiB write (first snapshot, with fixed costs)",
        ),
        (2, 1, 1, "a lone 4 KiB write"),
        (3, 8, 1, "eight adjacent blocks"),
        (4, 8, 31, "eight scattered blocks"),
    ] {
        let before = subject.allocated_bytes();
        subject.take(number)?;
        let mut session = open(subject);
        for (mib, block) in (0..SPACE_MIB).flat_map(|mib| (0..blocks).map(move |it| (mib, it))) {
            session.write(
                mib * MIB + block * stride * BLOCK,
                &[number as u8; BLOCK as usize],
            )?;
        }
        session.close();
        settle(subject);
        let each = subject.allocated_bytes().saturating_sub(before) as f64 / SPACE_MIB as f64;
        rows.push((
            format!("Space after a snapshot, KiB per MiB that gets {what}"),
            format!("{:.1}", each / 1024.0),
        ));
    }
    Ok(rows)
}

/// Waits until the files have kept their size for a second.
fn settle(subject: &dyn Subject) {
    patience::wait_until("the files have settled", SOON, || {
        let before = subject.allocated_bytes();
        patience::pass(Duration::from_secs(1));
        (subject.allocated_bytes() == before).then_some(())
    });
}

fn deletion(subject: &mut dyn Subject, bytes: u64) -> anyhow::Result<Rows> {
    subject.take(1)?;
    fill(subject, bytes)?;
    settle(subject);
    let (before, begun) = (subject.allocated_bytes(), Instant::now());
    subject.delete()?;
    let freed = || before.saturating_sub(subject.allocated_bytes());
    let is_back = || (freed() >= bytes / 10 * 9).then_some(());
    patience::within(SOON, is_back).context("the space does not come back")?;
    let what = format!(
        "Deleting a snapshot of {} overwritten MiB, until 90 % are back, s",
        bytes / MIB
    );
    Ok(vec![(
        what,
        format!("{:.2}", begun.elapsed().as_secs_f64()),
    )])
}

/// The second site misses all data and all snapshots.
fn resync(cluster: &mut Cluster) -> anyhow::Result<Rows> {
    const SNAPSHOTS: u32 = 10;
    const MIB_EACH: u64 = 32;
    const BYTES: u64 = 1 << 40;
    let mut ours = Ours::new(cluster, "thin", BYTES)?;
    ours.cluster().kill(Node::B1);
    let mut session = open(&ours);
    for number in 1..=SNAPSHOTS {
        for piece in 0..MIB_EACH {
            let mib = tests::random::mix(u64::from(number) * MIB_EACH + piece) % (BYTES / MIB);
            session.write(mib * MIB, &vec![number as u8; MIB as usize])?;
        }
        ours.take(number)?;
    }
    session.close();
    let (cluster, begun) = (ours.cluster(), Instant::now());
    cluster.start_node(Node::B1);
    let api = cluster.addresses(Node::A1).api();
    patience::wait_until("the second site has all snapshots", SOON, || {
        let list: SnapshotList = http::get(api, "/v1/snapshots?volume=thin").ok()?;
        let mut replicas = list
            .items
            .iter()
            .flat_map(|it| &it.volumes)
            .flat_map(|it| &it.replicas);
        replicas
            .all(|it| it.state == ImageState::Held)
            .then_some(())
    });
    cluster.until_in_sync(SOON);
    let what = format!(
        "Resync of a 1 TiB volume with {SNAPSHOTS} snapshots of {MIB_EACH} MiB each, from the node's start, s"
    );
    Ok(vec![(
        what,
        format!("{:.1}", begun.elapsed().as_secs_f64()),
    )])
}
