//! What is compared, and the steps of `tests/guest/drbd/site` that lead from each server to the next.

use super::sites::Sites;
use std::time::Duration;

/// A replicated block device at the primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Server {
    /// DRBD with protocol C, in plain text.
    Drbd,
    /// The same in IPsec with AES-256-GCM.
    DrbdIpsec,
    /// Isthmus, with the kernel's NBD client connected to the node.
    Isthmus,
    /// Isthmus by `isthmusd attach`, whose process relays between the kernel's NBD client and the node.
    IsthmusAttach,
}

impl Server {
    /// In the order in which they must be started.
    pub const ALL: [Server; 4] = [
        Server::Drbd,
        Server::DrbdIpsec,
        Server::Isthmus,
        Server::IsthmusAttach,
    ];

    /// Its name in the tables.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Server::Drbd => "drbd",
            Server::DrbdIpsec => "drbd-ipsec",
            Server::Isthmus => "isthmus",
            Server::IsthmusAttach => "isthmus-attach",
        }
    }

    /// Its device at the primary.
    #[must_use]
    pub fn device(self) -> &'static str {
        match self {
            Server::Drbd | Server::DrbdIpsec => "/dev/drbd0",
            Server::Isthmus => "/dev/nbd0",
            Server::IsthmusAttach => "/dev/isthmus/bench",
        }
    }

    /// Whether it encrypts the link.
    #[must_use]
    pub fn encrypts(self) -> bool {
        self != Server::Drbd
    }

    /// How long it takes to come to rest, and then to show what it does at rest, in the guests' time. Isthmus makes a checkpoint after an idle
    /// second, and probes its links once a second.
    #[must_use]
    pub fn rest(self) -> Duration {
        match self {
            Server::Drbd | Server::DrbdIpsec => Duration::from_millis(250),
            Server::Isthmus | Server::IsthmusAttach => Duration::from_secs(2),
        }
    }

    /// Starts it in place of the one before it in [`Server::ALL`].
    ///
    /// # Errors
    /// A step fails in a guest.
    pub fn start(self, sites: &mut Sites) -> anyhow::Result<()> {
        match self {
            Server::Drbd => start_drbd(sites),
            Server::DrbdIpsec => {
                stop_drbd(sites)?;
                sites.at_both("site ipsec-start")?;
                start_drbd(sites)
            }
            Server::Isthmus => {
                stop_drbd(sites)?;
                sites.at_both("site ipsec-stop")?;
                sites.at_all("site isthmus-start")?;
                sites.primary.run("site isthmus-serve").map(drop)
            }
            Server::IsthmusAttach => sites.primary.run("site isthmus-attach").map(drop),
        }
    }
}

/// One after the other: sides that dial each other at once may both wait for the next attempt.
fn start_drbd(sites: &mut Sites) -> anyhow::Result<()> {
    sites.secondary.run("site drbd-start")?;
    sites.primary.run("site drbd-start")?;
    sites.primary.run("site drbd-serve").map(drop)
}

/// One after the other: DRBD refuses changes that both sides make at once.
fn stop_drbd(sites: &mut Sites) -> anyhow::Result<()> {
    sites.primary.run("site drbd-stop")?;
    sites.secondary.run("site drbd-stop").map(drop)
}
