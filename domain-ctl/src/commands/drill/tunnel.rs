//! NBD over TLS for a drill: a client certificate for its clones, and a Unix socket for each node that relays plain NBD to it.
//!
//! The sockets let one URI work for every check: QEMU's tools take no `nbds://`.

use super::run::Run;
use crate::arguments::CreateCertificate;
use crate::client::Client;
use crate::commands::client_certificate::{self, FILES};
use crate::failure::Failure;
use isthmus_api::{ApiError, Node};
use isthmus_attach::link::Link;
use isthmus_attach::nbd::{self, Export, OpenError, relay};
use isthmus_attach::tls::TlsFiles;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::SystemTime;

/// A drill's way to nodes that demand TLS. [`super::removal`] revokes its certificate and removes its folder.
pub struct Tunnel {
    /// Private to this user. Its name begins with the run's.
    folder: PathBuf,
    files: TlsFiles,
    cluster_id: String,
}

impl Tunnel {
    /// Uses the certificate in this folder, or else creates one that opens only the run's clones.
    pub fn new(
        client: &Client,
        run: &Run,
        cluster_id: &str,
        given: Option<&Path>,
    ) -> Result<Tunnel, Failure> {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let folder = std::env::temp_dir().join(format!("{run}-{}", now.subsec_nanos()));
        DirBuilder::new()
            .mode(0o700)
            .create(&folder)
            .map_err(|error| {
                let what = ApiError::new(format!("can't create {}", folder.display()));
                Failure::Refused(what.because(error.to_string()).next("set TMPDIR"))
            })?;
        if given.is_none() {
            issue(client, run, &folder)?;
        }
        let [key, certificate, authority] =
            FILES.map(|(name, _)| given.unwrap_or(&folder).join(name));
        let files = TlsFiles {
            authority,
            certificate,
            key,
        };
        if let Err(error) = files.session("isthmus") {
            let next = "make one with domain-ctl create certificate NAME --volume 'drill-*' --directory DIR";
            return Err(Failure::Refused(
                ApiError::new(error.to_string()).next(next),
            ));
        }
        let cluster_id = cluster_id.to_owned();
        Ok(Tunnel {
            folder,
            files,
            cluster_id,
        })
    }

    /// Opens a clone at a node that listens at this address.
    pub fn open(
        &self,
        node: &Node,
        address: &str,
        clone: &str,
    ) -> Result<(Link, Export), OpenError> {
        nbd::open_secured(address, self.files.session(&self.name_of(node))?, clone)
    }

    /// A URI at which local clients can open that clone without TLS, until this process ends.
    pub fn uri(&self, node: &Node, address: &str, clone: &str) -> io::Result<String> {
        let socket = self.folder.join(node.id.to_string());
        if !socket.exists() {
            let listener = UnixListener::bind(&socket)?;
            let (files, name, address) =
                (self.files.clone(), self.name_of(node), address.to_owned());
            thread::Builder::new().spawn(move || {
                for local in listener.incoming().map_while(Result::ok) {
                    let (session, address) = (files.session(&name), address.clone());
                    // The check sees its connection end, and says so.
                    let _ =
                        thread::Builder::new().spawn(move || relay::run(local, &address, session?));
                }
            })?;
        }
        let escaped = |byte: &u8| match byte.is_ascii_alphanumeric() || b"/.-_".contains(byte) {
            true => char::from(*byte).to_string(),
            false => format!("%{byte:02X}"),
        };
        let socket = String::from_iter(socket.as_os_str().as_encoded_bytes().iter().map(escaped));
        Ok(format!("nbd+unix:///{clone}?socket={socket}"))
    }

    /// The name that every node's certificate has.
    fn name_of(&self, node: &Node) -> String {
        format!("n{}.{}.isthmus", node.id, self.cluster_id)
    }
}

/// Removes the folders of these runs' tunnels.
pub fn remove_folders(is_meant: impl Fn(Run) -> bool) {
    for entry in fs::read_dir(std::env::temp_dir())
        .into_iter()
        .flatten()
        .flatten()
    {
        if entry
            .file_name()
            .to_str()
            .and_then(Run::leading)
            .is_some_and(&is_meant)
        {
            // It may be another user's. Its key opens nothing once it is revoked.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

fn issue(client: &Client, run: &Run, folder: &Path) -> Result<(), Failure> {
    let wanted = CreateCertificate {
        name: run.to_string(),
        // See `Run::clone_name`.
        volume: vec![format!("{run}-*"), format!("{run}.*")],
        role: None,
        directory: None,
        existing: None,
        expires: None,
        from_network: Vec::new(),
        reason: "drill".to_owned(),
    };
    let issued = client_certificate::issue(client, &wanted, folder);
    issued.map(drop).map_err(|failure| {
        let error = ApiError::new("can't create a client certificate for NBD over TLS");
        let next = "pass one that allows 'drill-*' with --tls-certificates DIR, or run the drill on a node of the site";
        Failure::Refused(error.because(failure.into_words()).next(next))
    })
}
