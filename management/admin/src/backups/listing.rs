//! Showing and deleting backups.

use super::{asking, taking};
use crate::context::{Api, earlier};
use crate::errors::HttpError;
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::backups::choice;
use isthmus_api::{ApiError, Backup, BackupList, UnlistedVolumes, endpoints};
use isthmus_catalog::{Answer, RepositoryCommand, RepositoryTask};
use std::sync::Arc;

impl Handler for endpoints::list_backups {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let facts = Arc::new(gather::facts_of_nodes(api.cluster.as_ref()).await);
        let mut list =
            asking::list(&api.cluster, &facts, self.query.repository.as_deref(), None).await?;
        if let Some(name) = &self.query.volume {
            list.items.retain(|it| it.volume(name).is_some());
        }
        if self.query.brief {
            list.items.iter_mut().for_each(abridge);
        }
        Ok(list)
    }
}

impl Handler for endpoints::get_backup {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let list = matching(&api, &self.id, self.query.repository.as_deref()).await?;
        Ok(choice::by_id(&list.items, &self.id)?.clone())
    }
}

impl Handler for endpoints::delete_backup {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause(&self.query.reason)?;
        // An earlier try of this very request may have deleted it.
        if let Some(Answer::Job(job)) = earlier(&api.cluster.local(), call.id) {
            return taking::shown(&api, *job).await;
        }
        let (name, backup) =
            find_to_delete(&api, &self.id, self.query.repository.as_deref()).await?;
        let command = RepositoryCommand::Begin {
            name,
            task: RepositoryTask::Forget {
                backup,
                writer: self.query.writer,
            },
        };
        taking::begin(&api, &call, cause, command).await
    }
}

impl Handler for endpoints::delete_backup_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause(&self.query.reason)?;
        if let Some(Answer::Job(job)) = earlier(&api.cluster.local(), call.id) {
            return taking::shown(&api, *job).await;
        }
        let list = matching(&api, &self.id, self.query.repository.as_deref()).await?;
        let backup = choice::by_id(&list.items, &self.id)?;
        let (id, volume) = (backup.id.clone(), self.volume);
        let refuse =
            |why: String, next: String| Err(HttpError::conflict(ApiError::new(why).next(next)));
        if backup.volume(&volume).is_none() {
            return refuse(
                format!("backup {id:.8} has no volume {volume:.63}"),
                format!("see domain-ctl describe backup {id:.8}"),
            );
        } else if !backup.is_divisible() {
            return refuse(
                format!("backup {id:.8} belongs to a schedule or an application"),
                format!("delete it whole: domain-ctl delete backup {id:.8}"),
            );
        }
        let command = RepositoryCommand::Begin {
            name: backup.repository.clone(),
            task: RepositoryTask::ForgetVolume { backup: id, volume },
        };
        taking::begin(&api, &call, cause, command).await
    }
}

/// The repository, and the id in it. A file that is missing or damaged can be deleted too.
async fn find_to_delete(
    api: &Api,
    id: &str,
    repository: Option<&str>,
) -> Result<(String, String), HttpError> {
    if id == "missing" {
        let name = repository.ok_or_else(|| {
            HttpError::field("repository", "name the one whose backups are missing")
        })?;
        return Ok((name.to_owned(), RepositoryTask::MISSING_BACKUPS.to_owned()));
    }
    let list = matching(api, id, repository).await?;
    if list.items.is_empty() && list.unreadable > 0 {
        let name = repository
            .filter(|_| id.len() == RepositoryTask::MISSING_BACKUPS.len())
            .ok_or_else(|| {
                HttpError::conflict(ApiError::new(format!("backup {id} is unreadable")).next(
                    "give --repository, and the full ID that domain-ctl check repository shows",
                ))
            })?;
        return Ok((name.to_owned(), id.to_ascii_lowercase()));
    }
    let backup = choice::by_id(&list.items, id)?;
    Ok((backup.repository.clone(), backup.id.clone()))
}

async fn matching(api: &Api, id: &str, repository: Option<&str>) -> Result<BackupList, HttpError> {
    let facts = Arc::new(gather::facts_of_nodes(api.cluster.as_ref()).await);
    let list = asking::list(&api.cluster, &facts, repository, Some(id)).await?;
    match list.problems.first_key_value() {
        Some((name, why)) if list.items.is_empty() => Err(asking::unlisted(name, why)),
        _ => Ok(list),
    }
}

fn abridge(backup: &mut Backup) {
    const LISTED_MAX: usize = 5;
    if backup.volumes.len() > LISTED_MAX {
        let rest = backup.volumes.split_off(LISTED_MAX);
        backup.unlisted = Some(UnlistedVolumes {
            count: rest.len() as u64,
            bytes: rest.iter().fold(0, |sum, it| it.bytes.saturating_add(sum)),
        });
    }
}
