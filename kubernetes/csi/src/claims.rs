//! Lets one call at a time in this process work on an object.

use parking_lot::Mutex;
use std::collections::BTreeSet;
use tonic::Status;

/// The objects with a call under way.
#[derive(Debug, Default)]
pub struct Claims(Mutex<BTreeSet<String>>);

/// One call's hold on an object.
pub struct Claim<'a> {
    claims: &'a Claims,
    object: String,
}

impl Claims {
    /// ABORTED while another call is at work on the object of this kind and name.
    pub fn claim(&self, kind: &str, name: &str) -> Result<Claim<'_>, Status> {
        let object = format!("{kind} {name}");
        match self.0.lock().insert(object.clone()) {
            true => Ok(Claim {
                claims: self,
                object,
            }),
            false => Err(Status::aborted(format!(
                "another call for {object} is in progress"
            ))),
        }
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.claims.0.lock().remove(&self.object);
    }
}
