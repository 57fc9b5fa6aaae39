//! A client's files and backup sets. Files pass only through this node's memory.

use super::asking;
use crate::context::Api;
use crate::errors::HttpError;
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use isthmus_api::{ApiError, endpoints};
use isthmusd_workers::repositories::messages::{ClientQuestion, RepositoryCall, RepositoryReply};
use std::sync::Arc;

impl Handler for endpoints::stage_files {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        match ask(&api, &self.name, ClientQuestion::Stage(self.body)).await? {
            RepositoryReply::Staged(answer) => Ok(answer),
            other => Err(failure("stage the files", &self.name, other)),
        }
    }
}

impl Handler for endpoints::get_backup_files {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        match ask(&api, &self.name, ClientQuestion::Files(self.query)).await? {
            RepositoryReply::Files(answer) => Ok(answer),
            other => Err(failure("read the backup's files", &self.name, other)),
        }
    }
}

impl Handler for endpoints::get_backup_set {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        match ask(&api, &self.name, ClientQuestion::Set(self.query)).await? {
            RepositoryReply::Set(answer) => Ok(answer),
            other => Err(failure("read the backup set", &self.name, other)),
        }
    }
}

async fn ask(
    api: &Api,
    name: &str,
    question: ClientQuestion,
) -> Result<RepositoryReply, HttpError> {
    let cluster = api.cluster.as_ref();
    let facts = gather::facts_of_nodes(cluster).await;
    let call = RepositoryCall::Client {
        name: name.to_owned(),
        settings: Box::new(facts.catalog.repository(name)?.settings.clone()),
        question,
    };
    let reply =
        async { asking::ask(cluster, &facts, asking::nodes_for(&facts, name)?, call).await };
    Ok(reply.await.unwrap_or_else(RepositoryReply::Failed))
}

fn failure(action: &str, name: &str, reply: RepositoryReply) -> HttpError {
    let error = ApiError::new(format!("can't {action} in repository {name}"));
    HttpError::conflict(match reply {
        RepositoryReply::Failed(why) => error.because(why),
        _ => error.because("a node gave an unexpected answer"),
    })
}
