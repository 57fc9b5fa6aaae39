//! A plan as a transcript, with one JSON object a line. A cluster without a `world` line is a calm one.

use super::{Plan, PlannedStep, Setup, clusters};
use crate::scenario::{
    PlannedFault, PlannedWish, Scenario, TextError, World, read_lines, write_lines,
};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Line {
    Seed(u64),
    Setup(Setup),
    East(ClusterLine),
    West(ClusterLine),
    Step(PlannedStep),
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum ClusterLine {
    Seed(u64),
    World(Box<World>),
    Fault(PlannedFault),
    Operator(PlannedWish),
}

impl Plan {
    /// Its transcript.
    #[must_use]
    pub fn to_text(&self) -> String {
        let mut lines = vec![Line::Seed(self.seed), Line::Setup(self.setup)];
        lines.extend(lines_of(&self.ends[0], 0).map(Line::East));
        lines.extend(lines_of(&self.ends[1], 1).map(Line::West));
        lines.extend(self.steps.iter().copied().map(Line::Step));
        write_lines(&lines)
    }

    /// The plan in a transcript.
    ///
    /// # Errors
    /// The first invalid line.
    pub fn parse(text: &str) -> Result<Plan, TextError> {
        let mut plan = Plan {
            seed: 0,
            ends: [0, 1].map(clusters::calm),
            setup: Setup::default(),
            steps: Vec::new(),
        };
        read_lines(text, |line| {
            match line {
                Line::Seed(seed) => plan.seed = seed,
                Line::Setup(
                    Setup {
                        bytes_per_second: 0,
                        ..
                    }
                    | Setup { keep: 0, .. },
                ) => {
                    return Err("`bytes_per_second` and `keep` must be at least 1".to_owned());
                }
                Line::Setup(setup) => plan.setup = setup,
                Line::East(line) => add_line(&mut plan.ends[0], line)?,
                Line::West(line) => add_line(&mut plan.ends[1], line)?,
                Line::Step(step) => plan.steps.push(step),
            }
            Ok(())
        })?;
        let (length, end_us) = (plan.length(), plan.setup.faults_end_us);
        plan.end_faults_at(end_us);
        if plan.length() < length {
            return Err(TextError {
                line: text.lines().count(),
                what: format!(
                    "not every `at_us` is below {end_us}: raise `faults_end_us` in the `setup` line"
                ),
            });
        }
        Ok(plan)
    }
}

fn lines_of(cluster: &Scenario, end: usize) -> impl Iterator<Item = ClusterLine> {
    let mut calm = clusters::calm(end);
    calm.world.faults_end_us = cluster.world.faults_end_us;
    let seed = (cluster.seed != calm.seed).then_some(ClusterLine::Seed(cluster.seed));
    let world =
        (cluster.world != calm.world).then(|| ClusterLine::World(Box::new(cluster.world.clone())));
    (seed.into_iter().chain(world))
        .chain(cluster.faults.iter().cloned().map(ClusterLine::Fault))
        .chain(cluster.wishes.iter().cloned().map(ClusterLine::Operator))
}

fn add_line(cluster: &mut Scenario, line: ClusterLine) -> Result<(), String> {
    match line {
        ClusterLine::Seed(seed) => cluster.seed = seed,
        ClusterLine::World(world)
            if world.region.is_none() || !clusters::can_run_workers(&world) =>
        {
            return Err(
                "a world needs a `region`, the replicated kvdb, and level 3 or more".to_owned(),
            );
        }
        ClusterLine::World(world) => cluster.world = world.check().map(|()| *world)?,
        ClusterLine::Fault(fault) => cluster.faults.push(fault),
        ClusterLine::Operator(wish) => cluster.wishes.push(wish),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::Plan;

    #[test]
    fn a_plan_survives_being_written_down() {
        for plan in (0..40).map(Plan::drawn) {
            assert_eq!(Plan::parse(&plan.to_text()).unwrap(), plan);
        }
    }

    #[test]
    fn a_line_that_would_not_run_as_written_is_refused() {
        for (line, cause) in [
            (r#"{"setup":{"kep":1}}"#, "kep"),
            (r#"{"setup":{"bytes_per_second":0}}"#, "at least 1"),
            (
                r#"{"step":{"at_us":20000000,"side":"source","step":"sync"}}"#,
                "faults_end_us",
            ),
        ] {
            let error = Plan::parse(line).unwrap_err();
            assert!(error.what.contains(cause), "{error}");
        }
    }
}
