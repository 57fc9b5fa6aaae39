//! Transcripts and seeds of two clusters with the real workers.

use crate::transcripts::transcripts_in;

use isthmus_transfer::stream::frame::DATA_BYTES_MAX;
use simulation::regions::plan::Plan;
use simulation::regions::{self, Outcome, Rule, Sight};
use simulation::timeline::Recording;

/// The name and the text of each.
fn transcripts() -> impl Iterator<Item = (String, String)> {
    transcripts_in("scenarios/regions").into_iter().map(|path| {
        (
            path.display().to_string(),
            std::fs::read_to_string(path).unwrap(),
        )
    })
}

#[cfg(feature = "mutations")]
fn marked<'a>(text: &'a str, mark: &'a str) -> impl Iterator<Item = &'a str> {
    text.lines().filter_map(move |it| it.strip_prefix(mark))
}

fn run(plan: Plan, ends_at: Option<Rule>) -> Outcome {
    regions::run(plan, ends_at, Recording::Off, Recording::Off)
}

#[cfg(feature = "mutations")]
fn breaks(text: &str, rule: &str) -> bool {
    use clap::ValueEnum;
    let rule = Rule::from_str(rule, false).unwrap();
    run(Plan::parse(text).unwrap(), Some(rule))
        .findings
        .broken
        .contains_key(&rule)
}

#[test]
fn a_transcript_breaks_no_rule() {
    for (name, text) in transcripts() {
        let plan = Plan::parse(&text).unwrap();
        let wanted = [
            plan.setup.point_every_seconds.map(|_| Sight::Point),
            (plan.setup.has_repository && !text.contains(r#""lost":"keys""#))
                .then_some(Sight::Backup),
            text.contains(r#""step":"drill""#).then_some(Sight::Drill),
            Some(Sight::End),
        ];
        let findings = run(plan, None).findings;
        assert!(
            findings.broken.is_empty()
                && wanted
                    .iter()
                    .flatten()
                    .all(|it| findings.sights.contains_key(it)),
            "{name}: {findings:?}"
        );
    }
}

#[cfg(feature = "mutations")]
#[test]
fn each_deliberate_mistake_breaks_its_rule() {
    use isthmus_mutation::Mutation;

    let mut missing = std::collections::BTreeSet::from(Mutation::REGIONS);
    for (name, text) in transcripts() {
        for line in marked(&text, "# mutation: ") {
            let (mistake, rule) = line.split_once(" breaks ").unwrap();
            let mut all = Mutation::REGIONS.into_iter().chain(Mutation::ALL);
            let mutation = all.find(|it| it.name() == mistake).unwrap();
            Mutation::turn_on(Some(mutation));
            assert!(breaks(&text, rule), "{name} keeps {rule} with {mistake}");
            missing.remove(&mutation);
        }
    }
    assert!(missing.is_empty(), "no transcript shows {missing:?}");
}

/// Version 0.3 makes this mistake, so an upgraded cluster can inherit its result.
#[cfg(feature = "mutations")]
#[test]
fn two_sources_after_a_repeated_failover_are_reported_and_can_be_reversed() {
    use isthmus_mutation::Mutation;

    let text = include_str!("../../scenarios/regions/failover-runs-again-after-a-rollback.txt");
    // Both must serve long enough for the missing warning to count.
    let longer = text.replace("\"faults_end_us\":20000000", "\"faults_end_us\":55000000");
    assert_ne!(longer, text);
    Mutation::turn_on(Some(Mutation::RepeatOvertakenFailover));
    let broken = run(Plan::parse(&longer).unwrap(), None).findings.broken;
    assert_eq!(Vec::from_iter(broken.into_keys()), [Rule::OneWriter]);
}

#[test]
fn the_same_seed_runs_the_same_way_twice() {
    let has_both = |it: &Plan| {
        it.setup.backup_every_seconds.is_some() && it.setup.point_every_seconds.is_some()
    };
    let plan = (1..100).map(Plan::drawn).find(has_both).unwrap();
    assert_eq!(run(plan.clone(), None), run(plan, None));
}

#[test]
fn each_drawn_journal_takes_a_workers_longest_write() {
    for seed in 1..100 {
        for end in Plan::drawn(seed).ends {
            let bytes = end.world.shape().segment_bytes;
            assert!(bytes > DATA_BYTES_MAX, "seed {seed}: {bytes} bytes");
        }
    }
}
