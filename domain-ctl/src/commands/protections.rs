//! Protections: making, changing and listing them.
//!
//! Reading order: [`text`] (how one is shown), [`following`] (waiting for one), [`roles`] (failover, relocation and reverse) with
//! [`point_choice`], and [`verification`].

mod following;
mod point_choice;
mod roles;
mod text;
mod verification;

pub use roles::{agree, confirm, fail_over, relocate, reverse};
pub use verification::verify;

use super::listing::Kind;
use super::{several, some_of};
use crate::arguments::Wanted;
use crate::arguments::protections::{
    self, DeleteProtection, NamedProtection, SetProtection, Synchronize,
};
use crate::client::Client;
use crate::failure::Failure;
use crate::output;
use following::Step;
use isthmus_api::{
    ApiError, ChangeProtection, CreateProtection, DeleteProtectionQuery, Protection,
    ProtectionList, ProtectionPlan, ProtectionRequest, ProtectionRole, endpoints,
};

const PROTECTIONS: Kind<Protection> = Kind {
    headers: &["NAME", "ROLE", "PEER", "VOLUMES", "WHEN", "STATE"],
    name: |it| &it.name,
    row: text::row,
    wide: &[
        ("PEER-ROLE", |it, _| {
            it.peer_role.map_or("unknown", text::role).to_owned()
        }),
        ("POINTS", |it, _| it.points.len().to_string()),
        ("RPO-TARGET", |it, _| {
            it.plan
                .rpo_target_seconds
                .map(isthmus_notation::duration::interval)
                .unwrap_or_default()
        }),
        ("LAST-TRANSFER", |it, _| {
            it.last_transfer.map(text::finished).unwrap_or_default()
        }),
        ("VOLUME-NAMES", |it, _| some_of(&it.volumes)),
    ],
    labels: None,
    missing: |name| {
        let error = ApiError::new(format!("protection {name} not found"));
        Failure::Refused(error.next("`domain-ctl get protections` lists them"))
    },
};

/// `get protections [NAME…]`.
pub fn get(client: &Client, wanted: &Wanted) -> Result<(), Failure> {
    let names = &wanted.selection.names;
    if wanted.watch {
        let parts = |list: ProtectionList| (list.items, list.observed.at_ms);
        return PROTECTIONS.follow(client, &endpoints::list_protections(), names, parts);
    }
    let mut list = client.call(&endpoints::list_protections())?;
    PROTECTIONS.select(&mut list.items, names)?;
    output::print(&list, |list| {
        let mut table = PROTECTIONS.table(&list.items, list.observed.at_ms);
        for protection in &list.items {
            table.extend(
                text::problems(protection).map(|it| format!("{}: {it}\n", protection.name)),
            );
        }
        table
    })
}

/// `describe protection NAME`.
pub fn describe(client: &Client, name: &str) -> Result<(), Failure> {
    let (protection, now_ms) = with_time(client, name)?;
    output::print(&protection, |it| text::description(it, now_ms))
}

/// `create protection NAME …`.
pub fn create(client: &Client, wanted: protections::CreateProtection) -> Result<(), Failure> {
    let (plan, reason) = wanted.settings.wire();
    let made = client.call(&endpoints::create_protection(&CreateProtection {
        name: wanted.name,
        peer: wanted.peer,
        plan,
        reason,
    }))?;
    output::print(&made, |Protection { name, .. }| {
        format!(
            "Protection {name} created successfully\nTo wait for its first copy: domain-ctl sync protection {name} --wait\n"
        )
    })
}

/// `set protection NAME …`.
pub fn change(
    client: &Client,
    SetProtection { name, settings }: SetProtection,
) -> Result<(), Failure> {
    let (plan, reason) = settings.wire();
    if plan == ProtectionPlan::default() {
        return Err(Failure::Usage(
            "give a setting to change, such as --every 30s".to_owned(),
        ));
    }
    let changed = client.call(&endpoints::change_protection(
        &name,
        &ChangeProtection { plan, reason },
    ))?;
    output::print(&changed, |_| {
        format!("Protection {name} changed successfully\n")
    })
}

/// `suspend protection NAME` and `resume protection NAME`.
pub fn switch(client: &Client, wanted: &NamedProtection, suspends: bool) -> Result<(), Failure> {
    let (name, reason) = (&wanted.name, wanted.reason.clone());
    let body = ProtectionRequest { reason };
    let (request, done) = match suspends {
        true => (endpoints::suspend_protection(name, &body), "suspended"),
        false => (endpoints::resume_protection(name, &body), "resumed"),
    };
    output::print(&client.call(&request)?, |it| {
        let rest = if it.suspended && !suspends {
            "; the peer has suspended it too"
        } else {
            ""
        };
        format!("Protection {name} {done} successfully{rest}\n")
    })
}

/// `delete protection NAME…`.
pub fn delete(client: &Client, wanted: &DeleteProtection) -> Result<(), Failure> {
    let query = DeleteProtectionQuery {
        force: wanted.force,
        delete_copies: wanted.delete_copies,
        reason: wanted.reason.clone(),
    };
    let copies = match wanted.delete_copies {
        true => ", and the peer is asked to delete its copies",
        false => "",
    };
    several::delete("protections", &wanted.which, |name| {
        let gone = client.call(&endpoints::delete_protection(name, &query))?;
        output::print(&gone, |_| {
            format!(
                "Protection {name} deleted successfully at this end; its volumes are now ordinary volumes{copies}\n"
            )
        })
    })
}

/// `sync protection NAME [--wait]`.
pub fn sync(client: &Client, what: Synchronize) -> Result<(), Failure> {
    let Synchronize::Protection {
        name,
        wait,
        timeout,
        reason,
    } = what;
    let begun = client.call(&endpoints::sync_protection(
        &name,
        &ProtectionRequest { reason },
    ))?;
    let number = begun.number;
    if !wait {
        return output::print(&begun, |_| {
            format!(
                "Protection {name} is being synced, as point {number}\n{}\n",
                following::how(&name)
            )
        });
    }
    let end = following::follow(client, &name, "sync", timeout, |it, _| match it.role {
        // The peer's newer points do not hold this cluster's writes.
        ProtectionRole::Superseded => Step::Failed("the peer has failed over"),
        _ if it.has_delivered(number) => Step::Done,
        _ => Step::At("Syncing"),
    })?;
    // Volumes may have been left out of the point.
    for problem in &end.problems {
        output::complain(&format!("Warning: {}", problem.reason));
    }
    output::print(&begun, |_| {
        format!("Protection {name} synced successfully: all earlier writes are at the peer\n")
    })
}

/// The protection, and the time by its cluster's clock.
fn with_time(client: &Client, name: &str) -> Result<(Protection, u64), Failure> {
    let list = client.call(&endpoints::list_protections())?;
    Ok((PROTECTIONS.find(list.items, name)?, list.observed.at_ms))
}
