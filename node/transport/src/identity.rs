//! A node's three files, read once and found to fit each other. Only that is ever put in force.

use crate::credentials::{CertificateFiles, Contents, Credentials, invalid};
use crate::trust;
use crate::validity::{Validity, verify_at};
use crate::x509::Certificate;
use isthmus_engine::NodeId;
use std::io;

/// What a node shows and trusts.
pub struct Identity {
    pub(crate) credentials: Credentials,
    /// What it was made from.
    pub contents: Contents,
    /// The node's certificate, then any between it and the authority. Never empty.
    pub chain: Vec<Certificate>,
    /// The authorities that it trusts. Never empty.
    pub authorities: Vec<Certificate>,
    /// When peers accept it.
    pub validity: Validity,
}

impl Identity {
    /// That of `node`, if its files held `contents`.
    ///
    /// # Errors
    /// The file, and what is wrong with it. Dates are not judged.
    pub fn new(
        files: &CertificateFiles,
        contents: Contents,
        cluster: u64,
        node: NodeId,
    ) -> io::Result<Identity> {
        let chain = Certificate::all_in(&contents.certificate)
            .map_err(|error| invalid(&files.certificate, &error))?;
        let authorities = Certificate::all_in(&contents.authority)
            .map_err(|error| invalid(&files.authority, &error))?;
        let credentials = Credentials::parse(files, &contents)?;
        Ok(Identity {
            validity: trust::checked(files, &credentials, cluster, node)?.validity,
            credentials,
            contents,
            chain,
            authorities,
        })
    }

    /// Whether a peer with the same authorities would let this node in, so many seconds after 1970.
    ///
    /// # Errors
    /// Why not.
    pub fn check_at(&self, seconds: u64) -> io::Result<()> {
        verify_at(&self.credentials, seconds)
    }
}
