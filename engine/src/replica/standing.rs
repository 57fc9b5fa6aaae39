//! What a replica is now, as its host is told.

use super::{Phase, Replica, Role, Wait};
use crate::damage::Damage;
use crate::ids::NodeId;
use crate::time::Time;

/// What a replica is now, for people and for whoever decides about clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    /// Not in use here.
    Idle,
    /// Behind a primary; `joining` while it copies.
    Following {
        /// The primary's node.
        primary: NodeId,
        /// Whether it is copying.
        joining: bool,
    },
    /// About to serve; `waits_for` says what is missing.
    Promoting {
        /// For people.
        waits_for: Wait,
    },
    /// Serving; `frozen` says why I/O waits, if it does.
    Serving {
        /// For people.
        frozen: Option<Wait>,
    },
    /// Giving up its rights.
    Releasing,
    /// Its disk does not let it take part, for this reason: it serves, promises and acknowledges nothing.
    Unable(String),
    /// Stopped, with the reason.
    Damaged(Damage),
}

impl Replica {
    /// What this replica is now.
    #[must_use]
    pub fn standing(&self, now: Time) -> Standing {
        if let Some(reason) = &self.damaged {
            return Standing::Damaged(reason.clone());
        }
        if let Some(reason) = &self.unable {
            return Standing::Unable(reason.clone());
        }
        match &self.role {
            Role::Idle => Standing::Idle,
            Role::Following(following) => Standing::Following {
                primary: following.primary,
                joining: following.joining,
            },
            Role::Primary(primary) => match primary.phase {
                Phase::Promoting => Standing::Promoting {
                    waits_for: self.promotion_waits_for(now, primary),
                },
                Phase::Serving => Standing::Serving {
                    frozen: self.frozen_because(now, primary),
                },
                Phase::Releasing => Standing::Releasing,
            },
        }
    }
}
