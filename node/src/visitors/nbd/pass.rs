//! The volumes as the holder of one certificate sees them. It learns nothing of the others, not even whether they exist.

use super::signpost::Signpost;
use super::standing::{Judge, Shown, Standing};
use isthmus_api::text::visible;
use isthmus_nbd::{
    BoxFuture, Connection, Export, ExportEntry, ExportInfo, Exports, Refusal, RefusalKind, Tenure,
};
use isthmusd_admin::visitors::judgement::Denied;
use isthmusd_data_path::{is_attachment, snapshot_of, volume_of};
use std::sync::Arc;

/// Of one connection, for as long as that lasts.
pub struct Pass {
    pub shown: Shown,
    /// As it was when the client came; a credential's volumes never change.
    pub standing: Standing,
    pub connection: Connection,
    pub all: Arc<dyn Exports>,
    pub judge: Arc<Judge>,
    pub signpost: Signpost,
}

impl Pass {
    fn check(&self, export: &str) -> Result<(), Refusal> {
        let volume = volume_of(export);
        let name = visible(&format!("{volume:.63}"));
        let what = format!("NBD access to {name}");
        let refusal = |denied| Refusal {
            kind: RefusalKind::Policy,
            message: self.judge.refuse(&what, denied),
        };
        let standing = self.judge.standing(&self.shown, &self.judge.catalog());
        let standing = standing.map_err(refusal)?;
        // The empty name is no volume's: the answer to it says how to find one.
        let may_open = volume.is_empty() || standing.may_open(volume);
        if may_open && (standing.is_member || !is_attachment(export)) {
            return Ok(());
        }
        let (fingerprint, from) = self.shown.key();
        let allowed = match standing.volumes.as_slice() {
            _ if may_open => "no attachments: those are for the cluster's machines".to_owned(),
            [] => "no volumes".to_owned(),
            volumes => format!("only {}", volumes.join(", ")),
        };
        Err(refusal(Denied {
            holder: Some(standing.holder),
            from,
            why: format!("certificate {fingerprint} may open {allowed}"),
        }))
    }
}

impl Exports for Pass {
    fn list(&self) -> Vec<ExportEntry> {
        let mut entries = self.all.list();
        entries.retain(|entry| self.standing.may_open(&entry.name));
        entries
    }

    fn info<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<ExportInfo, Refusal>> {
        Box::pin(async move {
            self.check(name)?;
            self.all.info(name).await
        })
    }

    fn open<'a>(
        &'a self,
        name: &'a str,
        client: Connection,
    ) -> BoxFuture<'a, Result<Arc<dyn Export>, Refusal>> {
        Box::pin(async move {
            self.check(name)?;
            let mut refusal = match self.all.open(name, client).await {
                Ok(export) => return Ok(export),
                Err(refusal) => refusal,
            };
            let catalog = self.judge.catalog();
            // A member knows the addresses, and is in a hurry to try the next.
            if !self.standing.is_member
                && snapshot_of(name).is_none()
                && let Some(hint) = self.signpost.hint(&catalog, volume_of(name)).await
            {
                refusal.message += &hint;
            }
            Err(refusal)
        })
    }

    fn tenure(&self, name: &str) -> Option<Tenure> {
        self.judge
            .standing(&self.shown, &self.judge.catalog())
            .ok()?;
        self.all.tenure(name)
    }
}
