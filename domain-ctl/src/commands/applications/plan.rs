//! `perform --dry-run`: every object and change of a failover or failback, by stage. It only reads.
//!
//! The refusals and the stages are the operator's own, from [`isthmus_applications::moves`]. This only shows what each stage finds to do.
//!
//! Reading order: [`sheet`] (what is shown), [`sites`] (the two clusters), [`stages`] (which fill the sheet), [`objects`], [`storage`].

mod objects;
mod sheet;
mod sites;
mod stages;
mod storage;

use super::movement::Request;
use super::place::refused;
use crate::arguments::Arguments;
use crate::failure::Failure;
use crate::output;
use isthmus_resources::cluster::word;
use sheet::Sheet;
use sites::Sites;

/// Prints the plan.
///
/// # Errors
/// If the action would be refused or undone, or the cluster that the command runs against can't be read.
pub async fn show(arguments: &Arguments, request: &Request) -> Result<(), Failure> {
    let mut sheet = Sheet::new(request);
    let sites = Sites::find(request, &mut sheet).await?;
    stages::fill(arguments, request, &sites, &mut sheet).await?;
    output::print(&sheet, Sheet::text)?;
    match sheet.refusals.is_empty() {
        true => Ok(()),
        false => Err(refused(format!(
            "the {} would not succeed now: {}",
            word(request.action),
            sheet.refusals.join("; ")
        ))),
    }
}
