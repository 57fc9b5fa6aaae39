//! Enough of the Kubernetes API for `kubectl` to read and change cluster domains at a node, without Kubernetes (decision 50).
//!
//! Nothing is stored for it: the objects are views of the catalog, and creating an update runs the admin API's own handlers.
//!
//! Reading order: [`kind`] (the two kinds), [`discovery`] and [`schema`] (how clients learn of them), [`history`] (resource versions),
//! [`objects`], [`view`] (selectors, tables), [`reads`], [`watch`], [`manifest`], [`create`], [`edits`], [`status`] (errors and warnings).

pub mod create;
pub mod discovery;
pub mod edits;
mod history;
mod kind;
mod manifest;
mod objects;
pub mod reads;
pub mod schema;
pub mod status;
mod view;
pub mod watch;
