//! Plans of schedules in a cluster that still has older nodes.

use isthmus_advice::rejection::RejectionKind;
use isthmus_advice::schedules::plan::checked;
use isthmus_api::schedules::SchedulePlan;
use isthmus_catalog::{Catalog, Level};

#[test]
fn a_selector_that_version_0_2_cannot_read_waits_for_level_3() {
    let refusal = |selector: &str, level| {
        let catalog = Catalog {
            level,
            ..Catalog::default()
        };
        let wanted = SchedulePlan {
            every_seconds: Some(60),
            selector: Some(selector.to_owned()),
            ..SchedulePlan::default()
        };
        checked(wanted, &catalog, 1).err().map(|it| it.kind)
    };
    assert_eq!(refusal("app=a", Level(2)), None);
    assert_eq!(refusal("app in (a,b)", Level::THIRD), None);
    let too_early = refusal("app in (a,b)", Level(2));
    assert_eq!(too_early, Some(RejectionKind::Conflict));
}
