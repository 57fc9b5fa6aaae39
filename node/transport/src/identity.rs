//! A node's three files, read once and found to fit each other. Only that is ever put in force.

use crate::credentials::{CertificateFiles, Contents, Credentials, invalid};
use crate::trust;
use crate::validity::{Validity, verify_at};
use crate::x509::Certificate;
use isthmus_engine::NodeId;
use rustls::pki_types::CertificateDer;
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
        verify_at(&self.credentials, &self.credentials.chain, seconds)
    }

    /// Whether an authority that this node trusts has issued `chain` to `node`. It may have expired since.
    #[must_use]
    pub fn vouches_for(&self, chain: &[Certificate], cluster: u64, node: NodeId) -> bool {
        let end = chain.iter().map(|it| it.end_seconds).min().unwrap_or(0);
        let chain = Vec::from_iter(chain.iter().map(|it| CertificateDer::from(&it.der[..])));
        trust::is_node(&chain, cluster, node) && verify_at(&self.credentials, &chain, end).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Authority;
    use std::time::Duration;

    #[test]
    fn a_node_vouches_only_for_what_its_authority_issued_to_that_node() {
        let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [ours, other] = [0, 1].map(|it| Authority::create(folders[it].path(), 5).unwrap());
        let files = ours.issue(folders[0].path(), "a1", NodeId(1)).unwrap();
        let identity =
            Identity::new(&files, Contents::read(&files).unwrap(), 5, NodeId(1)).unwrap();
        let key = &identity.chain[0].public_key;
        // Long expired.
        let (ours, other) = (ours.at(0), other.at(0));
        for (signer, node, counts) in [(&ours, 3, true), (&ours, 2, false), (&other, 3, false)] {
            let pem = signer.certify_node(NodeId(node), key, &[], Duration::from_secs(6));
            let chain = Certificate::all_in(pem.unwrap().as_bytes()).unwrap();
            assert_eq!(identity.vouches_for(&chain, 5, NodeId(3)), counts);
        }
    }
}
