//! Whether anybody has to act, and how.

use serde::{Deserialize, Serialize};

/// A severity, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "UPPERCASE")]
pub enum VerdictLevel {
    /// A majority confirms that every volume can be served and would survive the loss of either site.
    Ok,
    /// Clients are served, but something needs attention or is not known.
    Warning,
    /// A volume is not served, or the answering node is cut off and sees no served volume.
    Down,
}

impl VerdictLevel {
    /// The word that people and tools see.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            VerdictLevel::Ok => "OK",
            VerdictLevel::Warning => "WARNING",
            VerdictLevel::Down => "DOWN",
        }
    }
}

/// One problem of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Finding {
    /// Its severity; never `OK`.
    pub level: VerdictLevel,
    /// What is wrong, worded so that "since 14:02" can follow.
    pub text: String,
    /// When this began, in ms since 1970; null if unknown.
    pub since_ms: Option<u64>,
    /// The best next step.
    pub next: String,
    /// The first five affected volumes.
    pub volumes: Vec<String>,
    /// The domain where its cause is, if there is one.
    pub domain: Option<String>,
    /// The node where its cause is, if there is one.
    pub node: Option<String>,
}

impl Finding {
    /// One about the cluster as a whole, since a time that is not known.
    pub fn new(level: VerdictLevel, text: impl Into<String>, next: impl Into<String>) -> Finding {
        Finding {
            level,
            text: text.into(),
            since_ms: None,
            next: next.into(),
            volumes: Vec::new(),
            domain: None,
            node: None,
        }
    }
}

/// The cluster's state in one word, with the reasons.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Verdict {
    /// The severity of the first finding; `OK` if there is none.
    pub level: VerdictLevel,
    /// The worst first, then causes before their effects. At most 20.
    pub findings: Vec<Finding>,
}

impl Verdict {
    /// Findings in one verdict.
    pub const FINDINGS_MAX: usize = 20;

    /// What these come to. Those of equal level keep their order.
    #[must_use]
    pub fn of(mut findings: Vec<Finding>) -> Verdict {
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.level));
        findings.truncate(Verdict::FINDINGS_MAX);
        Verdict {
            level: findings.first().map_or(VerdictLevel::Ok, |it| it.level),
            findings,
        }
    }
}
