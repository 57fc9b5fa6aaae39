//! One run of a drill. Its name begins the names of all that it makes, and says which process of which machine made them: so the next drill can
//! tell what a killed one has left from what a running one uses.

use crate::commands::process::Process;
use isthmus_api::Volume;
use std::fmt;

/// The label of a drill's clones. Its value is the run's name.
pub const LABEL: &str = "isthmus.dev/drill";
const NAME_BYTES_MAX: usize = 63;

/// `drill-mMACHINE-pPROCESS`. The letters keep it apart from names that people give, such as `drill-20261226-1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Run(Process);

impl Run {
    /// That of this process.
    pub fn this() -> Run {
        Run(Process::this())
    }

    /// The run that took a snapshot of this name.
    pub fn named(name: &str) -> Option<Run> {
        Run::leading(name).filter(|run| run.to_string() == name)
    }

    /// The run that made this volume. Whoever takes the label off a clone that was opened keeps it; one that was never opened may not have got it yet.
    pub fn of(volume: &Volume) -> Option<Run> {
        let run = Run::leading(&volume.name).filter(|_| volume.origin.is_some())?;
        let is_its = match volume.labels.get(LABEL) {
            Some(value) => *value == run.to_string(),
            None => volume.labels.is_empty() && volume.epoch == "1",
        };
        is_its.then_some(run)
    }

    /// The run whose name begins this one.
    pub fn leading(name: &str) -> Option<Run> {
        Process::leading(name.strip_prefix("drill-")?).map(Run)
    }

    /// The name of its clone of a volume.
    pub fn clone_name(self, volume: &str, id: u64) -> String {
        Some(format!("{self}-{volume}"))
            .filter(|name| name.len() <= NAME_BYTES_MAX)
            .unwrap_or_else(|| format!("{self}.{id}"))
    }

    /// Whether both ran on one machine.
    pub fn is_beside(self, other: Run) -> bool {
        self.0.is_beside(other.0)
    }

    /// Whether its process, which is of this machine, may still run.
    pub fn lives(self) -> bool {
        self.0.lives()
    }
}

impl fmt::Display for Run {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "drill-{}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_a_drill_gives_are_taken_for_a_drills() {
        let run = Run::this();
        assert_eq!(Run::named(&run.to_string()), Some(run));
        for volume in ["db", &"v".repeat(63)] {
            let name = run.clone_name(volume, u64::MAX);
            assert!(name.len() <= NAME_BYTES_MAX, "{name}");
            assert_eq!((Run::leading(&name), Run::named(&name)), (Some(run), None));
        }
        for name in [
            "drill",
            "drill-m1-p2",
            "drill-20261226-1",
            "drill-m0000abcd-p07",
        ] {
            assert_eq!(Run::leading(name), None, "{name}");
        }
    }
}
