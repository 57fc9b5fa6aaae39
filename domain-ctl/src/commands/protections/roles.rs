//! Changes of a protection's roles: failover, relocation, reverse and confirmation.

use super::following::{self, Step};
use super::{point_choice, text, with_time};
use crate::arguments::protections::{self, Confirm, Failover, Reverse};
use crate::client::Client;
use crate::commands::login::prompt;
use crate::commands::some_of;
use crate::failure::Failure;
use crate::{output, timestamp};
use isthmus_api::ProtectionRole::{
    FailingOver, HandedOver, Receiver, Relocating, Source, Superseded,
};
use isthmus_api::{
    ApiError, FailOverProtection, Protection, ProtectionRequest, RelocateProtection,
    ReverseProtection, RoleChange, endpoints, size,
};

const DRY_RUN: &str = "This was a dry run: nothing was changed\n";
const RESTORING: &str = "Going back to the point";

/// `failover protection NAME`.
pub fn fail_over(client: &Client, what: Failover) -> Result<(), Failure> {
    let Failover::Protection {
        name,
        to_point,
        accept_damage,
        manner,
    } = what;
    let mut wanted = FailOverProtection {
        point: to_point
            .map(|it| point_number(client, &name, &it))
            .transpose()?,
        accept_damage,
        dry_run: true,
        reason: manner.job.reason.clone(),
    };
    let plan = client.call(&endpoints::fail_over_protection(&name, &wanted))?;
    let preview = preview(
        &format!("A failover makes this cluster the source of protection {name}"),
        &plan,
        None,
    );
    if manner.dry_run {
        return output::print(&plan, |_| preview + DRY_RUN);
    }
    agree(&preview, "Fail over?", !manner.yes)?;
    // A newer point may have arrived since the operator has seen this one.
    (wanted.point, wanted.dry_run) = (plan.point.map(|it| it.number).or(wanted.point), false);
    let mut begun = client.call(&endpoints::fail_over_protection(&name, &wanted))?;
    let Some(patience) = manner.job.patience() else {
        return output::print(&begun, |_| {
            format!(
                "Protection {name} is failing over\n{}\n",
                following::how(&name)
            )
        });
    };
    let end = following::follow(client, &name, "failover", patience, |it, _| match it.role {
        FailingOver => Step::At(RESTORING),
        Source | Relocating | HandedOver => Step::Done,
        Receiver => Step::Failed("this cluster is the receiver again"),
        Superseded => Step::Failed("the peer has failed over since"),
    })?;
    begun.kept_snapshot = end.kept_snapshot;
    output::print(&begun, |it| {
        format!(
            "Protection {name} failed over successfully: this cluster is the source\n{}\
             Once the old source is back, run there: domain-ctl reverse protection {name}\n",
            kept(it)
        )
    })
}

/// `reverse protection NAME`.
pub fn reverse(
    client: &Client,
    Reverse::Protection { name, manner }: Reverse,
) -> Result<(), Failure> {
    let mut wanted = ReverseProtection {
        dry_run: true,
        reason: manner.job.reason.clone(),
    };
    let plan = client.call(&endpoints::reverse_protection(&name, &wanted))?;
    let diverged = match plan.diverged_bytes {
        Some(0) => "none, by a count that can be some seconds old".to_owned(),
        bytes => {
            bytes.map_or("unknown".to_owned(), size::format) + "; they will be kept as a snapshot"
        }
    };
    let diverged = format!("Writes that only this cluster has: {diverged}");
    let preview = preview(
        &format!("A reverse makes this cluster the receiver of protection {name}"),
        &plan,
        Some(&diverged),
    );
    if manner.dry_run {
        return output::print(&plan, |_| preview + DRY_RUN);
    }
    agree(
        &preview,
        "Reverse?",
        !manner.yes && plan.diverged_bytes != Some(0),
    )?;
    wanted.dry_run = false;
    let mut begun = client.call(&endpoints::reverse_protection(&name, &wanted))?;
    let Some(patience) = manner.job.patience() else {
        return output::print(&begun, |it| {
            format!(
                "Protection {name} is being reversed\n{}{}\n",
                kept(it),
                following::how(&name)
            )
        });
    };
    let end = following::follow(
        client,
        &name,
        "reverse",
        patience,
        |it, is_restoring| match it.role {
            Receiver if is_restoring => Step::At(RESTORING),
            Receiver => Step::Done,
            _ => Step::Failed("this cluster's role has changed again"),
        },
    )?;
    begun.kept_snapshot = end.kept_snapshot;
    output::print(&begun, |it| {
        let kept = match it.kept_snapshot {
            None if plan.diverged_bytes != Some(0) => {
                format!(
                    "The next transfer keeps the content that it overwrites as a snapshot; for its name: domain-ctl describe protection {name}\n"
                )
            }
            _ => kept(it),
        };
        format!("Protection {name} reversed successfully: this cluster is the receiver\n{kept}")
    })
}

/// `relocate protection NAME`.
pub fn relocate(client: &Client, wanted: &protections::RelocateProtection) -> Result<(), Failure> {
    let name = &wanted.name;
    let before = client.call(&endpoints::get_protection(name))?;
    let takes_over = match wanted.to {
        Some(_) => wanted.to != before.peer,
        None => before.role == Receiver,
    };
    let request = RelocateProtection {
        force: wanted.force,
        cancel: wanted.cancel,
        to: wanted.to.clone(),
        reason: wanted.manner.reason.clone(),
    };
    let begun = client.call(&endpoints::relocate_protection(name, &request))?;
    if wanted.cancel {
        return output::print(&begun, |_| match takes_over {
            true => format!(
                "The request to relocate protection {name} is withdrawn; if the source has already started, cancel it there too\n"
            ),
            false => format!("Relocation of protection {name} cancelled successfully\n"),
        });
    }
    let Some(patience) = wanted.manner.patience() else {
        return output::print(&begun, |_| {
            format!(
                "Protection {name} is being relocated\n{}\n",
                following::how(name)
            )
        });
    };
    let judge = |it: &Protection, _| relocation_step(it, takes_over);
    let end = following::follow(client, name, "relocation", patience, judge)?;
    if end.role == before.role {
        // Nothing had to move, so nothing has shown that the source works.
        for problem in &end.problems {
            output::complain(&format!("Warning: {}", problem.reason));
        }
    }
    output::print(&end, |it| {
        let source = match takes_over {
            true => "this cluster",
            false => it.peer.as_deref().unwrap_or("the peer"),
        };
        format!("Protection {name} relocated successfully: {source} is the source\n")
    })
}

/// `confirm protection NAME`.
pub fn confirm(
    client: &Client,
    Confirm::Protection { name, reason }: Confirm,
) -> Result<(), Failure> {
    let shown = client.call(&endpoints::confirm_protection(
        &name,
        &ProtectionRequest { reason },
    ))?;
    output::print(&shown, |it| {
        let clients = if it.serves { "clients" } else { "no clients" };
        format!("Protection {name} confirmed successfully; its volumes take {clients} here\n")
    })
}

fn relocation_step(protection: &Protection, takes_over: bool) -> Step {
    match (takes_over, protection.role, protection.peer_role) {
        (true, Source, _) | (false, Receiver, Some(Source)) => Step::Done,
        (true, Receiver, Some(Relocating | HandedOver)) => Step::At("Receiving the last point"),
        (true, Receiver, _) if protection.relocation_requested => {
            Step::At("Waiting for the source to begin")
        }
        (true, Receiver, _) => Step::Failed("the source has declined or cancelled it"),
        (false, Relocating, _) => Step::At("Sending the last point"),
        (false, HandedOver | Receiver, _) => Step::At("Waiting for the peer to take over"),
        (false, Source, _) => Step::Failed("it was cancelled, and this cluster is the source"),
        _ => Step::Failed("the roles have changed in another way"),
    }
}

fn point_number(client: &Client, name: &str, text: &str) -> Result<u64, Failure> {
    if text == "present" {
        return Ok(0);
    }
    let (protection, now_ms) = with_time(client, name)?;
    let point = point_choice::choose(&protection.points, text, now_ms).map_err(|why| {
        let error = ApiError::new(format!("protection {name} has no such point")).because(why);
        Failure::Refused(error.next(format!("see domain-ctl describe protection {name}")))
    })?;
    if let Some(newer) = point_choice::hidden_by(&protection.points, point) {
        let (wanted, newer, number) = (&point.snapshot, &newer.snapshot, point.number);
        let error = ApiError::new(format!("can't fail protection {name} over to {wanted}"))
            .because(format!("the newer point {newer} also has number {number}"))
            .next(format!(
                "choose another point, or clone volumes from snapshot {wanted}"
            ));
        return Err(Failure::Refused(error));
    }
    Ok(point.number)
}

/// What a dry run has found, in lines.
fn preview(heading: &str, plan: &RoleChange, consequence: Option<&str>) -> String {
    let content =
        plan.point
            .as_ref()
            .map_or("They keep their present content for now".to_owned(), |it| {
                let (cut, age) = (timestamp::to_the_second(it.at_ms), text::age(plan.age_ms));
                format!("They go back to point {}, cut at {cut} ({age})", it.number)
            });
    let mut text = format!(
        "{heading}\nVolumes: {}\n{content}\n",
        some_of(&plan.volumes)
    );
    text.extend(consequence.map(|it| format!("{it}\n")));
    text.extend(plan.warnings.iter().map(|it| format!("Warning: {it}\n")));
    text
}

/// Shows the preview, and fails if an answer is needed and is not yes.
pub fn agree(preview: &str, question: &str, must_ask: bool) -> Result<(), Failure> {
    if !must_ask {
        output::tell(preview);
        return Ok(());
    }
    // Beside the question, wherever standard output goes.
    output::complain(preview.trim_end());
    let error = ApiError::new("nothing was changed");
    if !prompt::is_possible() {
        return Err(Failure::Refused(
            error
                .because("there is no terminal to ask for confirmation")
                .next("to go ahead, add --yes"),
        ));
    }
    match prompt::line(&format!("{question} [y/N] ")) {
        Ok(answer) if matches!(answer.to_lowercase().as_str(), "y" | "yes") => Ok(()),
        Ok(_) => Err(Failure::Refused(error)),
        Err(why) => Err(Failure::Refused(error.because(why))),
    }
}

fn kept(change: &RoleChange) -> String {
    let snapshot = change.kept_snapshot.iter();
    snapshot
        .map(|it| format!("Writes that only this cluster had are kept as snapshot {it}\n"))
        .collect()
}
