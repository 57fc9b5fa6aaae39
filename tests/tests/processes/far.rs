//! Far copies between two real clusters: the [`copies`], a planned [`relocation`], the loss of a [`region`], [`interruptions`], [`bases`]
//! that are missing, [`recovery`] from lost data, [`settings`], the [`receiver`]'s space and backups, and a peer's [`rights`].
//! They share their [`steps`].

mod bases;
mod copies;
mod dates;
mod evidence;
mod interruptions;
mod receiver;
pub mod recovery;
mod region;
mod relocation;
mod rights;
mod settings;
pub mod steps;
