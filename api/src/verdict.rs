//! Whether anybody has to act, and how.

use serde::{Deserialize, Serialize};

/// How bad it is, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum VerdictLevel {
    /// A majority confirms that every volume can be served and would survive the loss of either site.
    Ok,
    /// Clients are served, but something needs attention or is not known.
    Warning,
    /// Some volume is not served, or the answering node is cut off and sees none that is.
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

/// One thing that is wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// How bad it is; never `Ok`.
    pub level: VerdictLevel,
    /// What is wrong, worded so that "since 14:02" can follow.
    pub text: String,
    /// Since when, in ms since 1970; none when not known.
    pub since_ms: Option<u64>,
    /// The best next step.
    pub next: String,
    /// The first of the volumes that it is about, five at most.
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
pub struct Verdict {
    /// That of the first finding; `Ok` without any.
    pub level: VerdictLevel,
    /// The worst first; among equals, causes before their effects. At most [`Verdict::FINDINGS_MAX`].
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
