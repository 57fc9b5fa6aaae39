use super::*;
use crate::moves::course;
use isthmus_resources::action::ActionStage::{self, *};
use isthmus_resources::domains::DomainInfo;
use isthmus_resources::kind::Kind;
use isthmus_resources::schedule::{Earlier, Point};

/// A failover of the namespaces blue and red from site a to site b, as the destination sees it.
struct Case {
    spec: ActionSpec,
    copy: MigrationSchedule,
    states: [&'static str; 2],
    decision: Move,
}

impl Case {
    fn metro() -> Case {
        let mut copy = MigrationSchedule::named("often");
        copy.spec.template.spec.namespaces = vec!["blue".into(), "red".into()];
        marks::set(&mut copy, marks::SOURCE_DOMAIN, "a");
        let spec = ActionSpec {
            action_type: ActionType::Failover,
            ..ActionSpec::default()
        };
        Case {
            spec,
            copy,
            states: [ACTIVE; 2],
            decision: Move::default(),
        }
    }

    /// Points 3 and 4 have arrived.
    fn far() -> Case {
        let mut case = Case::metro();
        case.copy.status.far = Some(FarStatus {
            protection: "app".into(),
            usable: Some(point(4)),
            arrived: vec![3, 4],
            ..FarStatus::default()
        });
        case
    }

    fn at_point(mut self, number: i64) -> Case {
        self.spec.action_parameter.failover_parameter.point = Some(number);
        self
    }

    fn plan(&self) -> Result<Progress, Error> {
        let infos = ["a", "b"]
            .into_iter()
            .zip(self.states)
            .map(|(name, state)| DomainInfo {
                name: name.into(),
                state: state.into(),
                ..DomainInfo::default()
            });
        let facts = Facts {
            spec: &self.spec,
            copy: &self.copy,
            far: self
                .copy
                .status
                .far
                .as_ref()
                .map(|it| it.for_point(self.spec.point())),
            is_destination: true,
            domains: Domains {
                local_domain: "b".into(),
                cluster_domain_infos: infos.collect(),
                ..Domains::default()
            },
            storage: None,
            destination_domain: None,
            silent_domains: Vec::new(),
        };
        namespaces(&self.spec, &self.copy)?;
        make(&facts, Ok(self.decision.clone()))
    }

    fn stages(&self) -> Vec<ActionStage> {
        course::stages(self.spec.action_type, self.plan().unwrap(), false)
    }

    #[track_caller]
    fn is_refused(&self, why: &str) {
        let refusal = self.plan().unwrap_err().to_string();
        assert!(refusal.contains(why), "{refusal}");
    }
}

fn point(number: i64) -> Point {
    Point {
        number,
        ..Point::default()
    }
}

#[test]
fn a_living_source_is_stopped_and_copied_before_it_is_fenced() {
    let plan = Case::metro().plan().unwrap();
    assert_eq!([plan.source_domain, plan.destination_domain], ["a", "b"]);
    assert!(!plan.source_is_down);
    assert_eq!(
        Case::metro().stages(),
        [
            ScaleDownSource,
            WaitAfterScaleDown,
            LastMileMigration,
            DeactivateSource,
            ScaleUpDestination
        ]
    );
}

#[test]
fn copies_that_have_run_are_not_overwritten() {
    let mut case = Case::metro();
    (case.decision.keeps_copies, case.decision.has_started_copies) = (true, true);
    assert_eq!(
        case.stages(),
        [
            ScaleDownSource,
            WaitAfterScaleDown,
            DeactivateSource,
            ScaleUpDestination
        ]
    );
    case.states[0] = "Inactive";
    assert_eq!(case.stages(), [DeactivateSource, ScaleUpDestination]);
}

#[test]
fn a_failback_activates_the_source_before_it_stops_anything() {
    let mut case = Case::metro();
    (case.spec.action_type, case.states[0]) = (ActionType::Failback, "Inactive");
    assert_eq!(
        case.stages(),
        [
            ActivateSource,
            ScaleDownDestination,
            WaitAfterScaleDown,
            LastMileMigration,
            ScaleUpSource
        ]
    );
}

#[test]
fn a_failover_needs_two_domains_and_an_active_destination() {
    let mut case = Case::metro();
    case.states[1] = "Inactive";
    case.is_refused("domain b is Inactive");
    marks::set(&mut case.copy, marks::SOURCE_DOMAIN, "b");
    case.is_refused("both Kubernetes clusters are in cluster domain b");
    Case::metro().at_point(3).is_refused("has no points");
}

#[test]
fn far_namespaces_move_together() {
    let mut case = Case::far();
    let asked = &mut case
        .spec
        .action_parameter
        .failover_parameter
        .failover_namespaces;
    *asked = vec!["red".into()];
    case.is_refused("move together");
    case.copy.status.far = None;
    assert_eq!(namespaces(&case.spec, &case.copy).unwrap(), ["red"]);
}

#[test]
fn only_a_point_that_has_arrived_is_used() {
    assert!(!Case::far().plan().unwrap().source_is_down);
    assert!(Case::far().at_point(3).plan().unwrap().source_is_down);
    Case::far()
        .at_point(999)
        .is_refused("does not have point 999");
}

#[test]
fn the_points_outlive_the_last_claim() {
    let mut case = Case::metro().at_point(3);
    case.copy.status.far = Some(FarStatus {
        usable: Some(point(0)),
        earlier: Some(Earlier {
            protection: "app".into(),
            points: vec![point(3)],
        }),
        ..FarStatus::default()
    });
    assert_eq!(case.plan().unwrap().far.unwrap().protection, "app");
    case.at_point(999).is_refused("does not have point 999");
}
