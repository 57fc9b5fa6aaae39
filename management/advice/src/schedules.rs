//! Schedules: [`plan`] checks a request, and [`view`] words what the catalog has.

pub mod plan;
pub mod view;
