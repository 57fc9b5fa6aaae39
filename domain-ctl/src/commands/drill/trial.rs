//! What a drill does to each volume: clone it, open the clone at the site, read or check it.

use super::check::{Check, Subject};
use super::point::Point;
use super::reading::Reader;
use super::report::Finding;
use super::run::{LABEL, Run};
use super::site::Site;
use super::tunnel::Tunnel;
use super::{device, interruption};
use crate::client::Client;
use crate::failure::Failure;
use crate::output;
use isthmus_api::{
    ChangedBlocksQuery, CloneVolume, ImageState, LabelVolume, NewVolume, OnPeerLoss, Volume,
    endpoints,
};
use isthmus_attach::nbd;
use std::time::{Duration, Instant};

/// How long the site may take to have the point, or to open one clone.
const READY_WITHIN: Duration = Duration::from_secs(10);

/// All that the volumes of one drill share.
pub struct Trial<'a> {
    /// The cluster.
    pub client: &'a Client,
    /// Where the clones are served.
    pub site: &'a Site,
    /// The way there, if it needs TLS.
    pub tunnel: Option<&'a Tunnel>,
    /// What is cloned.
    pub point: &'a Point,
    /// Who names the clones.
    pub run: &'a Run,
    /// The user's check; without one, all data is read.
    pub check: Option<&'a Check>,
}

/// A clone that the site serves, and will until this is dropped.
struct Served {
    nbd: String,
    device: Option<String>,
    _reader: Option<Reader>,
}

impl Trial<'_> {
    /// Serves all clones before the first check, so that a check can use several.
    pub fn of_all(&self) -> Vec<Finding> {
        let mut patience = READY_WITHIN;
        let mut all = Vec::new();
        for volume in &self.point.volumes {
            let mut finding = Finding::new(&volume.name);
            let begun = Instant::now();
            let held = interruption::persist(patience, || self.held_bytes(volume));
            // A site that lacks all of them is waited for once.
            if held.is_err() {
                patience = patience.saturating_sub(begun.elapsed());
            }
            let served = held.and_then(|bytes| self.serve(volume, bytes, &mut finding));
            output::show_progress("");
            all.push((finding, served));
        }
        let judge = |(finding, served): &mut (Finding, Result<Served, String>)| {
            let outcome = match (served, self.check) {
                (Ok(served), Some(check)) => self.run_check(check, served, finding),
                (Ok(_), None) => Ok(()),
                (Err(problem), _) => Err(problem.clone()),
            };
            finding.passed = outcome.is_ok();
            finding.problem = outcome.err();
        };
        all.iter_mut().for_each(judge);
        all.into_iter().map(|(finding, _)| finding).collect()
    }

    /// About how much data the site has of a volume's snapshot. An old point is no proof if the site has fallen behind since.
    fn held_bytes(&self, volume: &Volume) -> Result<u64, String> {
        let (site, name) = (&self.site.name, &volume.name);
        if !self.look(name)?.in_sync.iter().any(|it| self.site.has(it)) {
            return Err(format!(
                "it is not in sync at {site}: see domain-ctl explain volume {name}"
            ));
        }
        let point = &self.point.snapshot;
        let found = self.client.call(&endpoints::get_snapshot(point));
        let snapshot = found.map_err(Failure::into_words)?.snapshot;
        let member = snapshot.volumes.iter().find(|it| it.id == volume.id);
        let held = member.filter(|member| {
            (member.replicas.iter()).any(|it| it.domain == *site && it.state == ImageState::Held)
        });
        held.map(|it| it.used_bytes.unwrap_or(0)).ok_or_else(|| {
            format!("{site} lacks the snapshot: see domain-ctl describe snapshot {point}")
        })
    }

    fn serve(&self, volume: &Volume, bytes: u64, finding: &mut Finding) -> Result<Served, String> {
        let clone = self.make_clone(volume).map_err(Failure::into_words)?;
        let (node, address) =
            (self.site.entrance(&clone)).ok_or("no node of the site can be reached")?;
        let open = || {
            let opened = match self.tunnel {
                Some(tunnel) => tunnel.open(node, address, &clone.name),
                None => nbd::open(address, &clone.name),
            };
            Reader::new(opened.map_err(|error| error.to_string())?)
        };
        let mut reader = interruption::persist(READY_WITHIN, open)?;
        (finding.clone, finding.bytes) = (Some(clone.name.clone()), Some(reader.bytes));
        self.note_primary(finding)?;
        if self.check.is_none() {
            let read = self.read_all(&mut reader, &volume.name, bytes);
            finding.read_bytes = Some(reader.read_bytes);
            read?;
        }
        let nbd = match self.tunnel {
            Some(tunnel) => (tunnel.uri(node, address, &clone.name))
                .map_err(|error| format!("can't make a socket for the check in TMPDIR: {error}"))?,
            None => format!("nbd://{address}/{}", clone.name),
        };
        let (device, _reader) = match self.check.is_some_and(Check::needs_device) {
            false => (None, Some(reader)),
            true => {
                // A volume that has a client is not attached.
                drop(reader);
                let node = (self.site.own_node()).ok_or("no node of the site runs here")?;
                (Some(device::attach(&clone.name, node)?), None)
            }
        };
        Ok(Served {
            nbd,
            device,
            _reader,
        })
    }

    fn make_clone(&self, volume: &Volume) -> Result<Volume, Failure> {
        let reason = "drill".to_owned();
        let wanted = CloneVolume {
            name: self.run.clone_name(&volume.name, volume.id),
            from_snapshot: self.point.snapshot.clone(),
            from_volume: Some(volume.name.clone()),
            on_peer_loss: Some(OnPeerLoss::Degrade),
            preferred_domain: Some(self.site.name.clone()),
            reason: reason.clone(),
            ..CloneVolume::default()
        };
        let made = (self.client).call(&endpoints::create_volume(&NewVolume::Clone(wanted)))?;
        let labels = [(LABEL.to_owned(), Some(self.run.to_string()))].into();
        let request = endpoints::label_volume(&made.name, &LabelVolume { labels, reason });
        Ok(self.client.call(&request)?.volume)
    }

    /// Empty space is not read.
    fn read_all(&self, reader: &mut Reader, volume: &str, bytes: u64) -> Result<(), String> {
        let mut query = ChangedBlocksQuery {
            to: self.point.snapshot.clone(),
            from: None,
            offset: Some(0),
        };
        while query.offset.is_some() {
            let request = endpoints::get_changed_blocks(volume, &query);
            let page = self.client.call(&request).map_err(Failure::into_words)?;
            for range in page.ranges.iter().filter(|range| !range.zero) {
                reader.read_range(range, (volume, bytes))?;
            }
            interruption::heed()?;
            query.offset = page.next_offset;
        }
        Ok(())
    }

    fn run_check(
        &self,
        check: &Check,
        served: &Served,
        finding: &mut Finding,
    ) -> Result<(), String> {
        interruption::heed()?;
        let place = served.device.as_ref().unwrap_or(&served.nbd);
        output::tell(&format!("Checking {} on {place}\n", finding.name));
        let status = check.run(&Subject {
            volume: &finding.name,
            device: served.device.as_deref(),
            nbd: &served.nbd,
            run: &self.run.to_string(),
        })?;
        finding.check_exit_code = status.code();
        if !status.success() {
            return Err(format!("the check failed ({status})"));
        }
        // A device follows its primary, to the other site too.
        self.note_primary(finding)
    }

    /// An address proves nothing: nodes forward.
    fn note_primary(&self, finding: &mut Finding) -> Result<(), String> {
        let clone = finding.clone.as_deref().unwrap_or_default();
        let primary = interruption::persist(READY_WITHIN, || {
            let primary = self.look(clone)?.primary;
            primary.ok_or_else(|| "no node serves its clone".to_owned())
        })?;
        let primary = finding.node.insert(primary);
        match self.site.has(primary) {
            true => Ok(()),
            false => Err(format!(
                "its clone is served by {primary}, not at {}",
                self.site.name
            )),
        }
    }

    fn look(&self, volume: &str) -> Result<Volume, String> {
        let found = self.client.call(&endpoints::get_volume(volume));
        Ok(found.map_err(Failure::into_words)?.volume)
    }
}
