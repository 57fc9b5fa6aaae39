//! The size and content that make a new volume usable. A claim that can't work is refused before it is bound.

use crate::capabilities::{Access, Use};
use crate::parameters::{FILE_SYSTEMS, Parameters};
use crate::sizes::{EXT4_BYTES_MIN, Range, XFS_BYTES_MIN};
use crate::source_content::Content;
use isthmus_attach::luks;
use tonic::Status;

/// The use that a request announces.
#[derive(Debug)]
pub struct Needs {
    is_encrypted: bool,
    /// The file systems that it may hold; none for a block volume.
    file_systems: Vec<&'static str>,
    /// Whether it is a file system that no node will ever format.
    is_read_only: bool,
}

impl Needs {
    /// Reads a request's capabilities and parameters.
    pub fn new(accesses: &[Access], parameters: &Parameters) -> Needs {
        let named = Vec::from_iter(accesses.iter().filter_map(|it| match &it.used_as {
            Use::Mount(wanted) => Some(wanted.fs_type.as_ref().or(parameters.fs_type.as_ref())),
            Use::Block => None,
        }));
        let is_allowed = |name: &&str| named.iter().any(|it| it.is_none_or(|it| it == name));
        Needs {
            is_encrypted: parameters.is_encrypted,
            file_systems: FILE_SYSTEMS.into_iter().filter(is_allowed).collect(),
            is_read_only: !named.is_empty() && accesses.iter().all(|it| it.read_only && it.shared),
        }
    }

    /// The bytes before its capacity.
    pub fn header_bytes(&self) -> u64 {
        u64::from(self.is_encrypted) * luks::HEADER_BYTES
    }

    /// The range of its whole size, for this range of its capacity.
    pub fn sizes(&self, capacity: Range) -> Result<Range, Status> {
        let mut range = match self.file_systems[..] {
            [] => capacity,
            ["xfs"] => capacity.at_least(XFS_BYTES_MIN, "XFS")?,
            _ => capacity.at_least(EXT4_BYTES_MIN, "a file system")?,
        };
        if self.is_encrypted {
            let bytes = luks::VOLUME_BYTES_MIN - luks::HEADER_BYTES;
            range = range.at_least(bytes, "an encrypted volume")?;
        }
        Ok(range.with_header(self.header_bytes()))
    }

    /// Refuses the source of an encrypted claim for a class that would show it as ciphertext.
    pub fn check_header(&self, header_bytes: u64, source: &str) -> Result<(), Status> {
        match header_bytes > self.header_bytes() {
            true => Err(unusable(source, "is encrypted", ENCRYPTED_CLASS)),
            false => Ok(()),
        }
    }

    /// Whether [`Needs::check`] refuses any content.
    pub fn depends_on_content(&self) -> bool {
        self.is_encrypted || !self.file_systems.is_empty()
    }

    /// Refuses content that no node could stage. `source` names it.
    pub fn check(&self, content: Content, source: &str) -> Result<(), Status> {
        let refuse = |why: &str, next: &str| Err(unusable(source, why, next));
        match content {
            Content::Blank if self.is_read_only => refuse(
                "is empty, and a ReadOnlyMany claim is never formatted",
                "give the claim a dataSource with a file system, or use ReadWriteOnce",
            ),
            Content::Blank => Ok(()),
            Content::Encrypted if self.is_encrypted => Ok(()),
            _ if self.is_encrypted => refuse(
                "is not encrypted",
                "use a StorageClass without encryption, or copy the data to an empty encrypted claim",
            ),
            _ if self.file_systems.is_empty() => Ok(()),
            Content::Encrypted => refuse("is encrypted", ENCRYPTED_CLASS),
            Content::FileSystem(found) if self.file_systems.contains(&found) => Ok(()),
            Content::FileSystem(found) => refuse(
                &format!("holds {found}"),
                &format!("use a StorageClass with the fsType {found}"),
            ),
            Content::Other => refuse("holds neither ext4 nor xfs", "use volumeMode Block"),
        }
    }
}

const ENCRYPTED_CLASS: &str = "use a StorageClass with encrypted: \"true\" and the same key";

fn unusable(source: &str, why: &str, next: &str) -> Status {
    Status::invalid_argument(format!("{source} {why}; {next}"))
}
