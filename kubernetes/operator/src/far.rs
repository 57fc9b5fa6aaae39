//! Asynchronous pairs: two Kubernetes clusters, each on its own storage cluster (decision 76).
//!
//! A schedule's volumes are one protection. Each migration stores its objects at the destination, cuts a point, and lists both on the
//! static copy. A failover without the source uses the newest listed point that has arrived, and that point's objects.
//!
//! Reading order: [`peers`], [`protection`], [`points`], [`standby`]. The stages are in `migrations/far.rs` and
//! `actions/far.rs`.

pub mod peers;
pub mod points;
pub mod protection;
pub mod standby;
