//! The warning about a hand-over that never ends.

use crate::machines::{accepts, create, site};
use isthmus_advice::facts::Facts;
use isthmus_advice::verdict;
use isthmus_api::KvdbView;
use isthmus_catalog::{Catalog, Command, Placement, VolumeCommand};
use isthmus_engine::{NodeId, VolumeId};
use std::sync::Arc;

fn warns(catalog: &Catalog, minutes: u64) -> bool {
    let catalog = Arc::new(catalog.clone());
    let status = verdict::status(&Facts {
        whole_catalog: Arc::clone(&catalog),
        catalog,
        confirmed: true,
        observations: [].into(),
        kvdb: KvdbView {
            leader: Some(1),
            ..KvdbView::default()
        },
        this_node: NodeId(1),
        now_ms: minutes * 60_000,
    });
    (status.verdict.unwrap().findings.iter())
        .any(|it| it.text.contains("both machines of a hand-over"))
}

#[test]
fn two_exclusive_holders_draw_a_warning_after_an_hour() {
    for shared in [false, true] {
        let mut catalog = site("ab");
        create(&mut catalog, 1 << 20, &Placement::new(1, None)).unwrap();
        for node in [NodeId(1), NodeId(2)] {
            assert!(!warns(&catalog, 61));
            let command = VolumeCommand::HandOver {
                volume: VolumeId(1),
                node,
                shared,
                read_only: false,
            };
            assert!(accepts(&mut catalog, Command::Volume(command)));
        }
        assert_eq!((warns(&catalog, 59), warns(&catalog, 61)), (false, !shared));
    }
}
