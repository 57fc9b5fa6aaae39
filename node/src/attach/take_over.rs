//! Checks that this machine can use a volume, before `attach` evicts its holders (I23).
//!
//! The cluster checks that the volume can be served. This checks the rest: the kernel, the way to the primary, and the key.

use super::admin::Admin;
use super::home::Home;
use super::patience::{Setback, persist};
use super::process;
use anyhow::{Context, anyhow};
use isthmus_api::{DomainState, Node, ServiceState, Volume};
use isthmus_attach::link::Link;
use isthmus_attach::luks::{self, Key};
use isthmus_attach::route::{Forwarding, Place, Route};
use isthmus_attach::{device, nbd};
use parking_lot::Mutex;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

/// How long one read may take.
const READ_WITHIN: Duration = Duration::from_secs(5);

/// The requirements of the new attachment.
pub struct Needs<'a> {
    pub home: &'a Home,
    pub places: &'a [Place],
    pub key: Option<&'a Key>,
    /// Whether an empty volume would get a LUKS header.
    pub may_format: bool,
}

/// Opens the volume as a reader beside its holders, waiting up to `limit`.
pub fn check(admin: &Admin, name: &str, needs: &Needs<'_>, limit: Duration) -> anyhow::Result<()> {
    let checked = device::check_support().map_err(anyhow::Error::from);
    let checked = checked.and_then(|()| read(admin, name, needs, limit));
    checked.with_context(|| format!("volume {name} was not taken over"))
}

/// None if the volume can't be read beforehand.
fn open_below_level_4(
    admin: &Admin,
    name: &str,
    route: &mut Route,
) -> Result<Option<(Link, nbd::Export)>, Setback> {
    let volume = admin.volume(name)?;
    // The cluster refuses to take a published volume over, and says why.
    if !volume.published.is_empty() || is_abandoned(&volume, &admin.nodes()?) {
        return Ok(None);
    }
    process::open(route).map(Some)
}

/// Such an attachment would yield to the reader, after ten seconds.
fn is_abandoned(volume: &Volume, nodes: &[Node]) -> bool {
    let is_inactive = |name: &str| {
        nodes
            .iter()
            .any(|it| it.name == name && it.domain_state == DomainState::Inactive)
    };
    volume.service == ServiceState::Idle
        && (volume.attachments.iter()).any(|it| !it.shared && is_inactive(&it.node))
}

fn read(admin: &Admin, name: &str, needs: &Needs<'_>, limit: Duration) -> anyhow::Result<()> {
    let tls = needs.home.configured.as_ref().map(|it| it.tls.clone());
    // Every node forwards a reader without being asked.
    let places = needs.places.iter().map(|it| Place {
        forwarding: Forwarding::Never,
        ..it.clone()
    });
    let places = Arc::new(Mutex::new(places.collect()));
    let route = |manner| {
        Route::new(
            format!("{name}?{manner}"),
            tls.clone(),
            Arc::clone(&places),
            Box::new(drop),
        )
    };
    let (mut inspecting, mut sharing) = (route("inspect"), route("shared"));
    let opened = persist(limit, || {
        let opened = match process::open(&mut inspecting) {
            Err(Setback::Final(_)) => open_below_level_4(admin, name, &mut sharing)?,
            opened => Some(opened?),
        };
        let Some((mut link, export)) = opened else {
            return Ok(None);
        };
        let read = (link.socket().set_read_timeout(Some(READ_WITHIN)))
            .and_then(|()| nbd::read(&mut link, 0, &mut [0; 4096]));
        match read {
            Err(error) if error.kind() == ErrorKind::TimedOut => Err(Setback::NotYet(format!(
                "it does not answer reads: see domain-ctl explain volume {name}"
            ))),
            // A bad block does not stop an attachment.
            Ok(()) | Err(_) => Ok(Some((link, export))),
        }
    })?;
    let Some((mut link, export)) = opened else {
        return Ok(());
    };
    let unlocks = needs.key.map_or(Ok(()), |key| {
        let read = |offset, into: &mut [u8]| nbd::read(&mut link, offset, into);
        luks::check_key(key, export.bytes, needs.may_format, read)
    });
    nbd::leave(&mut link);
    unlocks.map_err(|error| anyhow!("it can't be unlocked: {error:#}"))
}
