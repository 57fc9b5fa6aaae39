//! Handlers of the change to a new version.

use crate::access::DECIDED_WITHIN;
use crate::context::{Api, propose};
use crate::errors::HttpError;
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::observation::reports;
use isthmus_advice::versions::shown;
use isthmus_api::{ApiError, endpoints};
use isthmus_catalog::Level;
use isthmus_control::level::{rise, versions};
use std::sync::Arc;

impl Handler for endpoints::get_upgrade {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        Ok(shown(&gather::facts(api.cluster.as_ref()).await))
    }
}

impl Handler for endpoints::finish_upgrade {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause(&self.body.reason)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let reports = reports(&catalog, &api.cluster.observe().await);
        if catalog.level < Level::NEWEST {
            // To the newest one or not at all: whoever asks wants to know what is missing.
            let checked = catalog.check_rise(Level::NEWEST, &versions(&catalog, &reports));
            checked.map_err(|refusal| HttpError::conflict(ApiError::new(refusal.to_string())))?;
            propose(&api, call.id, cause, rise(&catalog, &reports)).await?;
        }
        Ok(shown(&gather::facts(api.cluster.as_ref()).await))
    }
}
