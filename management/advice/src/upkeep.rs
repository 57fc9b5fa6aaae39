//! Views and plans for looking after a cluster (decision 79): [`settings`], [`maintenance`], [`stop_permit`], [`rebalance`] and [`capacity`].

pub mod capacity;
pub mod maintenance;
pub mod rebalance;
pub mod settings;
pub mod stop_permit;
