//! Gets the operator's plan, and lists what each of its stages would change.

use super::objects::{Application, selection};
use super::sheet::{Part, Sheet, Side};
use super::sites::{Site, Sites};
use super::storage;
use crate::arguments::Arguments;
use crate::commands::applications::movement::Request;
use crate::commands::applications::{actions, domains};
use crate::failure::Failure;
use isthmus_applications::claims::Claim;
use isthmus_applications::copy::Direction;
use isthmus_applications::moves::{self, course, plan};
use isthmus_resources::action::{ActionStage as Stage, ActionType, Progress};
use isthmus_resources::schedule::FarStatus;
use isthmus_resources::{Error, marks};
use kube::ResourceExt;

/// Puts all steps and refusals on the sheet.
pub async fn fill(
    arguments: &Arguments,
    request: &Request,
    sites: &Sites,
    sheet: &mut Sheet,
) -> Result<(), Failure> {
    for site in sites.source.iter().chain(&sites.destination) {
        sheet
            .refusals
            .extend(request.unfinished(&site.cluster).await?);
    }
    let Some(destination) = &sites.destination else {
        return Ok(());
    };
    let far = destination
        .schedule
        .status
        .far
        .as_ref()
        .map(|it| it.for_point(request.point));
    if request.action == ActionType::Failover {
        sheet.data = far.as_ref().map(|it| request.far_outlook(it));
    }
    let filled = match (&request.test_namespace, &far) {
        (Some(namespace), Some(far)) => test(request, sites, far, namespace, sheet).await,
        (Some(_), None) => Err(Error::Refused(
            "only an asynchronous pair has points".to_owned(),
        )),
        (None, _) => match make(request, sites, destination, far.clone(), sheet).await {
            Ok(plan) => list(arguments, request, sites, (&plan, far.as_ref()), sheet).await,
            Err(error) => Err(error),
        },
    };
    match filled {
        Err(Error::Refused(why)) => sheet.refusals.push(why),
        filled => filled?,
    }
    Ok(())
}

/// The plan, from what the operators have last reported.
async fn make(
    request: &Request,
    sites: &Sites,
    Site { cluster, schedule }: &Site,
    far: Option<FarStatus>,
    sheet: &mut Sheet,
) -> Result<Progress, Error> {
    let status = sites.domains.as_ref().ok_or_else(|| {
        Error::Refused("this cluster has no ClusterDomainsStatus: check that isthmus-operator runs and reaches the storage".to_owned())
    })?;
    let spec = &actions::action("", request).spec;
    let selection = selection(sites, &plan::namespaces(spec, schedule)?);
    let facts = plan::Facts {
        spec,
        copy: schedule,
        far,
        is_destination: sites.schedule.is_static_copy(),
        domains: status.status.clone(),
        storage: marks::get(status, marks::STORAGE).map(str::to_owned),
        destination_domain: sheet.destination_domain.clone(),
        silent_domains: Vec::new(),
    };
    sheet.namespaces.clear();
    let plan = plan::make(
        &facts,
        moves::decide(request.action, cluster, schedule, &selection).await,
    )?;
    (sheet.namespaces, sheet.warnings) = (plan.namespaces.clone(), plan.warnings.clone());
    sheet.source_domain = Some(plan.source_domain.clone());
    sheet.destination_domain = Some(plan.destination_domain.clone());
    Ok(plan)
}

async fn list(
    arguments: &Arguments,
    request: &Request,
    sites: &Sites,
    (plan, far): (&Progress, Option<&FarStatus>),
    sheet: &mut Sheet,
) -> Result<(), Error> {
    let mut application = Application::read(sites, &plan.namespaces).await?;
    let schedule = format!("migrationschedule {}/{}", sheet.namespace, sheet.schedule);
    let (from, to, direction, arrival) = match request.action {
        ActionType::Failback => (
            Side::Destination,
            Side::Source,
            Direction::Back,
            &plan.source_domain,
        ),
        _ => (
            Side::Source,
            Side::Destination,
            Direction::Forward,
            &plan.destination_domain,
        ),
    };
    let goes_back = far.filter(|_| plan.source_is_down);
    let has_hook = sites.schedule.spec.post_failover.is_some();
    let mut stages = course::stages(request.action, plan.clone(), has_hook);
    stages.retain(|it| match it {
        Stage::WaitAfterScaleDown => !plan.source_is_down,
        Stage::LastMileMigration => goes_back.is_none(),
        _ => true,
    });
    let is_copied = stages.contains(&Stage::LastMileMigration);
    if plan.without_source {
        let detail = "it stops its applications when it sees the failover";
        sheet
            .part(Stage::ScaleDownSource, from)
            .add("skip", "the source", detail);
    }
    let mut stopped = Vec::new();
    for stage in stages {
        match stage {
            Stage::ScaleDownSource | Stage::ScaleDownDestination => {
                if from == Side::Source {
                    sheet.part(stage, from).add("suspend", &schedule, "");
                }
                stopped = application.stop(from, sheet.part(stage, from)).await?;
            }
            Stage::WaitAfterScaleDown => application.wait(from, sheet.part(stage, from)).await?,
            Stage::LastMileMigration => application.copy(direction, sheet.part(stage, to)).await?,
            Stage::DeactivateSource | Stage::ActivateSource => {
                if stage == Stage::DeactivateSource && !is_copied {
                    let far = goes_back.filter(|_| !plan.keeps_copies);
                    let mut part = sheet.part(Stage::LastMileMigration, to);
                    if plan.keeps_copies {
                        let detail = "applications have run at the destination";
                        part.add("skip", "the last migration", detail);
                    } else if far.is_some() {
                        let detail = "the applications go back to a point";
                        part.add("skip", "the last migration", detail);
                    }
                    application
                        .without_migration(far, request.point, part)
                        .await?;
                    stopped.clear();
                }
                let mut part = sheet.part(stage, Side::Storage);
                switch(
                    arguments,
                    sites,
                    (plan, stage),
                    &application.claims,
                    &mut part,
                );
            }
            Stage::ScaleUpDestination | Stage::ScaleUpSource => {
                let mut part = sheet.part(stage, to);
                application.start(to, &stopped, &mut part).await?;
                let mut there = sites
                    .destination
                    .iter()
                    .flat_map(|it| &it.schedule.status.failed_over);
                if to == Side::Destination {
                    part.add("update", &schedule, "applicationActivated true");
                } else if there.all(|it| plan.namespaces.contains(it)) {
                    part.add("resume", &schedule, "");
                }
            }
            Stage::PostFailover => hook(sites, arrival, sheet.part(stage, to)),
            Stage::Initial | Stage::Final => {}
        }
    }
    Ok(())
}

async fn test(
    request: &Request,
    sites: &Sites,
    far: &FarStatus,
    namespace: &str,
    sheet: &mut Sheet,
) -> Result<(), Error> {
    far.check(request.point)?;
    let application = Application::read(sites, &sheet.namespaces).await?;
    let mut part = sheet.part(Stage::ScaleUpDestination, Side::Storage);
    let change = ("clone", "it goes on as before");
    protection(&far.protection, &application.claims, change, &mut part);
    let mut part = sheet.part(Stage::ScaleUpDestination, Side::Destination);
    part.add(
        "create",
        &format!("namespace {namespace}"),
        "with the point's objects, without their routes from outside; these start there",
    );
    application.start(Side::Destination, &[], &mut part).await
}

/// The storage's part.
fn switch(
    arguments: &Arguments,
    sites: &Sites,
    (plan, stage): (&Progress, Stage),
    claims: &[Claim],
    part: &mut Part<'_>,
) {
    let is_back = stage == Stage::ActivateSource;
    if let Some(far) = &plan.far {
        let change = match (is_back, plan.source_is_down) {
            (true, _) => (
                "relocate",
                "only differences are sent; writes that only the source has are kept as a snapshot",
            ),
            (false, true) => ("failover", "to the point, whose objects are applied again"),
            (false, false) => (
                "relocate",
                "nothing starts until the last writes have arrived",
            ),
        };
        return protection(&far.protection, claims, change, part);
    }
    let (change, done, detail) = match is_back {
        true => ("activate", "Active", "nothing stops until it is in sync"),
        false => (
            "deactivate",
            "Inactive",
            "nothing starts until it is proven to have stopped serving",
        ),
    };
    let info = sites
        .domains
        .as_ref()
        .and_then(|it| domains::info(it, &plan.source_domain));
    let change = if info.is_some_and(|it| it.state == done) {
        "unchanged"
    } else {
        change
    };
    let now = info.map(|it| format!("now {} ({}); ", it.state, it.sync_status));
    let detail = now.unwrap_or_default() + detail;
    domain(
        arguments,
        sites,
        &plan.source_domain,
        claims,
        (change, &detail),
        part,
    );
}

/// One step on a protection, and the volumes that it has.
fn protection(name: &str, claims: &[Claim], (change, detail): (&str, &str), part: &mut Part<'_>) {
    if !name.is_empty() {
        part.add(change, &format!("protection {name}"), detail);
    }
    let verb = if change == "clone" { change } else { "move" };
    for claim in claims {
        let detail = format!("claim {}/{}", claim.namespace, claim.name);
        part.add(verb, &format!("volume {}", claim.handle), &detail);
    }
}

/// The change of the source's domain, and the volumes that it touches: a domain has more than one application's.
fn domain(
    arguments: &Arguments,
    sites: &Sites,
    domain: &str,
    claims: &[Claim],
    (change, detail): (&str, &str),
    part: &mut Part<'_>,
) {
    let subject = format!("clusterdomain {domain}");
    part.add(change, &subject, detail);
    let deactivating = (change == "deactivate").then_some(domain);
    let answer = match &sites.domains {
        Some(status) => storage::ask(arguments, &status.name_any(), deactivating),
        None => Err("no ClusterDomainsStatus names it".to_owned()),
    };
    let volumes = match answer {
        Ok(answer) => {
            if let Some(plan) = answer.deactivation {
                plan.plan
                    .iter()
                    .for_each(|step| part.add("step", &subject, step));
                part.sheet
                    .refusals
                    .extend(Some(plan.refusal).filter(|it| !it.is_empty()));
            }
            Some(answer.volumes.items)
        }
        Err(why) => {
            part.sheet.unseen.push(format!(
                "the storage: {why}. Its own plan and its other volumes are missing; give --api, or run domain-ctl login"
            ));
            None
        }
    };
    for claim in claims {
        let volume = volumes
            .as_ref()
            .map(|all| all.iter().find(|it| it.name == claim.handle));
        let state = match volume {
            Some(Some(volume)) => format!(", {}", volume.sync_status.as_str()),
            Some(None) => ", which the storage cluster does not have".to_owned(),
            None => String::new(),
        };
        let detail = format!(
            "claim {}/{}{state}; reclaim policy Retain",
            claim.namespace, claim.name
        );
        part.add("move", &format!("volume {}", claim.handle), &detail);
    }
    let effect = match change {
        "deactivate" => "it is served only at the destination's site from then on",
        "activate" => "it is brought in sync, too",
        _ => return,
    };
    let others = volumes
        .iter()
        .flatten()
        .filter(|it| !claims.iter().any(|claim| claim.handle == it.name));
    for volume in others {
        let detail = format!(
            "not of this application, {}; {effect}",
            volume.sync_status.as_str()
        );
        part.add("affect", &format!("volume {}", volume.name), &detail);
    }
}

/// Only the program and the host are shown: arguments and URLs often hold tokens.
fn hook(sites: &Sites, site: &str, mut part: Part<'_>) {
    let Some(hook) = &sites.schedule.spec.post_failover else {
        return;
    };
    let detail = format!("for site {site}");
    if let Some(program) = hook.command.first() {
        part.add("run", &format!("hook {program}"), &detail);
    }
    if !hook.url.is_empty() {
        let (scheme, rest) = hook.url.split_once("://").unwrap_or_default();
        let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
        let host = authority.rsplit('@').next().unwrap_or_default();
        part.add(
            "post",
            &format!("hook {scheme}://{}", host.replace("{site}", site)),
            &detail,
        );
    }
}
