//! A sick disk does all that it is asked for, some of it late, and is well again afterwards.

use isthmus_journal::{Disk, DiskOp, OpId};
use isthmus_simulated_disk::{Ailment, Course, SimulatedDisk, Temper};

const SECOND: u64 = 1_000_000_000;
const DATA: &str = "volumes/1/data";
const JOURNAL: &str = "journal/0";

/// How long operations take, one after the other, each begun a hundredth of a second after the end of the one before, for two minutes.
fn times(ailment: Option<Ailment>, course: Course, path: &str, syncs: bool) -> Vec<(u64, u64)> {
    let mut disk = SimulatedDisk::new(1);
    let file = disk.create(path, 1 << 20, true).unwrap();
    if let Some(ailment) = ailment {
        disk.sicken(Temper::new(ailment, course, 3_000, 0..60 * SECOND, 7));
    }
    let (mut now, mut times, mut done) = (0, Vec::new(), Vec::new());
    while now < 120 * SECOND {
        disk.advance(now);
        let op = match syncs {
            true => DiskOp::Sync { file },
            false => DiskOp::Read {
                file,
                offset: times.len() as u64 * 4096 % (1 << 20),
                length: 4096,
            },
        };
        disk.submit(OpId(times.len() as u64), op).unwrap();
        let end = disk.next_event().unwrap();
        disk.advance(end);
        disk.completed(&mut done);
        assert!(
            done.pop().unwrap().1.is_ok(),
            "a sick disk does what it is asked for"
        );
        times.push((now, end - now));
        now = end + SECOND / 100;
    }
    times
}

fn late(times: &[(u64, u64)]) -> Vec<u64> {
    let late = times.iter().filter(|(_, time)| *time > SECOND / 20);
    late.map(|(begun, _)| *begun).collect()
}

#[test]
fn each_ailment_delays_its_own_operations_for_as_long_as_it_lasts() {
    let syncs = Ailment::SlowSyncs { one_in: 4 };
    let sectors = Ailment::WeakSectors { one_in: 10 };
    let struggles = Ailment::Struggles { one_in: 4 };
    let stalls = Ailment::Stalls { every_ms: 2_000 };
    let journal = Ailment::JournalStalls { every_ms: 2_000 };
    for (ailment, path, is_sync, suffers) in [
        (syncs, DATA, true, true),
        (syncs, DATA, false, false),
        (syncs, JOURNAL, true, false),
        (sectors, DATA, false, true),
        (sectors, DATA, true, false),
        (struggles, DATA, false, true),
        (struggles, JOURNAL, true, true),
        (stalls, DATA, false, true),
        (stalls, JOURNAL, true, true),
        (journal, JOURNAL, true, true),
        (journal, DATA, true, false),
    ] {
        let late = late(&times(Some(ailment), Course::Steady, path, is_sync));
        assert_eq!(!late.is_empty(), suffers, "{ailment:?}, {path}, {is_sync}");
        assert!(late.iter().all(|begun| *begun < 60 * SECOND), "{ailment:?}");
    }
    assert_eq!(late(&times(None, Course::Steady, DATA, true)), []);
}

#[test]
fn a_disk_that_gets_worse_is_late_at_the_end_and_one_that_recovers_at_the_beginning() {
    let ailment = Some(Ailment::SlowSyncs { one_in: 1 });
    let spent = |course| {
        let times = times(ailment, course, DATA, true);
        let sum = |from: u64| {
            let within = times
                .iter()
                .filter(|(begun, _)| (from..from + 30 * SECOND).contains(begun));
            let (count, sum) =
                within.fold((0, 0), |(count, sum), (_, time)| (count + 1, sum + time));
            sum / count
        };
        [sum(0), sum(30 * SECOND)]
    };
    let [first, second] = spent(Course::Worsening);
    assert!(first < second, "{first} {second}");
    let [first, second] = spent(Course::Recovering);
    assert!(first > second, "{first} {second}");
}

#[test]
fn a_weak_sector_takes_long_each_time() {
    let times = times(
        Some(Ailment::WeakSectors { one_in: 10 }),
        Course::Steady,
        DATA,
        false,
    );
    let sectors = (1 << 20) / 4096;
    let while_ill = times.iter().take_while(|(begun, _)| *begun < 60 * SECOND);
    let late: Vec<bool> = while_ill.map(|(_, time)| *time > SECOND / 20).collect();
    let again = &late[sectors..];
    assert!(again.contains(&true), "{} reads", late.len());
    assert_eq!(late[..again.len()], *again);
}
