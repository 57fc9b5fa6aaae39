//! The function that runs each command of the [`grammar`]. The functions have a file for each kind of thing.

mod applications;
mod backups;
mod capacity;
mod changed_blocks;
mod client_certificate;
mod clients;
mod context;
mod credentials;
mod deletions;
mod domains;
mod drill;
mod evacuation;
mod events;
mod explain;
mod export;
mod failovers;
mod flatten;
mod grammar;
mod holds;
mod import;
mod jobs;
mod labels;
mod latencies;
mod links;
mod listing;
mod login;
mod losses;
mod maintenance;
mod manual;
mod members;
mod mount;
mod nodes;
mod peers;
mod places;
mod process;
mod protections;
mod rebalance;
mod recovery;
mod repositories;
mod restores;
mod rotation;
mod schedules;
mod scrub;
mod settings;
mod several;
mod snapshots;
mod status;
mod support;
mod upgrade;
mod verdict;
mod volumes;
mod waiting;

#[cfg(test)]
mod tests;

pub use grammar::CommandLine;

use crate::arguments::mount::Mount;
use crate::arguments::{Activate, Deactivate, Report};
use crate::client::Client;
use crate::failure::Failure;
use crate::output;
use grammar::{Cancel, Command, Create, Delete, Describe, Get};

/// What storkctl says when there is nothing to show.
const NOTHING_FOUND: &str = "No resources found.\n";

/// Does what the command line says.
///
/// # Errors
/// When it can't be done; the text is for the user.
pub fn run(line: CommandLine) -> Result<(), Failure> {
    let is_for_kubernetes = line.is_for_kubernetes();
    let CommandLine { arguments, command } = line;
    output::choose(arguments.output);
    if is_for_kubernetes {
        return applications::run(&arguments, &command);
    }
    // Else the command would go to the default cluster, which need not be the one that was meant.
    if arguments.kubeconfig.is_some() && !arguments.is_api_given {
        return Err(Failure::Usage(
            "this command does not go through Kubernetes: leave out --kubeconfig, or name the storage cluster with --api".to_owned(),
        ));
    }
    let client = match command {
        // These ask no saved cluster, and must work if its context is broken.
        Command::Login(_)
        | Command::Logout
        | Command::Context { .. }
        | Command::Completion { .. }
        | Command::Manual { .. } => Client::local()?,
        Command::Unmount(wanted) => return mount::unmount(&arguments, &wanted.directory),
        Command::Status { check: true, .. } => return verdict::check(Client::new(&arguments)),
        _ => Client::new(&arguments)?,
    };
    match command {
        Command::Get { what } => match what {
            Get::ClusterDomainsStatus(wanted) => domains::get_status(&client, &wanted),
            Get::ClusterDomainUpdate(wanted) => domains::get_updates(&client, &wanted),
            Get::ClusterDomains(wanted) => domains::get_domains(&client, &wanted),
            Get::Volumes(wanted) if wanted.deleted => deletions::get(&client, &wanted),
            Get::Volumes(wanted) => volumes::get(&client, &wanted),
            Get::Snapshots(wanted) => snapshots::get(&client, &wanted),
            Get::ChangedBlocks(wanted) => changed_blocks::get(&client, &wanted),
            Get::Nodes(shown) => nodes::get(&client, &shown.wanted),
            Get::Clients { volume } => clients::get(&client, volume.as_deref()),
            Get::Schedules(wanted) => schedules::get(&client, &wanted),
            Get::Jobs(wanted) => jobs::get(&client, &wanted),
            Get::Repositories(wanted) => repositories::get(&client, &wanted),
            Get::Backups(wanted) => backups::get(&client, wanted),
            Get::Peers(wanted) => peers::get(&client, &wanted),
            Get::Protections(wanted) => protections::get(&client, &wanted),
            Get::Drills => drill::get(&client),
            Get::Capacity => capacity::get(&client),
            Get::Settings => settings::get(&client),
            Get::Links => links::get(&client),
            Get::Latencies { volume, since } => latencies::get(&client, volume, since),
            Get::Events(wanted) => events::get(&client, &wanted),
            Get::Certificates(wanted) => rotation::get(&client, &wanted),
            Get::Credentials(wanted) => credentials::get(&client, &wanted),
            Get::Applications(_) => unreachable!("it went to Kubernetes"),
        },
        Command::Applications(command) => match (command.schedule(), command.protection()) {
            (Some((wanted, suspends)), _) => schedules::switch(&client, wanted, suspends),
            (_, Some((wanted, suspends))) => protections::switch(&client, wanted, suspends),
            (None, None) => unreachable!("it went to Kubernetes"),
        },
        Command::Activate {
            what: Activate::Migrations(_) | Activate::ApplicationRestore(_),
        }
        | Command::Deactivate {
            what: Deactivate::Migrations(_) | Deactivate::HostedCluster(_),
        }
        | Command::Create {
            what: Create::Applications(_),
        }
        | Command::Delete {
            what: Delete::Applications(_),
        } => unreachable!("it went to Kubernetes"),
        Command::Activate {
            what:
                Activate::ClusterDomain {
                    domain,
                    all,
                    change,
                },
        } => domains::activate(&client, domain, all, &change),
        Command::Deactivate {
            what:
                Deactivate::ClusterDomain {
                    domain,
                    dry_run,
                    accept_data_loss,
                    change,
                },
        } => domains::deactivate(&client, domain, dry_run, accept_data_loss, &change),
        Command::Create {
            what: Create::Volume(wanted),
        } => volumes::create(&client, wanted),
        Command::Create {
            what: Create::Snapshot(wanted),
        } => snapshots::create(&client, wanted),
        Command::Describe {
            what: Describe::Snapshot { name },
        } => snapshots::describe(&client, &name),
        Command::Delete {
            what: Delete::Snapshot(wanted),
        } => snapshots::delete(&client, &wanted),
        Command::Describe {
            what: Describe::Job(wanted),
        } => jobs::describe(&client, &wanted),
        Command::Cancel {
            what: Cancel::Job { job, reason },
        } => jobs::cancel(&client, &job, reason),
        Command::Hold { what } => holds::hold(&client, what),
        Command::Release { what } => holds::release(&client, what),
        Command::Restore { what } => restores::run(&client, what),
        Command::Backup { what } => backups::create(&client, what),
        Command::Check { what } => repositories::check(&client, what),
        Command::Prune { what } => repositories::prune(&client, what),
        Command::TakeOver { what } => repositories::take_over(&client, what),
        Command::Create {
            what: Create::Repository(wanted),
        } => repositories::create(&client, *wanted),
        Command::Delete {
            what: Delete::Repository(wanted),
        } => repositories::delete(&client, &wanted),
        Command::Describe {
            what: Describe::Repository { name },
        } => repositories::describe(&client, name),
        Command::Describe {
            what: Describe::Backup(wanted),
        } => backups::describe(&client, wanted),
        Command::Delete {
            what: Delete::Backup(wanted),
        } => backups::delete(&client, &wanted),
        Command::Create {
            what: Create::PeerToken(wanted),
        } => peers::create_token(&client, wanted),
        Command::Create {
            what: Create::Peer(wanted),
        } => peers::create(&client, wanted),
        Command::Describe {
            what: Describe::Peer { name },
        } => peers::describe(&client, &name),
        Command::Delete {
            what: Delete::Peer(wanted),
        } => peers::delete(&client, &wanted),
        Command::Create {
            what: Create::Protection(wanted),
        } => protections::create(&client, *wanted),
        Command::Describe {
            what: Describe::Protection { name },
        } => protections::describe(&client, &name),
        Command::Delete {
            what: Delete::Protection(wanted),
        } => protections::delete(&client, &wanted),
        Command::Sync { what } => protections::sync(&client, what),
        Command::Failover { what } => protections::fail_over(&client, what),
        Command::Reverse { what } => protections::reverse(&client, what),
        Command::Confirm { what } => protections::confirm(&client, what),
        Command::Verify { what } => protections::verify(&client, what),
        Command::Export { what } => export::run(&client, what),
        Command::Import { what } => import::run(&client, what),
        Command::Flatten { what } => flatten::run(&client, what),
        Command::Rebalance(wanted) => rebalance::run(&client, wanted),
        Command::Acknowledge { what } => losses::acknowledge(&client, what),
        Command::Maintenance { what } => maintenance::run(&client, what),
        Command::Add { what } => members::add(&client, &what),
        Command::Remove { what } => members::remove(&client, &what),
        Command::Evacuate { what } => evacuation::run(&client, &what),
        Command::Describe {
            what: Describe::Volume { name },
        } => volumes::describe(&client, &name),
        Command::Delete {
            what: Delete::Volume(wanted),
        } => deletions::delete(&client, &wanted),
        Command::Undelete { what } => deletions::undelete(&client, what),
        Command::Label { what } => labels::change(&client, what),
        Command::Expand { what } => volumes::expand(&client, what),
        Command::Scrub { what } => scrub::run(&client, what),
        Command::Mend { what } => volumes::mend(&client, what),
        Command::Set { what } => volumes::set(&client, what),
        Command::Relocate { what } => places::relocate(&client, &what),
        Command::Publish { what } => places::publish(&client, &what),
        Command::Detach { what } => places::detach(&client, &what),
        Command::Unpublish { what } => places::unpublish(&client, &what),
        Command::Mount {
            what: Mount::Volume(wanted),
        } => mount::mount(&client, &wanted),
        Command::Unmount(_) => unreachable!("it needs no client"),
        Command::Drill(wanted) => drill::run(&client, &wanted),
        Command::Report {
            what: Report::Failover(selection),
        } => failovers::report(&client, &selection),
        Command::Kvdb { what } => recovery::kvdb(&client, &what),
        Command::Recover { what } => recovery::recover(&client, &what),
        Command::Describe {
            what: Describe::Node { name },
        } => nodes::describe(&client, &name),
        Command::Fence { what } => nodes::fence(&client, &what),
        Command::Upgrade { what } => upgrade::run(&client, &what),
        Command::Status { watch, .. } => status::show(&client, watch),
        Command::Explain { what } => explain::show(&client, &what),
        Command::SupportBundle(wanted) => support::run(&client, &wanted),
        Command::Login(wanted) => login::run(&wanted, arguments.context.as_deref()),
        Command::Logout => context::logout(arguments.context.as_deref()),
        Command::Context { action } => context::run(action.as_ref()),
        Command::Whoami => credentials::whoami(&client),
        Command::Create {
            what: Create::Token(wanted),
        } => credentials::create_token(&client, wanted),
        Command::Create {
            what: Create::JoinToken(wanted),
        } => credentials::create_join_token(&client, wanted),
        Command::Create {
            what: Create::Certificate(wanted),
        } => client_certificate::create(&client, &wanted),
        Command::Create {
            what: Create::Schedule(wanted),
        } => schedules::create(&client, wanted),
        Command::Describe {
            what: Describe::Schedule { name },
        } => schedules::describe(&client, &name),
        Command::Delete {
            what: Delete::Schedule(wanted),
        } => schedules::delete(&client, &wanted),
        Command::Revoke(wanted) => credentials::revoke(&client, &wanted),
        Command::Rotate { what } => rotation::rotate(&client, &what),
        Command::Completion { shell } => {
            manual::completion(shell);
            Ok(())
        }
        Command::Manual {
            command: _,
            all: Some(folder),
        } => manual::all(&folder),
        Command::Manual { command, all: None } => manual::page(&command),
    }
}

/// `a, b, c and 7 more`.
fn some_of(names: &[String]) -> String {
    const SHOWN_MAX: usize = 5;
    match names.split_at_checked(SHOWN_MAX) {
        Some((shown, more @ [_, ..])) => format!("{} and {} more", shown.join(", "), more.len()),
        _ => names.join(", "),
    }
}

/// Keeps of a list what was asked for by name: all, if nothing was.
///
/// # Errors
/// When something of a name is not there.
fn select<T>(
    items: &mut Vec<T>,
    names: &[String],
    name: impl Fn(&T) -> &str,
    missing: impl Fn(&str) -> Failure,
) -> Result<(), Failure> {
    let is_there = |wanted: &&String| items.iter().any(|item| name(item) == wanted.as_str());
    if let Some(unknown) = names.iter().find(|wanted| !is_there(wanted)) {
        return Err(missing(unknown));
    }
    if !names.is_empty() {
        items.retain(|item| names.iter().any(|wanted| wanted == name(item)));
    }
    Ok(())
}
