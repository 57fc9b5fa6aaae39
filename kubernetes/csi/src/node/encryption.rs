//! Unlocks an encrypted volume with the passphrase from its Secret.

use super::medium::Medium;
use super::{Machine, unattached};
use crate::controller::describe;
use crate::parameters::{self, ENCRYPTED};
use isthmus_attach::device::Device;
use isthmus_attach::luks::{Key, Unlock};
use isthmus_csi_interface::v1::NodeStageVolumeRequest;
use tonic::Status;

/// The Secret's entry.
const PASSPHRASE: &str = "encryptionPassphrase";

/// The key, if the volume is encrypted. Half of a configuration is refused, so that it never stores plaintext.
pub fn key(request: &NodeStageVolumeRequest) -> Result<Option<Key>, Status> {
    let (id, context) = (&request.volume_id, request.volume_context.get(ENCRYPTED));
    let is_encrypted = context.map_or(Ok(false), |it| parameters::is_encrypted(it));
    let key = is_encrypted.and_then(|it| match (it, request.secrets.get(PASSPHRASE)) {
        (false, None) => Ok(None),
        (true, Some(text)) => Key::read(text.as_bytes()).map(Some).map_err(|error| format!("{PASSPHRASE}: {error}")),
        (true, None) => Err(format!(
            "volume {id} is encrypted, but the request has no {PASSPHRASE}; its StorageClass must name a Secret with that entry as node-stage and node-publish secret"
        )),
        (false, Some(_)) => Err(format!(
            "volume {id} has an {PASSPHRASE}, but is not encrypted; claim it from a StorageClass with {ENCRYPTED}: \"true\""
        )),
    });
    key.map_err(Status::invalid_argument)
}

/// The mapping on top of the medium.
pub fn unlock(
    machine: &Machine,
    medium: &Medium<'_>,
    key: &Key,
    read_only: bool,
) -> Result<Device, Status> {
    let is_alone = || {
        let volume = machine.driver.cluster.volume_confirmed(medium.volume);
        volume.is_ok_and(|it| describe::publications(&it).count() == 1)
    };
    let how = Unlock {
        // As without encryption, the mount or the publication enforces that.
        read_only: false,
        may_format: &|| !read_only && is_alone(),
        allocation: &|| medium.allocation(),
    };
    machine
        .attachments
        .unlock(medium.volume, key, &how)
        .map_err(unattached)
}
