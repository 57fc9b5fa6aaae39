//! From nothing to installed nodes (decision 42).
//!
//! ```text
//! config new-cluster ─┐
//!                     ├─▶ NAME.tar ──config install──▶ /etc/isthmus, the data directory
//! config new-node ────┘                                  ▲
//! init, join (decision 92) ──────────────────────────────┘
//! ```
//!
//! * Everything is checked before the first file is written.
//! * No file is overwritten, except the certificate that `--certificate` replaces, and by `join --rejoin` and `config adapt`.
//! * A key is never readable by anyone but its owner, not even while it is written.
//!
//! Reading order: [`layout`], [`bundle`]; making bundles: [`new_cluster`], [`node_flag`], [`ports`], [`config_text`], [`signer`], [`output`];
//! installing one: [`install`], [`fitness`], [`account`]; more nodes on a machine: [`add_disk`], [`node_id`], [`unit`]; without bundles: [`init`], [`join`], [`machine`], [`settings`]; and [`files`].

mod account;
pub mod add_disk;
mod bundle;
mod config_text;
mod files;
mod fitness;
pub mod init;
pub mod install;
pub mod join;
pub mod layout;
mod machine;
pub mod new_cluster;
pub mod node_flag;
pub mod node_id;
pub mod output;
pub mod ports;
pub mod settings;
pub mod signer;
mod unit;
