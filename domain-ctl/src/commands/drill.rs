//! `drill DOMAIN`: clones of one point in time are served at a site, looked at, and removed (decision 54).
//!
//! Reading order: [`site`] (where clones are opened) with [`tunnel`], [`point`] (what is cloned) with [`far_point`], [`mod@run`] (the names of what a drill makes), [`trial`] (what is
//! done to each clone) with [`reading`], [`device`] and [`check`]; then [`record`], [`removal`], [`report`] and [`interruption`].

mod check;
mod device;
mod far_point;
mod interruption;
mod point;
mod reading;
mod record;
mod removal;
mod report;
mod run;
mod site;
mod trial;
mod tunnel;

pub use record::get;

use crate::arguments::Drill;
use crate::client::Client;
use crate::failure::Failure;
use crate::output;
use check::Check;
use isthmus_api::{AccessRole, ApiError, endpoints};
use point::{Choice, Point};
use report::Report;
use run::Run;
use site::Site;
use trial::Trial;
use tunnel::Tunnel;

/// What is known of the point before the drill changes anything.
enum Subject<'a> {
    Chosen(Box<Choice>),
    Protection(&'a str),
}

/// Runs a drill.
///
/// # Errors
/// When it can't begin, a volume does not pass, or something of it is left.
pub fn run(client: &Client, wanted: &Drill) -> Result<(), Failure> {
    if let Some(repository) = &wanted.repository {
        return record::of_backups(client, wanted, repository);
    }
    let certificates = wanted.tls_certificates.as_deref();
    let site = Site::find(client, wanted.domain.as_deref(), certificates.is_some())?;
    let subject = match &wanted.protection {
        Some(name) => far_point::newest(client, name).map(|_| Subject::Protection(name))?,
        None => Subject::Chosen(Box::new(point::choose(
            client,
            wanted,
            wanted.snapshot.as_deref(),
        )?)),
    };
    let check = (wanted.check.as_deref()).map(|command| Check::new(command, wanted.timeout));
    site.check_reach(check.as_ref().is_some_and(Check::needs_device))?;
    let identity = client.call(&endpoints::whoami())?;
    check_role(identity.role)?;

    interruption::catch();
    let run = Run::this();
    removal::of_earlier_drills(client, &run);
    let tunnel =
        (site.needs_tls).then(|| Tunnel::new(client, &run, &identity.cluster_id, certificates));
    let outcome = tunnel.transpose().and_then(|tunnel| {
        let point = match subject {
            Subject::Chosen(choice) => choice.settle(client, &run)?,
            Subject::Protection(name) => {
                let held = far_point::hold(client, name, &run)?;
                let point =
                    point::choose(client, wanted, Some(&held.snapshot))?.settle(client, &run)?;
                // Its age counts from the cut at the source, not from its arrival.
                Point {
                    created_ms: held.at_ms,
                    ..point
                }
            }
        };
        output::tell(&report::heading(&site.name, &point));
        let trial = Trial {
            client,
            site: &site,
            tunnel: tunnel.as_ref(),
            point: &point,
            run: &run,
            check: check.as_ref(),
        };
        let findings = trial.of_all();
        record::findings(client, wanted, &site.name, &point, &findings);
        Ok((findings, point))
    });
    let left = removal::of_this_drill(client, &run);
    left.iter()
        .for_each(|it| output::complain(&format!("error: {it}")));
    let (findings, point) = outcome?;
    if let Some(name) = &wanted.protection {
        far_point::note_leftover(client, name, &point.snapshot);
    }
    Report::new(&site.name, &point, findings, left).print()
}

/// An operator could make the clones, but not delete them.
fn check_role(role: AccessRole) -> Result<(), Failure> {
    if role == AccessRole::Admin {
        return Ok(());
    }
    let error = ApiError::new("a drill needs the role admin")
        .because("it deletes the clones that it makes")
        .next("log in as an admin; on a node, add --context local");
    Err(Failure::Refused(error))
}
