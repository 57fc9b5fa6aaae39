//! Requests that send or receive a stream. They have no deadline, so the caller runs them on a thread that it can abandon.

use super::exchange::{Question, Streaming};
use super::outcome::ClientError;
use std::io::Read;

/// A request to one node.
pub struct StreamRequest {
    pub(super) address: String,
    pub(super) question: Question,
}

impl StreamRequest {
    /// The node's address.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Sends the request, and returns the response's body.
    ///
    /// # Errors
    /// When the node refuses, or does not answer.
    pub fn download(&self) -> Result<impl Read + use<>, ClientError> {
        let body = self.question.open(&self.address, Streaming::Response)?;
        Ok(body.into_reader())
    }

    /// Sends the request with this body.
    ///
    /// # Errors
    /// When the node refuses or does not answer, or the body can't be read.
    pub fn upload(&self, body: &mut dyn Read) -> Result<(), ClientError> {
        (self.question.open(&self.address, Streaming::Request(body))).map(drop)
    }
}
