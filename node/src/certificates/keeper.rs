//! What a node shows, trusts and can sign with, and the one way in which that changes.

use super::files;
use super::keyring::Keyring;
use super::time::{ClusterTime, Now};
use crate::prerequisites;
use anyhow::{Context, anyhow, ensure};
use isthmus_api::expiry::RotationRuntime;
use isthmus_api::timestamp::to_the_second;
use isthmus_api::{SeenEvent, SeenKind};
use isthmus_config::Config;
use isthmus_kvdb::Kvdb;
use isthmus_transport::visitors::VisitorTls;
use isthmus_transport::{Certificate, CertificateFiles, Contents, Identity};
use isthmusd_admin::certificates::key_id::key_id;
use isthmusd_data_path::clock::now_ms;
use isthmusd_data_path::peers::Outlet;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

/// Events that a node remembers.
const EVENTS_MAX: usize = 16;

/// Keeps a node's certificates.
pub struct Keeper {
    pub(super) config: Config,
    pub(super) files: CertificateFiles,
    pub(super) kvdb: Kvdb,
    pub(super) outlet: Outlet,
    visitors: VisitorTls,
    pub(super) state: Mutex<State>,
}

/// An identity that is in force.
pub(super) struct InForce {
    pub identity: Identity,
    /// The authorities above its certificate, its issuer first.
    pub issuers: Vec<Certificate>,
    /// Those that it trusts, and those in its chain.
    pub known: Vec<Certificate>,
}

#[derive(Clone)]
pub(super) struct State {
    pub in_force: Arc<InForce>,
    pub keys: Arc<Keyring>,
    pub time: ClusterTime,
    /// Why the files are not in force.
    pub refusal: Option<String>,
    /// Why the last renewal failed.
    pub unrenewed: Option<String>,
    /// Why the new certificate could not be stored.
    pub unwritten: Option<String>,
    pub rotation: Option<RotationRuntime>,
    /// When a key was last kept for a rotation that is to begin.
    pub prepared: Instant,
    pub renewals: u64,
    pub events: VecDeque<SeenEvent>,
}

impl Keeper {
    /// Reads the node's files. Nothing is in force before [`Keeper::begin`].
    ///
    /// # Errors
    /// The file, and what is wrong with it.
    pub fn new(
        config: &Config,
        kvdb: &Kvdb,
        outlet: &Outlet,
        visitors: &VisitorTls,
    ) -> anyhow::Result<Arc<Keeper>> {
        let files = prerequisites::certificates(config);
        let (cluster, node) = (config.cluster.id.0, config.node_id());
        let identity = Identity::new(&files, Contents::read(&files)?, cluster, node)?;
        let state = State {
            in_force: Arc::new(InForce::new(identity)),
            keys: Arc::new(
                Keyring::default()
                    .reread(&files.authority)
                    .unwrap_or_default(),
            ),
            time: ClusterTime::new(Instant::now()),
            refusal: None,
            unrenewed: None,
            unwritten: None,
            rotation: None,
            prepared: Instant::now(),
            renewals: 0,
            events: VecDeque::new(),
        };
        Ok(Arc::new(Keeper {
            config: config.clone(),
            files,
            kvdb: kvdb.clone(),
            outlet: outlet.clone(),
            visitors: visitors.clone(),
            state: Mutex::new(state),
        }))
    }

    /// Gives the listeners what was read here: they have read the files at other moments.
    ///
    /// # Errors
    /// TLS can't be set up with it.
    pub fn begin(&self) -> anyhow::Result<()> {
        self.keep_time();
        self.show(&self.in_force().identity)
    }

    /// Tells the transport the cluster's time.
    pub(super) fn keep_time(&self) {
        let (catalog, Some(transport)) = (self.kvdb.catalog(), self.outlet.transport()) else {
            return;
        };
        let counted = || catalog.nodes.iter().filter(|(_, it)| !it.is_diskless);
        let me = self.config.node_id();
        let near = counted().filter(|(id, _)| **id == me || transport.connected(**id).is_some());
        let has_majority = near.count() * 2 > counted().count();
        let agreed_ms = catalog.access.agreed_ms;
        (self.state.lock().time).hear(Instant::now(), agreed_ms, has_majority);
        let now = self.now();
        transport.set_agreed_time(if agreed_ms == 0 { 0 } else { now.judged });
    }

    /// The time by which certificates expire, in seconds since 1970.
    pub fn judged_seconds(&self) -> u64 {
        self.now().judged
    }

    pub(super) fn now(&self) -> Now {
        let state = self.state.lock();
        let own_end = state.in_force.identity.validity.end_seconds;
        state.time.at(Instant::now(), now_ms(), own_end)
    }

    pub(super) fn snapshot(&self) -> State {
        self.state.lock().clone()
    }

    pub(super) fn in_force(&self) -> Arc<InForce> {
        Arc::clone(&self.state.lock().in_force)
    }

    pub(super) fn keys(&self) -> Arc<Keyring> {
        Arc::clone(&self.state.lock().keys)
    }

    /// Does work that may wait for the disk.
    pub(super) async fn on_disk<T: Send + 'static>(
        self: &Arc<Keeper>,
        work: impl FnOnce(&Keeper) -> anyhow::Result<T> + Send + 'static,
    ) -> anyhow::Result<T> {
        let keeper = Arc::clone(self);
        tokio::task::spawn_blocking(move || work(&keeper)).await?
    }

    pub(super) fn reread_keys(&self) -> std::io::Result<Arc<Keyring>> {
        let keys = Arc::new(self.keys().reread(&self.files.authority)?);
        self.state.lock().keys = Arc::clone(&keys);
        Ok(keys)
    }

    /// Puts the files in force if they have changed.
    ///
    /// # Errors
    /// What is wrong with them. What was in force stays.
    pub(super) fn reload(&self) -> anyhow::Result<()> {
        let contents = Contents::read(&self.files)?;
        if contents != self.in_force().identity.contents {
            self.adopt(self.examine(contents)?, "its files were replaced")?;
        }
        self.reread_keys()?;
        Ok(())
    }

    /// Edits the certificate's file or the authority's, and puts the result in force.
    ///
    /// # Errors
    /// The result would not be usable, or can't be written. Nothing has changed then.
    pub(super) fn change(&self, why: &str, edit: impl FnOnce(&mut Contents)) -> anyhow::Result<()> {
        let _lock = files::lock(&self.files.authority)?;
        self.reload()?;
        let before = self.in_force();
        let (before, mut after) = (&before.identity.contents, before.identity.contents.clone());
        edit(&mut after);
        let (path, text) = match (after.authority == before.authority, after == *before) {
            (_, true) => return Ok(()),
            (true, false) => (&self.files.certificate, after.certificate.clone()),
            (false, false) => (&self.files.authority, after.authority.clone()),
        };
        let identity = self.examine(after)?;
        files::write_certificates(path, &String::from_utf8(text)?)?;
        self.adopt(identity, why)
    }

    /// What this node would be with these files, if its peers would accept that.
    pub(super) fn examine(&self, contents: Contents) -> anyhow::Result<Identity> {
        let (cluster, node) = (self.config.cluster.id.0, self.config.node_id());
        let identity = Identity::new(&self.files, contents, cluster, node)?;
        // If the clock is outside its dates, that has not looked at the issuer.
        ensure!(
            identity.vouches_for(&identity.chain, cluster, node),
            "{}: other nodes would refuse it: it must come from an authority in {}, for server and client authentication",
            self.files.certificate.display(),
            self.files.authority.display()
        );
        // An expired certificate must not keep the node from trusting the authority of its next one.
        if identity.chain == self.in_force().identity.chain {
            return Ok(identity);
        }
        let (now, validity) = (self.now(), identity.validity);
        let file = self.files.certificate.display();
        ensure!(
            now.judged <= validity.end_seconds,
            "{file}: expired at {}",
            to_the_second(validity.end_seconds * 1000)
        );
        ensure!(
            validity.begin_seconds <= now.judged.max(now.wall),
            "{file}: is not valid until {}",
            to_the_second(validity.begin_seconds * 1000)
        );
        let checked = identity.check_at(now.judged.max(validity.begin_seconds));
        checked.map_err(|error| anyhow!("{file}: other nodes would refuse it: {error}"))?;
        Ok(identity)
    }

    fn adopt(&self, identity: Identity, why: &str) -> anyhow::Result<()> {
        self.show(&identity)?;
        let end = to_the_second(identity.validity.end_seconds * 1000);
        let reason = format!("{why}; its certificate is valid until {end}");
        tracing::info!(reason, "certificates changed");
        self.state.lock().in_force = Arc::new(InForce::new(identity));
        self.note(SeenKind::CertificateChanged, &self.config.node, reason);
        Ok(())
    }

    fn show(&self, identity: &Identity) -> anyhow::Result<()> {
        let transport = self.outlet.transport().context("the node is starting")?;
        transport.adopt(identity)?;
        Ok(self.visitors.adopt(identity)?)
    }

    /// Remembers an event.
    pub(super) fn note(&self, kind: SeenKind, subject: &str, reason: String) {
        let (at_ms, events) = (now_ms(), &mut self.state.lock().events);
        if events.len() == EVENTS_MAX {
            events.pop_front();
        }
        events.push_back(SeenEvent {
            at_ms,
            from: self.config.node.clone(),
            kind,
            subject: subject.to_owned(),
            since_ms: at_ms,
            reason,
        });
    }
}

impl InForce {
    fn new(identity: Identity) -> InForce {
        let known = [&identity.authorities, &identity.chain[1..]].concat();
        let issuers = identity.chain[0]
            .ancestors(&known)
            .into_iter()
            .cloned()
            .collect();
        InForce {
            identity,
            issuers,
            known,
        }
    }

    /// The node's own certificate.
    pub fn own(&self) -> &Certificate {
        &self.identity.chain[0]
    }

    /// Names the key that has signed it.
    pub fn issuer_key(&self) -> String {
        self.issuers.first().map(key_id).unwrap_or_default()
    }
}
