//! Handlers of schedules. [`plan`] checks what is asked for, and [`view`] words what the catalog has.

use crate::access::DECIDED_WITHIN;
use crate::context::{Api, earlier, propose};
use crate::errors::HttpError;
use crate::gather;
use crate::handler::{Call, Handler, IdCheck, Reply};
use isthmus_advice::rejection::Unavailable;
use isthmus_advice::schedules::{plan, view};
use isthmus_api::schedules::{
    CreateSchedule, ObservedSchedule, ReplaceSchedule, ScheduleDeleted, ScheduleList,
    SwitchSchedule,
};
use isthmus_api::{ApiError, endpoints};
use isthmus_catalog::{Command, Level, Refusal, ScheduleCommand, Subjects};
use std::sync::Arc;
use tokio::task::spawn_blocking;

type Shown = Result<ObservedSchedule, HttpError>;

impl Handler for endpoints::list_schedules {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let (catalog, observed) = gather::catalog(api.cluster.as_ref()).await;
        let all = catalog.schedules.iter();
        let items =
            all.map(|(name, record)| view::schedule(&catalog, name, record, observed.at_ms));
        Ok(ScheduleList {
            items: items.collect(),
            observed,
        })
    }
}

impl Handler for endpoints::get_schedule {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let mut shown = shown(&api, &self.name).await?;
        if shown.schedule.snapshots > 0 {
            let facts = gather::facts(api.cluster.as_ref()).await;
            shown.schedule.space_bytes = view::space_bytes(&facts, &self.name);
        }
        Ok(shown)
    }
}

impl Handler for endpoints::create_schedule {
    const ID: IdCheck = IdCheck::Last;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        set(&api, &call, self.body, false).await
    }
}

impl Handler for endpoints::replace_schedule {
    const ID: IdCheck = IdCheck::Last;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (name, ReplaceSchedule { plan, reason }) = (self.name, self.body);
        set(&api, &call, CreateSchedule { name, plan, reason }, true).await
    }
}

impl Handler for endpoints::suspend_schedule {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        switch(&api, &self.name, &call, self.body, true).await
    }
}

impl Handler for endpoints::resume_schedule {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        switch(&api, &self.name, &call, self.body, false).await
    }
}

impl Handler for endpoints::delete_schedule {
    const QUERY: &str = "reason";

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let Self { name, query } = self;
        let cause = call.cause(&query.reason)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        // An earlier try of this very request may have deleted it.
        if !catalog.schedules.contains_key(&name) && earlier(&catalog, call.id).is_none() {
            return Err(unknown(&name));
        }
        let command = ScheduleCommand::Delete { name: name.clone() };
        propose(&api, call.id, cause, Command::Schedule(command)).await?;
        Ok(ScheduleDeleted { name })
    }
}

async fn set(api: &Api, call: &Call, wanted: CreateSchedule, replaces: bool) -> Shown {
    let (id, cause) = (call.id, call.cause(&wanted.reason)?);
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    if catalog.level == Level::FIRST {
        let error = ApiError::new("this cluster can't keep schedules yet")
            .because("it is still at level 1")
            .next("install this version on all nodes, then run domain-ctl upgrade finish");
        return Err(HttpError::conflict(error));
    }
    let space_bytes_max = wanted.plan.space_bytes_max;
    let bytes_per_second_max = wanted.plan.bytes_per_second_max;
    // The search for a day that never comes goes through thousands of years.
    let (known, at_ms) = (Arc::clone(&catalog), cause.at_ms);
    let checked = spawn_blocking(move || plan::checked(wanted.plan, &known, at_ms)).await;
    let plan = Box::new(checked.map_err(|_| Unavailable("this node is stopping".to_owned()))??);
    // A schedule goes on without a named volume that is gone, so that name does not block other changes.
    let before = catalog
        .schedules
        .get(&wanted.name)
        .map(|it| &it.plan.subjects);
    let is_known = |name: &String| {
        catalog.volumes.named(name).is_some()
            || matches!(before, Some(Subjects::Named(it)) if it.contains(name))
    };
    if let (Subjects::Named(names), None) = (&plan.subjects, earlier(&catalog, id))
        && let Some(name) = names.iter().find(|it| !is_known(it))
    {
        return Err(HttpError::not_found(format!(
            "volume {name:.100} not found"
        )));
    }
    let command = Command::Schedule(ScheduleCommand::Create {
        name: wanted.name.clone(),
        plan,
        replaces,
        space_bytes_max,
        bytes_per_second_max,
    });
    propose(api, id, cause, command).await?;
    shown(api, &wanted.name).await
}

async fn switch(
    api: &Api,
    name: &str,
    call: &Call,
    wanted: SwitchSchedule,
    is_suspended: bool,
) -> Shown {
    let (id, cause) = (call.id, call.cause(&wanted.reason)?);
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    if !catalog.schedules.contains_key(name) {
        return Err(unknown(name));
    }
    let command = ScheduleCommand::Suspend {
        name: name.to_owned(),
        is_suspended,
    };
    propose(api, id, cause, Command::Schedule(command)).await?;
    shown(api, name).await
}

async fn shown(api: &Api, name: &str) -> Shown {
    let (catalog, observed) = gather::catalog(api.cluster.as_ref()).await;
    let record = catalog.schedules.get(name).ok_or_else(|| unknown(name))?;
    let schedule = view::schedule(&catalog, name, record, observed.at_ms);
    Ok(ObservedSchedule { schedule, observed })
}

fn unknown(name: &str) -> HttpError {
    HttpError::not_found(Refusal::UnknownSchedule(format!("{name:.100}")).to_string())
}
