//! `domain-ctl`: the command line of an Isthmus cluster, over the admin API; and of application failover, over Kubernetes' API.
//!
//! Grammar, columns and texts of the cluster-domain and application commands are storkctl's; the exit code tells the truth: 0 done, 1 failed
//! (refused, timed out, nobody answers), 2 wrong usage.
//!
//! Reading order: [`arguments`], [`contexts`], [`client`], [`commands`], then how things are printed: [`output`], [`table`].

mod arguments;
mod client;
mod commands;
mod contexts;
mod failure;
mod output;
mod table;

use isthmus_api::timestamp;
use std::process::ExitCode;

fn main() -> ExitCode {
    match commands::run(commands::CommandLine::read()).and_then(|()| output::end()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure::Failure::Code(code)) => ExitCode::from(code),
        Err(failure) => {
            output::complain(&failure.to_string());
            failure.exit_code()
        }
    }
}
