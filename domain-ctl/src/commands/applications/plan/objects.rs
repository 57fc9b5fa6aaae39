//! What happens to an application's objects: stopped at one side, copied, and started at the other.

use super::sheet::{Part, Side};
use super::sites::{Site, Sites};
use isthmus_applications::claims::{self, Claim};
use isthmus_applications::copy::{self, Capture, Change, Direction, Route};
use isthmus_applications::points::Store;
use isthmus_applications::scale::{self, Scope, Step, Wish};
use isthmus_applications::{DRIVER, Selection, users};
use isthmus_resources::Error;
use isthmus_resources::schedule::FarStatus;

/// Starts all that is stopped.
const START: Wish = Wish::Start { stopped_by: None };
/// Stops all that runs.
const STOP: Wish = Wish::Stop { by: None };

/// The objects that move.
pub struct Application<'a> {
    sites: &'a Sites,
    selection: Selection,
    /// Its claims of Isthmus volumes, in either cluster.
    pub claims: Vec<Claim>,
}

impl<'a> Application<'a> {
    /// What the schedule selects in these namespaces.
    pub async fn read(sites: &'a Sites, namespaces: &[String]) -> Result<Application<'a>, Error> {
        let selection = selection(sites, namespaces);
        let mut claims: Vec<Claim> = Vec::new();
        for site in sites.source.iter().chain(&sites.destination) {
            let mut more = claims::list(&site.cluster, &selection).await?;
            more.retain(|new| claims.iter().all(|known| known.handle != new.handle));
            claims.extend(more);
        }
        Ok(Application {
            sites,
            selection,
            claims,
        })
    }

    fn site(&self, side: Side) -> Option<&Site> {
        match side {
            Side::Source => self.sites.source.as_ref(),
            Side::Destination => self.sites.destination.as_ref(),
            Side::Storage => None,
        }
    }

    async fn steps(&self, side: Side, wish: Wish, scope: Scope) -> Result<Vec<Step>, Error> {
        match self.site(side) {
            Some(site) => scale::plan(&site.cluster, &self.selection, &wish, scope).await,
            None => Ok(Vec::new()),
        }
    }

    /// Lists and returns what is stopped. For a source that can't be looked at, it lists the destination's copies.
    pub async fn stop(&self, side: Side, mut part: Part<'_>) -> Result<Vec<Step>, Error> {
        if self.site(side).is_none() {
            for step in self.steps(Side::Destination, START, Scope::Copies).await? {
                part.add_object(
                    "stop",
                    &step.object,
                    &format!("{} (as last copied)", reversed(&step)),
                );
            }
        }
        let steps = self.steps(side, STOP, Scope::All).await?;
        for step in &steps {
            part.add_object("stop", &step.object, &step.change);
        }
        Ok(steps)
    }

    /// Lists the pods that have to end.
    pub async fn wait(&self, side: Side, mut part: Part<'_>) -> Result<(), Error> {
        if let Some(site) = self.site(side) {
            match users::check_stoppable(&site.cluster, &self.selection).await {
                Err(Error::Refused(why)) => part.sheet.refusals.push(why),
                checked => checked?,
            }
            for pod in claims::pods(&site.cluster, &self.claims).await? {
                part.add(
                    "wait",
                    &format!("pod {pod}"),
                    "it uses a volume, and has to end",
                );
            }
        }
        Ok(())
    }

    /// Lists the last migration's changes. Without both clusters, it lists the destination's copies.
    pub async fn copy(&self, direction: Direction, mut part: Part<'_>) -> Result<(), Error> {
        let (Some(source), Some(destination)) = (&self.sites.source, &self.sites.destination)
        else {
            let detail = "at the destination; copied if it differs";
            return self.copies("compare", detail, part).await;
        };
        let (from, to) = match direction {
            Direction::Forward => (source, destination),
            Direction::Back => (destination, source),
        };
        let route = Route {
            from: from.cluster.clone(),
            to: to.cluster.clone(),
            to_admin: None,
            direction,
        };
        let planned = async {
            match self.sites.is_far() {
                true => {
                    Capture::read(&route, &self.selection)
                        .await?
                        .for_other_storage(DRIVER)
                        .copy(&route, &self.selection, None)
                        .await
                }
                false => copy::plan(&route, &self.selection).await,
            }
        };
        match planned.await {
            Err(Error::Refused(why)) => part.sheet.refusals.push(why),
            changes => {
                let failures = note(changes?, &mut part);
                part.sheet.refusals.extend(failures);
            }
        }
        Ok(())
    }

    /// Lists the objects of the point that a far failover goes back to, or else what the destination has.
    pub async fn without_migration(
        &mut self,
        far: Option<&FarStatus>,
        number: Option<i64>,
        mut part: Part<'_>,
    ) -> Result<(), Error> {
        let point = far.and_then(|far| match number {
            Some(number) => far.points.iter().rfind(|it| it.number <= number),
            None => far.usable.as_ref(),
        });
        let (Some(point), Some(Site { cluster, schedule })) = (point, &self.sites.destination)
        else {
            return self
                .copies("unchanged", "in place, as last copied", part)
                .await;
        };
        let capture = match Store::open(cluster, schedule).await {
            Ok(store) => store.load(point).await,
            Err(error) => Err(error),
        };
        let capture = match capture {
            Ok(capture) => capture,
            Err(error) => {
                part.sheet
                    .unseen
                    .push(format!("the point's objects: {error}"));
                return Ok(());
            }
        };
        self.claims = capture.claims(&self.selection);
        let route = Route {
            from: cluster.clone(),
            to: cluster.clone(),
            to_admin: None,
            direction: Direction::Forward,
        };
        let failures = note(
            capture.copy(&route, &self.selection, None).await?,
            &mut part,
        );
        part.sheet.warnings.extend(failures);
        Ok(())
    }

    async fn copies(&self, change: &str, detail: &str, mut part: Part<'_>) -> Result<(), Error> {
        if let Some(site) = &self.sites.destination {
            for object in copy::selected(&site.cluster, &self.selection).await? {
                part.add_object(change, &object, detail);
            }
        }
        Ok(())
    }

    /// Lists what is started. What the other side has `stopped` arrives with the last migration, and starts as it ran there.
    pub async fn start(
        &self,
        side: Side,
        stopped: &[Step],
        part: &mut Part<'_>,
    ) -> Result<(), Error> {
        for step in stopped {
            part.add_object("start", &step.object, &reversed(step));
        }
        for step in self.steps(side, START, Scope::All).await? {
            if stopped.iter().all(|it| it.object != step.object) {
                part.add_object("start", &step.object, &step.change);
            }
        }
        Ok(())
    }
}

/// Lists the changes, and returns those that would fail.
fn note(changes: Vec<Change>, part: &mut Part<'_>) -> Vec<String> {
    let mut failures = Vec::new();
    for mut change in changes {
        if let Some(error) = change.error {
            failures.push(format!("{} can't be copied: {error}", change.object));
            change.notes.push(error);
        }
        part.add_object(
            &change.verb.to_string(),
            &change.object,
            &change.notes.join("; "),
        );
    }
    failures
}

/// The selection of the schedule, limited to these namespaces.
pub fn selection(sites: &Sites, namespaces: &[String]) -> Selection {
    let mut spec = sites.schedule.spec.template.spec.clone();
    spec.start_applications = false;
    Selection {
        namespaces: namespaces.to_vec(),
        spec,
        driver: DRIVER.to_owned(),
    }
}

/// The opposite change: `replicas 0 -> 3` for `replicas 3 -> 0`.
fn reversed(step: &Step) -> String {
    let one = |change: &str| {
        let (head, to) = change.rsplit_once(" -> ")?;
        let (field, from) = head.rsplit_once(' ')?;
        Some(format!("{field} {to} -> {from}"))
    };
    let changes: Vec<String> = step.change.split(", ").filter_map(one).collect();
    changes.join(", ")
}
