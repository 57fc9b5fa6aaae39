//! Why a volume or a domain is in its state, which rule holds it, and what would change that.

mod domain;
mod far;
mod restores;
mod volume;
mod wording;

pub use domain::domain;
pub use volume::volume;
