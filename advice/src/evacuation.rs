//! Plans the moves that empty a node (decision 47): [`targets`], [`families`], [`plan`].

pub mod families;
pub mod plan;
pub mod targets;
