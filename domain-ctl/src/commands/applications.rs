//! storkctl's commands for applications. They talk to a Kubernetes cluster, and need neither the admin API nor a login.
//!
//! Reading order: [`place`] (which cluster, and its refusals), [`names`], [`changes`] (watching), [`listing`] and [`tables`] (`get`);
//! then one file a kind: [`pairs`], [`policies`], [`migrations`], [`schedules`], [`activation`], [`actions`] with [`movement`] and
//! [`plan`] (`--dry-run`), [`domains`], [`backups`].

mod actions;
mod activation;
mod backups;
mod changes;
mod control_planes;
mod domains;
mod listing;
mod migrations;
mod movement;
mod names;
mod pairs;
mod place;
mod plan;
mod policies;
mod schedules;
mod tables;

use super::{Command, Create, Delete, Get};
use crate::arguments::applications::{self as grammar, Generate, Perform, Resume, Suspend};
use crate::arguments::{Activate, Arguments, Deactivate};
use crate::failure::Failure;
use isthmus_resources::action::ActionType;
use isthmus_resources::{
    Action, ClusterDomainUpdate, ClusterDomainsStatus, ClusterPair, Migration, MigrationSchedule,
    SchedulePolicy,
};
use listing::Scope;
use movement::Request;
use place::Place;

/// Does a command for which [`super::CommandLine::is_for_kubernetes`] holds.
pub fn run(arguments: &Arguments, command: &Command) -> Result<(), Failure> {
    let place = Place::new(arguments)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(place::refused)?;
    let outcome = runtime.block_on(Box::pin(dispatch(arguments, command, &place)));
    // A name lookup that hangs must not hold up the end.
    runtime.shutdown_background();
    outcome
}

async fn dispatch(arguments: &Arguments, command: &Command, place: &Place) -> Result<(), Failure> {
    match command {
        Command::Get {
            what: Get::Applications(what),
        } => get(place, what).await,
        Command::Get {
            what: Get::ClusterDomainsStatus(wanted),
        } => listing::show(place, Scope::from(wanted), |_: &ClusterDomainsStatus| true).await,
        Command::Get {
            what: Get::ClusterDomainUpdate(wanted),
        } => listing::show(place, Scope::from(wanted), |_: &ClusterDomainUpdate| true).await,
        Command::Create {
            what: Create::Applications(what),
        } => match &**what {
            grammar::Create::ClusterPair(new) => pairs::create(arguments, place, new).await,
            grammar::Create::SchedulePolicy(new) => policies::create(place, new).await,
            grammar::Create::MigrationSchedules(new) => schedules::create(place, new).await,
            grammar::Create::Backups(what) => backups::create(place, what).await,
            grammar::Create::Migrations(new) => migrations::create(place, new).await,
        },
        Command::Delete {
            what: Delete::Applications(what),
        } => match what {
            grammar::Delete::SchedulePolicy { names, .. } => policies::delete(place, names).await,
            grammar::Delete::HostedCluster { hosted, yes } => {
                control_planes::delete(place, hosted, *yes).await
            }
            grammar::Delete::MigrationSchedules(chosen) => schedules::delete(place, chosen).await,
            grammar::Delete::Backups(what) => backups::delete(place, what).await,
            grammar::Delete::Migrations(chosen) => migrations::delete(place, chosen).await,
        },
        Command::Activate { what } => match what {
            Activate::ApplicationRestore(it) => backups::restores::activate(place, it).await,
            Activate::Migrations(migrated) => activation::set(place, migrated, true).await,
            Activate::ClusterDomain {
                domain,
                all,
                change,
            } => domains::activate(place, domain.as_deref(), *all, change).await,
        },
        Command::Deactivate { what } => match what {
            Deactivate::HostedCluster(hosted) => control_planes::deactivate(place, hosted).await,
            Deactivate::Migrations(migrated) => activation::set(place, migrated, false).await,
            Deactivate::ClusterDomain {
                domain,
                dry_run: false,
                accept_data_loss: false,
                change,
            } => domains::deactivate(place, domain.as_deref(), change).await,
            Deactivate::ClusterDomain { .. } => Err(place::usage(
                "--dry-run and --accept-data-loss need the admin API: leave out --kubeconfig",
            )),
        },
        Command::Applications(command) => match command {
            grammar::Command::Perform { what } => perform(arguments, place, what).await,
            grammar::Command::Generate {
                what:
                    Generate::ClusterPair {
                        names,
                        service_account,
                        server,
                        mode,
                        ..
                    },
            } => {
                pairs::generate(
                    arguments,
                    place,
                    names,
                    mode,
                    service_account.as_deref(),
                    server.as_deref(),
                )
                .await
            }
            grammar::Command::Suspend {
                what: Suspend::MigrationSchedules(chosen),
            } => schedules::set_suspended(place, chosen, true).await,
            grammar::Command::Resume {
                what: Resume::MigrationSchedules(chosen),
            } => schedules::set_suspended(place, chosen, false).await,
            grammar::Command::Suspend {
                what: Suspend::BackupSchedules(chosen),
            } => backups::taking::set_suspended(place, chosen, true, false).await,
            grammar::Command::Resume {
                what: Resume::BackupSchedules { chosen, take_over },
            } => backups::taking::set_suspended(place, chosen, false, *take_over).await,
            grammar::Command::Suspend { .. } | grammar::Command::Resume { .. } => {
                unreachable!("it goes to the admin API")
            }
        },
        _ => unreachable!("it goes to the admin API"),
    }
}

async fn get(place: &Place, what: &grammar::Get) -> Result<(), Failure> {
    let uses = |wanted: &Option<String>, pair: &str| wanted.as_ref().is_none_or(|it| it == pair);
    match what {
        grammar::Get::Backups(what) => backups::get(place, what).await,
        grammar::Get::ClusterPair(objects) => {
            listing::show(place, objects.into(), |_: &ClusterPair| true).await
        }
        grammar::Get::SchedulePolicy(objects) => {
            listing::show(place, objects.into(), |_: &SchedulePolicy| true).await
        }
        grammar::Get::MigrationSchedules(of) => {
            let keep = |it: &MigrationSchedule| uses(&of.pair, &it.spec.template.spec.cluster_pair);
            listing::show(place, Scope::from(&of.objects), keep).await
        }
        grammar::Get::Migrations(of) => {
            let keep = |it: &Migration| uses(&of.pair, &it.spec.cluster_pair);
            listing::show(place, Scope::from(&of.objects), keep).await
        }
        grammar::Get::Failover(objects) | grammar::Get::Failback(objects) => {
            let is_back = matches!(what, grammar::Get::Failback(_));
            let keep = |it: &Action| (it.spec.action_type == ActionType::Failback) == is_back;
            listing::show(place, objects.into(), keep).await
        }
    }
}

async fn perform(arguments: &Arguments, place: &Place, what: &Perform) -> Result<(), Failure> {
    let (movement, request) = match what {
        Perform::Failover {
            movement,
            skip_source_operations,
            point,
            test_namespace,
        } => {
            let mut request = Request::read(
                place,
                ActionType::Failover,
                movement,
                *skip_source_operations,
            )
            .await?;
            test_namespace
                .iter()
                .try_for_each(|it| names::check_namespace(it))?;
            (request.point, request.test_namespace) = (*point, test_namespace.clone());
            (movement, request)
        }
        Perform::Failback(movement) => (
            movement,
            Request::read(place, ActionType::Failback, movement, false).await?,
        ),
    };
    match movement.dry_run {
        true => plan::show(arguments, &request).await,
        false => actions::start(&request, movement.wait.then_some(movement.timeout)).await,
    }
}
