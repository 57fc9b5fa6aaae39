//! Copies a snapshot onto another volume, by passing an export's stream to an import.

use super::{Storage, blocking, decode, explain};
use isthmus_api::client::{ClientError, Route};
use isthmus_api::{
    DifferenceStream, ExportSnapshot, ImportBegun, ImportVolume, WorkOwner, endpoints,
};
use isthmus_resources::Error;
use isthmus_transfer::stream::Header;
use std::io::{Cursor, Read};
use std::time::Duration;
use tracing::warn;

/// Streams have no deadline of their own.
const BEGUN_WITHIN: Duration = Duration::from_secs(60);

impl Storage {
    /// Begins to overwrite the volume. The stream flows in the background, and its job tells how it ends. If this process ends first, the
    /// job fails and is undone.
    pub async fn copy(
        &self,
        snapshot: &str,
        export: ExportSnapshot,
        volume: &str,
        owner: &WorkOwner,
    ) -> Result<ImportBegun, Error> {
        // The stream must go to the node that has begun the import, which only a client of its own remembers.
        let client = Storage::new(self.client.addresses())
            .map_err(Error::Refused)?
            .client;
        let request = endpoints::export_snapshot(snapshot, &export);
        let (volume, owner) = (volume.to_owned(), owner.clone());
        let begin = blocking(move || {
            let mut opened = Err(ClientError::Nobody(Vec::new()));
            for node in client.stream_at_each(&request) {
                opened = node.download();
                if !matches!(opened, Err(ClientError::Nobody(_))) {
                    break;
                }
            }
            let mut stream = opened.map_err(explain)?;
            let broken = |why: String| Error::Passing(format!("the export broke off: {why}"));
            let read = Header::read(&mut stream).map_err(|it| broken(it.to_string()))?;
            let (header, start) = read.ok_or_else(|| broken("it is empty".to_owned()))?;
            let wanted = ImportVolume {
                header: serde_json::json!(header).to_string(),
                in_place: true,
                force: false,
                reason: owner.reason(),
            };
            let import = endpoints::import_volume(&volume, &wanted).owned_by(&owner);
            let begun: ImportBegun =
                decode(client.call(Route::AwakeFirst, &import).map_err(explain)?)?;
            let node =
                client.stream_at_last(&endpoints::put_import_stream(&begun.job, &DifferenceStream));
            let pass_on = move || {
                if let Err(error) = node.upload(&mut Cursor::new(start).chain(stream)) {
                    warn!(volume, %error, "a copy has failed");
                }
            };
            std::thread::Builder::new()
                .spawn(pass_on)
                .map_err(|it| broken(it.to_string()))?;
            Ok(begun)
        });
        let late = |_| Error::Passing(format!("the copy did not begin within {BEGUN_WITHIN:?}"));
        tokio::time::timeout(BEGUN_WITHIN, begin)
            .await
            .map_err(late)?
    }
}
