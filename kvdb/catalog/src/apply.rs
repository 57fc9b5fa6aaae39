//! What a command does to the catalog.
//!
//! [`Catalog::apply`] finds repeats, hands the command to its topic (`dispatch`), and records what changed. Each topic's functions first
//! check everything, then change: a refusal leaves the catalog exactly as it was. Reading order: `cluster` (form),
//! `nodes` (start of a store), `lives` and `marks` (stores that went back), `losses` (members that lost their caches), `volumes` (create, expand, delete), `replicas` (which nodes hold one), `configuration` (primary and in-sync set), `places` (where a volume
//! is used, and is moved to), `attachments` (who has it as a block device), `ownership` (take-overs and hand-overs), `domains` (activate, deactivate), `failovers` (their reports), `generations` (going on without quorum), `saved` and `adoption` (what it keeps), `levels`
//! (what all nodes know), `fencing` (a node that is off by an operator's word), `sets`, the rules by which replicas leave a
//! volume's sets, `snapshots`, `holds`, `clones`, `restores`, `half_restores`, `schedules`, `repositories`, `far`, `jobs`, `upkeep`, `stop_permits`, `capacity`, `access` (credentials, the authority), `joining`, and `audit`.

mod access;
mod adoption;
mod attachments;
mod audit;
mod capacity;
mod clones;
mod cluster;
mod configuration;
mod deletions;
mod dispatch;
mod domains;
mod evictions;
mod failovers;
mod far;
mod fencing;
mod generations;
mod half_restores;
mod holds;
mod io_limits;
mod jobs;
mod joining;
mod labels;
mod levels;
mod lives;
mod losses;
mod machines;
mod marks;
mod nodes;
mod owned;
mod ownership;
mod places;
mod replicas;
mod repositories;
mod restores;
mod returns;
mod saved;
mod schedules;
mod sets;
mod snapshots;
mod stop_permits;
mod upkeep;
mod volumes;
mod words;

pub use saved::Differences;

use crate::answer::{Answer, Refusal};
use crate::command::{ClusterCommand, Command, Request};
use crate::record::{Catalog, DomainRecord, NodeRecord, VolumeRecord};
use isthmus_engine::{DomainId, Epoch, NodeId, VolumeId};

/// What a command that was not refused came to.
enum Outcome {
    /// The state was already so.
    Unchanged(Answer),
    /// The state changed.
    Changed(Answer),
    /// The state changed by an operator's wish: the text goes into the audit trail.
    Audited(Answer, String),
}

impl Outcome {
    fn done(is_new: bool) -> Outcome {
        match is_new {
            true => Outcome::Changed(Answer::Done),
            false => Outcome::Unchanged(Answer::Done),
        }
    }
}

impl Command {
    /// The command that makes this answer final. A refusal is cut short, because it may name every volume.
    #[must_use]
    pub fn conclude(answer: &Answer) -> Command {
        let answer = Box::new(match answer {
            Answer::Refused(refusal) => {
                Answer::Refused(Refusal::Invalid(cut(&refusal.to_string())))
            }
            other => other.clone(),
        });
        Command::Cluster(ClusterCommand::Conclude { answer })
    }
}

impl Catalog {
    /// Applies one request: deterministic, total, at most once.
    ///
    /// A request whose id has already changed something gets the recorded answer (of the last [`Catalog::ANSWERS_MAX`]
    /// such requests). A refused request, and one that finds its wish fulfilled, change nothing at all and are not recorded,
    /// unless [`ClusterCommand::Conclude`] follows.
    pub fn apply(&mut self, request: &Request) -> Answer {
        if matches!(request.command, Command::Nothing) {
            return Answer::Done;
        }
        // Scanning by leaves avoids a tree lookup for each answer.
        let mut answers = self.answers.leaves().flatten();
        if let Some((_, answer)) = answers.find(|(id, _)| *id == request.id) {
            return answer.clone();
        }
        let (answer, audit) = match self.execute(request) {
            Err(refusal) => return Answer::Refused(refusal),
            Ok(Outcome::Unchanged(answer)) => return answer,
            Ok(Outcome::Changed(answer)) => (answer, None),
            Ok(Outcome::Audited(answer, what)) => (answer, Some(what)),
        };
        self.end_moves_without_goal();
        let audit = self.follow_jobs(request, audit);
        let audit = self.follow_protections(&request.cause, audit);
        self.revision += 1;
        if let Some(what) = audit {
            self.record_audit(&request.cause, &what);
        }
        self.answers.push_back((request.id, answer.clone()));
        while self.answers.len() > Catalog::ANSWERS_MAX {
            self.answers.pop_front();
        }
        answer
    }

    /// Whether the command would change anything now.
    ///
    /// # Errors
    /// Its refusal.
    pub fn would_change(&self, command: Command, cause: crate::Cause) -> Result<bool, Refusal> {
        let id = crate::RequestId {
            client: 0,
            number: 0,
        };
        let outcome = self.clone().execute(&Request { id, cause, command })?;
        Ok(!matches!(outcome, Outcome::Unchanged(_)))
    }

    fn execute(&mut self, request: &Request) -> Result<Outcome, Refusal> {
        let at_ms = request.cause.at_ms;
        let forms = matches!(
            request.command,
            Command::Cluster(ClusterCommand::Form { .. })
        );
        if self.cluster_id == 0 && !forms {
            return Err(Refusal::NotFormed);
        }
        let is_rise = forms
            || matches!(
                request.command,
                Command::Cluster(ClusterCommand::RaiseLevel { .. })
            );
        if request.command.level() > self.level && !is_rise {
            return Err(Refusal::Invalid(format!(
                "this needs level {} of the cluster, which is at level {}: see domain-ctl upgrade status",
                request.command.level(),
                self.level
            )));
        }
        match &request.command {
            Command::Cluster(command) => self.on_cluster(command, at_ms),
            Command::Domain(command) => self.on_domain(command, at_ms),
            Command::Node(command) => self.on_node(command, at_ms),
            Command::Volume(command) => self.on_volume(command, at_ms),
            Command::Replica(command) => self.on_replica(command, at_ms),
            Command::Snapshot(command) => self.on_snapshot(command, &request.cause),
            Command::Schedule(command) => self.on_schedule(command, at_ms),
            Command::Access(command) => self.on_access(command, &request.cause),
            Command::Job(command) => self.on_job(command, &request.cause),
            Command::Repository(command) => self.on_repository(command, &request.cause),
            Command::Far(command) => self.on_far(command, &request.cause),
            Command::Upkeep(command) => self.on_upkeep(command, &request.cause),
            Command::Owned(owner, command) => self.on_owned(owner, command, &request.cause),
            Command::Joining(command) => self.on_joining(command, at_ms),
            Command::Drill(command) => self.on_drill(command, &request.cause),
            Command::Nothing => Ok(Outcome::Unchanged(Answer::Done)),
        }
    }

    fn volume(&self, volume: VolumeId) -> Result<&VolumeRecord, Refusal> {
        self.volumes
            .get(&volume)
            .ok_or(Refusal::UnknownVolume(volume))
    }

    fn live_volume(&self, volume: VolumeId) -> Result<&VolumeRecord, Refusal> {
        let record = self.volumes.get(&volume).filter(|it| it.deletion.is_none());
        record.ok_or(Refusal::UnknownVolume(volume))
    }

    fn volume_mut(&mut self, volume: VolumeId) -> Result<&mut VolumeRecord, Refusal> {
        self.volumes
            .get_mut(&volume)
            .ok_or(Refusal::UnknownVolume(volume))
    }

    fn node_mut(&mut self, node: NodeId) -> Result<&mut NodeRecord, Refusal> {
        self.nodes.get_mut(&node).ok_or(Refusal::UnknownNode(node))
    }

    fn domain(&self, domain: DomainId) -> Result<&DomainRecord, Refusal> {
        self.domains
            .get(&domain)
            .ok_or(Refusal::UnknownDomain(domain))
    }

    /// The epoch after `epoch`, or a refusal when the numbers are used up.
    fn epoch_after(&self, epoch: Epoch) -> Result<Epoch, Refusal> {
        match epoch.number.checked_add(1) {
            Some(number) => Ok(Epoch {
                generation: self.generation.max(epoch.generation),
                number,
            }),
            None => Err(Refusal::Invalid(
                "the volume has used up its epochs: copy it to a new one".to_owned(),
            )),
        }
    }
}

/// The text, cut to [`Catalog::TEXT_BYTES_MAX`] bytes at a character's edge.
fn cut(text: &str) -> String {
    let mut end = text.len().min(Catalog::TEXT_BYTES_MAX);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text[..end].to_owned()
}

/// Refuses a name that is not 1 to 63 of `a-z 0-9 . _ -`, beginning with a letter or digit.
fn check_name(what: &str, name: &str) -> Result<(), Refusal> {
    let first_is_fine = name
        .bytes()
        .next()
        .is_some_and(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    let all_are_fine = name
        .bytes()
        .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"._-".contains(&byte));
    if first_is_fine && all_are_fine && name.len() <= Catalog::NAME_BYTES_MAX {
        return Ok(());
    }
    let shown = cut(name);
    Err(Refusal::Invalid(format!(
        "{what} name {shown:?}: use 1 to 63 of a-z 0-9 . _ - and begin with a letter or digit"
    )))
}
