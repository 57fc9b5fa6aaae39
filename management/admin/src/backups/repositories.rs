//! Adding, changing and removing repositories.

use super::asking;
use crate::access::DECIDED_WITHIN;
use crate::context::{Api, earlier, propose};
use crate::errors::HttpError;
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::backups::view;
use isthmus_advice::jobs::check_level;
use isthmus_advice::observation::reports;
use isthmus_api::{
    ApiError, RepositoryAccess, RepositoryDeleted, RepositoryList, RepositoryOpened, endpoints,
};
use isthmus_catalog::{CheckPlan, Command, Level, RepositoryCommand};
use isthmus_control::jobs::repository::data_nodes;
use isthmusd_workers::repositories::messages::{RepositoryCall, RepositoryReply};
use std::sync::Arc;

impl Handler for endpoints::list_repositories {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let (catalog, observed) = gather::catalog(api.cluster.as_ref()).await;
        let items = catalog
            .repositories
            .iter()
            .map(|(name, it)| view::repository(name, it));
        Ok(RepositoryList {
            items: items.collect(),
            observed,
        })
    }
}

impl Handler for endpoints::create_repository {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        open(
            &api,
            (&call, &self.body.reason),
            self.body.name,
            self.body.access,
            true,
        )
        .await
    }
}

impl Handler for endpoints::change_repository {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        open(
            &api,
            (&call, &self.body.reason),
            self.name,
            self.body.access,
            false,
        )
        .await
    }
}

impl Handler for endpoints::delete_repository {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (name, cause) = (self.name, call.cause(&self.query.reason)?);
        let command = Box::new(RepositoryCommand::Delete { name: name.clone() });
        propose(&api, call.id, cause, Command::Repository(command)).await?;
        Ok(RepositoryDeleted { name })
    }
}

/// Has a data node open the repository with these settings, and commits them.
async fn open(
    api: &Api,
    (call, reason): (&Call, &str),
    name: String,
    mut access: RepositoryAccess,
    creates: bool,
) -> Result<RepositoryOpened, HttpError> {
    let (cause, cluster) = (call.cause(reason)?, api.cluster.as_ref());
    let (catalog, facts) = tokio::join!(
        cluster.confirmed(DECIDED_WITHIN),
        gather::facts_of_nodes(cluster)
    );
    let (catalog, mut initialized, mut restore_only) = (catalog?, false, None);
    check_level(&catalog)?;
    let checks = (
        access.check_every_seconds.take(),
        access.check_read_per_mille.take(),
    );
    if checks.1 > Some(1000) {
        return Err(HttpError::field("check_read_per_mille", "use 0 to 1000"));
    }
    if catalog.level < Level::FOURTH
        && (checks != (None, None)
            || access
                .virtual_hosted
                .or(access.unconditional_writes)
                .is_some())
    {
        let error = ApiError::new(
            "the settings for checks, addressing and unconditional writes need level 4",
        );
        return Err(HttpError::conflict(error.next(
            "install this version on all nodes, then run domain-ctl upgrade finish",
        )));
    }
    let known_checks = catalog
        .repositories
        .get(&name)
        .map(|it| it.health.checks)
        .unwrap_or_default();
    let plan = CheckPlan {
        every_seconds: checks.0.unwrap_or(known_checks.every_seconds),
        read_per_mille: checks.1.unwrap_or(known_checks.read_per_mille),
    };
    if earlier(&catalog, call.id).is_none() {
        let (known, verb) = match creates {
            true => (
                catalog.check_new_repository(&name).map(|()| None)?,
                "created",
            ),
            false => (
                Some(Box::new(catalog.repository(&name)?.settings.clone())),
                "changed",
            ),
        };
        let reports = reports(&catalog, &facts.observations);
        let question = RepositoryCall::Open {
            name: name.clone(),
            known,
            access: Box::new(access),
        };
        let reply = asking::ask(cluster, &facts, data_nodes(&catalog, &reports), question).await;
        let error = ApiError::new(format!("repository {name} was not {verb}"));
        let (name, settings) = match reply {
            Ok(RepositoryReply::Opened {
                settings,
                is_new,
                restore_only: why,
            }) => {
                (initialized, restore_only) = (is_new, why);
                (name.clone(), *settings)
            }
            Ok(_) => {
                return Err(HttpError::conflict(
                    error.because("a node gave an unexpected answer"),
                ));
            }
            Err(why) => return Err(HttpError::conflict(error.because(why))),
        };
        let command = match creates {
            _ if plan != known_checks => RepositoryCommand::Configure {
                name,
                settings,
                creates,
                plan,
            },
            true => RepositoryCommand::Create { name, settings },
            false => RepositoryCommand::Change { name, settings },
        };
        propose(api, call.id, cause, Command::Repository(Box::new(command))).await?;
    }
    let catalog = cluster.confirmed(DECIDED_WITHIN).await?;
    let repository = view::repository(&name, catalog.repository(&name)?);
    Ok(RepositoryOpened {
        repository,
        initialized,
        restore_only,
    })
}
