//! A caller that was admitted, or refused.

use crate::visitors::judgement::Presented;
use axum::http::StatusCode;
use isthmus_api::AccessRole;
use isthmus_catalog::{Catalog, Fingerprint, PeerRecord};

/// Who was admitted.
#[derive(Clone)]
pub struct Caller {
    /// The holder or user; none if nobody asked.
    pub(super) name: Option<String>,
    /// The same for the audit trail, with how it was proven.
    pub(super) who: Option<String>,
    /// What they may do.
    pub role: AccessRole,
    /// Until when, in ms since 1970.
    pub expires_ms: Option<u64>,
    /// Their token or certificate, if they needed one.
    pub(super) presented: Option<Presented>,
}

/// Another cluster that was admitted to a route for peers.
#[derive(Clone, Copy)]
pub struct CallingPeer {
    /// What it has presented.
    pub token: Fingerprint,
    /// False if that is a token for pairing.
    pub is_paired: bool,
}

impl CallingPeer {
    /// Its name and its record, for as long as its token counts.
    pub fn record(self, catalog: &Catalog) -> Option<(&String, &PeerRecord)> {
        (catalog.far.peers.iter()).find(|(_, it)| it.pairing.admits == self.token)
    }
}

/// A request that is turned away.
pub(super) struct Refused {
    pub(super) status: StatusCode,
    pub(super) holder: Option<String>,
    pub(super) why: String,
    pub(super) next: &'static str,
}

impl Refused {
    /// For a credential that does not count.
    pub(super) fn lapsed(holder: Option<String>, why: String) -> Refused {
        Refused {
            status: StatusCode::UNAUTHORIZED,
            holder,
            why,
            next: "get a new one from an admin, then run domain-ctl login",
        }
    }
}

impl Caller {
    /// Why the credential that was admitted no longer counts; none while it does.
    pub fn lapse(&self, catalog: &Catalog) -> Option<String> {
        Some(self.presented?.judge(catalog).err()?.why)
    }

    pub(super) fn check(&self, needed: AccessRole, what: &str) -> Result<(), Refused> {
        if self.role >= needed {
            return Ok(());
        }
        Err(Refused {
            status: StatusCode::FORBIDDEN,
            holder: self.name.clone(),
            why: format!("{what} needs the role {needed}, not {}", self.role),
            next: "log in with a credential that has this role, or ask an admin",
        })
    }
}
