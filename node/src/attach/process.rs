//! `isthmusd attachment`: the process behind one device.

use super::admin::Admin;
use super::hand_over;
use super::local::{Local, Record};
use super::names;
use super::patience::{Setback, persist};
use super::places::{out_of_reach, places};
use anyhow::Context;
use isthmus_api::Durability;
use isthmus_attach::link::Link;
use isthmus_attach::nbd::Export;
use isthmus_attach::partitions::{self, Partitions};
use isthmus_attach::requests::{Caching, Dialed};
use isthmus_attach::route::{Places, Route, Standing};
use isthmus_attach::{guard, process, shutdown};
use parking_lot::Mutex;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Duration;

/// `attach` has just opened the volume, so this takes a moment.
const OPEN_LIMIT: Duration = Duration::from_secs(15);
/// How often the nodes' addresses are read while I/O flows, while a replica's is missing, and while I/O waits.
const REFRESH_EVERY: Duration = Duration::from_secs(60);
const REFRESH_EVERY_INCOMPLETE: Duration = Duration::from_secs(5);
const REFRESH_EVERY_WAITING: Duration = Duration::from_secs(2);

/// Runs until the volume is detached.
///
/// # Errors
/// When it can't be attached.
pub fn serve(folder: &Path) -> anyhow::Result<()> {
    // The terminal's signals are not for this process. It fails only in one that leads its group already.
    let _ = rustix::process::setsid();
    let local =
        Local::at(folder)?.context("this folder holds no attachment: use isthmusd attach")?;
    let (record, parts) = (&local.record, local.parts());
    let volume = &record.volume;
    let lock = process::begin(&parts.lock(volume), volume, record.attachment.since_ms)?;
    local.report(Standing::Waiting("it is starting".to_owned()))?;

    let known: Places = Arc::new(Mutex::new(record.places.clone()));
    let (waits, hears) = mpsc::sync_channel(1);
    let (admin, its, theirs) = (Admin::new(&record.home)?, local.clone(), Arc::clone(&known));
    let durability = admin.volume(volume).map(|it| it.durability);
    let refreshing = thread::Builder::new().name("places".to_owned());
    refreshing.spawn(move || refresh(&admin, &its, &theirs, &hears))?;

    let name = volume.clone();
    let rename = move || {
        if let Err(error) = names::follow_partitions(&name) {
            tracing::warn!("{error:#}");
        }
    };
    if let Err(error) = partitions::watch(rename) {
        tracing::warn!(%error, "new partitions get their names only when isthmusd attach is repeated");
    }

    let (connected, connects) = mpsc::sync_channel(1);
    let its = local.clone();
    let tell = move |standing: Standing| {
        match &standing {
            Standing::Connected(node) => {
                tracing::info!(volume = its.record.volume, "connected to {node}");
                let _ = connected.try_send(());
            }
            // If the channel is full, a refresh is due already.
            Standing::Waiting(_) => _ = waits.try_send(()),
            Standing::Ended(_) => {}
        }
        if let Err(error) = its.report(standing) {
            tracing::warn!("isthmusd attachments will show an old state: {error:#}");
        }
    };
    let mut route = route(record, known, Box::new(tell));
    let (link, export) = persist(OPEN_LIMIT, || open(&mut route))?;
    let caching =
        match record.attachment.shared || matches!(durability, Ok(Durability::Acknowledged)) {
            true => Caching::WriteThrough,
            false => Caching::EXCLUSIVE,
        };
    let (requests, sender) = route.follow(link, export, caching)?;
    if !record.attachment.shared {
        requests.write_through(true);
        let (admin, record, requests) =
            (Admin::new(&record.home)?, record.clone(), requests.clone());
        let following = thread::Builder::new().name("hand-over".to_owned());
        following.spawn(move || hand_over::follow(&admin, &record, &requests, &connects))?;
    }
    process::serve(
        volume,
        &parts.mount_point(volume),
        &lock,
        export,
        Partitions::Shown,
        (requests, sender),
    )
}

/// None unless this process was started as an attachment's companion. Otherwise does its work.
pub fn run_companion() -> Option<anyhow::Result<ExitCode>> {
    let guarded = guard::run_if_started(|at, device| {
        let volume = at.file_name().unwrap_or_default().to_string_lossy();
        // The I/O must fail in any case.
        let _ = names::withdraw_from(&volume, &device.path());
    });
    let ended = guarded.or_else(shutdown::run_if_started)?;
    Some(ended.map(|()| ExitCode::SUCCESS).map_err(Into::into))
}

/// An attachment's way through these places.
pub fn route(record: &Record, places: Places, tell: Box<dyn FnMut(Standing) + Send>) -> Route {
    let tls = record.home.configured.as_ref().map(|it| it.tls.clone());
    Route::new(record.export(), tls, places, tell)
}

/// One attempt at its first connection.
pub fn open(route: &mut Route) -> Result<(Link, Export), Setback> {
    match route.dial() {
        Dialed::Open(link, export) => Ok((link, export)),
        Dialed::NotNow(reason) => Err(Setback::NotYet(format!(
            "no node serves the volume: {reason}"
        ))),
        Dialed::Never(reason) => Err(Setback::Final(reason)),
    }
}

/// Reads the places anew; whether each replica has one. While the API is down, the last places stay.
pub fn learn(admin: &Admin, record: &Record, known: &Places) -> Option<bool> {
    let volume = admin.volume(&record.volume).ok();
    let volume = volume.filter(|it| it.attachments.contains(&record.attachment))?;
    let nodes = admin.nodes().ok()?;
    let mut known = known.lock();
    *known = places(&record.home, &volume, &nodes, &known);
    Some(out_of_reach(&volume, &known).is_empty())
}

/// Follows new nodes and replicas.
fn refresh(admin: &Admin, local: &Local, known: &Places, waits: &Receiver<()>) {
    let mut period = REFRESH_EVERY_INCOMPLETE;
    while waits.recv_timeout(period) != Err(mpsc::RecvTimeoutError::Disconnected) {
        period = match learn(admin, &local.record, known) {
            Some(true) => REFRESH_EVERY,
            Some(false) | None => REFRESH_EVERY_INCOMPLETE,
        };
        thread::sleep(REFRESH_EVERY_WAITING);
    }
}
