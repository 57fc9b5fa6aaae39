use crate::cluster::{formed, report};
use crate::time::{NOW, decided};
use isthmus_catalog::RotationStep::{self, Done, Reissuing, Retiring, Trusting};
use isthmus_catalog::{AccessCommand, Catalog, Rotation};
use isthmus_control::rotation::{Plan, Rotator, Wait, waits};
use isthmus_control::{Reports, RotationReport};
use isthmus_engine::NodeId;

fn rotating(step: RotationStep, key: Option<&str>, pause_until_ms: u64) -> Catalog {
    let certificates = "-----BEGIN CERTIFICATE-----";
    let plan = Plan {
        key,
        pause_until_ms,
        certificates,
    };
    let rotation = Rotation {
        number: 2,
        authority: plan.text(),
        step,
        since_ms: 0,
    };
    assert_eq!(Plan::of(&rotation), plan);
    let mut catalog = formed();
    catalog.access.rotation = Some(rotation);
    catalog
}

/// All nodes have done everything, but for what `undo` takes back.
fn reports(undo: impl Fn(u32, &mut RotationReport)) -> Reports {
    let said = (1..=3).map(|node| {
        let mut done = RotationReport {
            number: 2,
            trusts: true,
            has_key: node != 3,
            needs_key: node != 3,
            is_reissued: true,
            has_retired: true,
        };
        undo(node, &mut done);
        let mut said = report(node);
        (said.clock_ms, said.rotation) = (Some(NOW), Some(done));
        (NodeId(node), said)
    });
    said.collect()
}

#[test]
fn a_step_ends_only_when_every_node_has_done_its_part() {
    type Undo = fn(&mut RotationReport);
    let cases: [(_, _, Undo, _); 6] = [
        (Trusting, Reissuing, |it| it.trusts = false, Wait::Trust),
        (Trusting, Reissuing, |it| it.number = 1, Wait::Trust),
        (Trusting, Reissuing, |it| it.has_key = false, Wait::Key),
        (
            Reissuing,
            Retiring,
            |it| it.is_reissued = false,
            Wait::Certificate,
        ),
        (
            Retiring,
            Done,
            |it| it.is_reissued = false,
            Wait::Certificate,
        ),
        (
            Retiring,
            Done,
            |it| it.has_retired = false,
            Wait::Retirement,
        ),
    ];
    for (step, to, undo, wait) in cases {
        let (catalog, mut all) = (rotating(step, Some("k"), NOW), reports(|_, _| ()));
        let advance = AccessCommand::AdvanceRotation { number: 2, to };
        assert_eq!(decided(Rotator, &catalog, &all), Some(advance));
        let behind = reports(|node, it| {
            if node == 2 {
                undo(it);
            }
        });
        all.remove(&NodeId(2));
        for (reports, wait) in [(behind, wait), (all, Wait::Silent)] {
            assert_eq!(waits(&catalog, &reports), [(NodeId(2), wait)].into());
            assert_eq!(decided(Rotator, &catalog, &reports), None);
        }
    }
}

#[test]
fn the_way_back_stays_open_during_the_pause_and_while_nobody_can_sign() {
    let keyless =
        reports(|_, it| (it.has_key, it.needs_key, it.is_reissued) = (false, false, false));
    for (catalog, reports) in [
        (rotating(Trusting, Some("k"), NOW + 1), &reports(|_, _| ())),
        (rotating(Trusting, Some("k"), NOW), &keyless),
        (rotating(Trusting, None, NOW), &keyless),
    ] {
        assert_eq!(decided(Rotator, &catalog, reports), None);
    }
    let tried =
        reports(|node, it| (it.has_key, it.needs_key, it.is_reissued) = (false, false, node == 1));
    assert!(decided(Rotator, &rotating(Trusting, None, NOW), &tried).is_some());
}
