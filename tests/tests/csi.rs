//! The CSI driver over its socket, with a real cluster behind it.

mod attacher;
mod attachment;
mod backups;
mod calls;
mod conformance;
mod content;
mod dead_attachment;
mod diskless;
mod encryption;
mod fence;
mod freeze;
mod io_limits;
mod kernel_nbd;
mod kubelet;
mod live_migration;
mod machines;
mod ramen;
mod requests;
mod sharing;
mod snapshots;
mod systemd_guest;
mod takeover;
mod two_clusters;
mod used;
mod volumes;
mod wrong;
