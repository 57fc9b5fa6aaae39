//! The reader of a snapshot is forwarded to any replica that has it, one of this site first.

use super::{ForwardedExport, ForwardedExports, NotThere};
use crate::image_name::{self, Image};
use isthmus_nbd::{Connection, Export, Refusal, RefusalKind};
use isthmus_transport::forwarding::Message;
use parking_lot::Mutex;
use std::sync::Arc;

impl ForwardedExports {
    pub(super) async fn find_image(&self, name: &str) -> Result<Image, Refusal> {
        let found = image_name::resolve(&self.detour, self.newest(), name).await;
        found.map(|(_, image)| image)
    }

    pub(super) async fn open_image(
        &self,
        name: &str,
        client: Connection,
    ) -> Result<Arc<dyn Export>, Refusal> {
        let policy = |message| Refusal {
            kind: RefusalKind::Policy,
            message,
        };
        let mut image = self.find_image(name).await?;
        // From here on it is sent away with the others when the domain is deactivated.
        let comer = self.comer(client)?;
        let catalog = self.newest();
        catalog.check_gate(self.me).map_err(policy)?;
        let site = catalog.domain_of(self.me);
        (image.holders).sort_by_key(|node| catalog.domain_of(*node) != site);
        let asked = Message::Image {
            volume: image.volume,
            snapshot: image.snapshot,
        };
        let mut reasons = Vec::new();
        for place in image.holders {
            let node = catalog.node_name(place);
            match self.ask(place, &asked, &image.info, &comer).await {
                Ok((info, tunnel)) => {
                    return Ok(Arc::new(ForwardedExport {
                        info,
                        primary: node,
                        tunnel: Mutex::new(Some(tunnel)),
                        _place: comer.place,
                    }));
                }
                Err(
                    NotThere::Told(why)
                    | NotThere::OtherEpoch(why)
                    | NotThere::Unreached(why)
                    | NotThere::Idle(why)
                    | NotThere::InUse(why),
                ) => {
                    reasons.push(format!("{node}: {why}"));
                }
            }
        }
        Err(policy(format!(
            "{} can't be read at any node that holds the volume ({})",
            image.name,
            reasons.join("; ")
        )))
    }
}
