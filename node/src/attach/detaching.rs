//! `isthmusd detach`.

use super::admin::Admin;
use super::home::{Home, HomeOptions};
use super::local::{self, Local};
use super::patience::{Setback, note, persist};
use super::{names, unit};
use crate::standard_output::say;
use anyhow::Context;
use isthmus_attach::shutdown;
use std::time::Duration;

/// How long a client that has left may still be counted.
const LEFT_WITHIN: Duration = Duration::from_secs(6);

/// The command line of detach.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  umount /srv/db && isthmusd detach db\n  isthmusd detach db --node a1 --force"
)]
pub struct Detach {
    /// The volume's name
    volume: String,
    /// End the attachment of this node's machine instead, for example because that is lost
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Cut the device off even if it is in use. Its I/O fails instead of waiting, and what was not synced is lost
    #[arg(long)]
    force: bool,
    /// How long to wait for the device to be unmounted and closed
    #[arg(long, value_name = "SECONDS", default_value_t = 2)]
    timeout: u32,
    #[command(flatten)]
    home: HomeOptions,
}

/// Detaches a volume, or finds it detached.
///
/// # Errors
/// One line for the user.
pub fn detach(wanted: &Detach) -> anyhow::Result<()> {
    let volume = &wanted.volume;
    let _turn = local::take_turn(volume)?;
    let mut home = wanted.home.home()?;
    let admin = Admin::new(&home)?;
    if let Some(node) = &wanted.node {
        return match release(wanted, &admin, node, false)? {
            true => say(&format!("Volume {volume} detached at {node}\n")),
            false => say(&format!("Volume {volume} is not attached at {node}\n")),
        };
    }
    let locals = Local::all(Some(volume))?;
    let own = |home: &Home| match &locals[..] {
        [only] if wanted.home.is_open() => Some(only),
        all => all.iter().find(|it| it.record.home.is_same(home)),
    };
    if own(&home).is_none() && home.node.is_none() {
        home.node = admin.own_node().ok();
    }
    if let Some(local) = own(&home) {
        return remove(wanted, local);
    }
    if locals.is_empty() {
        names::withdraw(volume, &[])?;
    }
    // After a reboot, only the cluster remembers. If it can't be asked, there is still nothing here to detach.
    if let Err(error) = admin.volume(volume) {
        note(&format!("warning: {error}"));
    } else if let Some(node) = &home.node
        && release(wanted, &admin, node, home.configured.is_some())?
    {
        return say(&format!("Volume {volume} detached\n"));
    }
    if let Some(other) = locals.first() {
        let (node, api) = (
            &other.record.attachment.node,
            other.record.home.api.join(","),
        );
        note(&format!(
            "{node} has a volume {volume} attached on this machine: to detach that, add --api {api}"
        ));
    }
    say(&format!("Volume {volume} is not attached here\n"))
}

fn remove(wanted: &Detach, local: &Local) -> anyhow::Result<()> {
    let (volume, record) = (&wanted.volume, &local.record);
    let mut patience = Duration::from_secs(wanted.timeout.into());
    // The node and the network go next. A device that stayed would hang the rest of the shutdown.
    let is_last_chance = unit::is_running_this() && shutdown::is_under_way();
    if is_last_chance {
        shutdown::release(&local.parts().mount_point(volume));
        patience = Duration::ZERO;
    }
    let give_back = || -> anyhow::Result<()> {
        let admin = Admin::new(&record.home)?;
        match admin.detach(volume, &record.attachment.id, true) {
            // The volume may be gone, if this attachment had ended.
            Err(Setback::Final(_)) if admin.own_node().is_ok() && admin.volume(volume).is_err() => {
            }
            Err(error) => note(&format!(
                "warning: the cluster still reserves volume {volume} for {}; repeat this command when it answers ({error})",
                record.attachment.node
            )),
            Ok(_) => {}
        }
        Ok(())
    };
    if wanted.force || is_last_chance {
        local.cut_off()?;
        give_back()?;
        local
            .remove(patience)
            .context("its I/O fails now, but the device remains")?;
    } else {
        local.remove(patience)?;
        give_back()?;
    }
    say(&format!("Volume {volume} detached\n"))
}

/// Ends a node's attachment in the cluster; whether it had one.
fn release(
    wanted: &Detach,
    admin: &Admin,
    node: &str,
    has_no_device: bool,
) -> anyhow::Result<bool> {
    let volume = admin.volume(&wanted.volume)?;
    let Some(attachment) = volume.attachments.iter().find(|it| it.node == node) else {
        return Ok(false);
    };
    // The cluster would take the other holders' connections for this one's.
    let force = wanted.force || (has_no_device && volume.attachments.len() > 1);
    persist(LEFT_WITHIN, || {
        admin.detach(&wanted.volume, &attachment.id, force)
    })?;
    Ok(true)
}
