//! Certificates in the API: [`call`] (requests to nodes), [`expiry`] and [`warnings`] (their state), [`key_id`].

pub mod call;
pub mod expiry;
pub mod key_id;
pub mod warnings;
