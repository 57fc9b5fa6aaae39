//! The far cluster of `--far`: its folder, its pairing with the quickstart cluster, and the first protection.
//!
//! Each step is skipped if it was done before, so a later start keeps the roles as the user left them.

use crate::quickstart::folder::{self, FAR, Folder, STRETCHED};
use crate::quickstart::ports::{self, PortOptions};
use crate::quickstart::ready::{self, POLL_PERIOD, change, read};
use crate::quickstart::{Volume, api_url, command, node_line, strays};
use anyhow::{Context, ensure};
use isthmus_api::{
    ChangePeer, CreatePeer, CreatePeerToken, CreateProtection, Peer, Protection, ProtectionPlan,
    endpoints,
};
use isthmus_config::Config;
use std::path::{Path, PathBuf};
use std::slice;
use std::time::{Duration, Instant};

const PROTECTION: &str = "demo";
const EVERY_SECONDS: u64 = 10;

/// The far cluster's folder, held by this process, and its only node.
pub struct Far {
    folder: Folder,
    root: PathBuf,
    config: Config,
}

impl Far {
    /// Opens or makes its folder inside the quickstart folder.
    ///
    /// # Errors
    /// One line that names the folder or the file.
    pub fn open(data_dir: &Path, ports: &PortOptions) -> anyhow::Result<Far> {
        let root = data_dir.join(FAR.name);
        let folder = folder::open(&root, &FAR)?;
        let config = folder.configs(|_, had| ports.of_far(had))?.pop();
        let config = config.context("the far cluster has no node")?;
        Ok(Far {
            folder,
            root,
            config,
        })
    }

    /// The first of the ports that `--far` needs.
    pub fn port_base(&self) -> u16 {
        self.config.listen.api.port()
    }

    /// Checks its ports, and writes its files.
    ///
    /// # Errors
    /// One line that names the port or the file.
    pub fn prepare(&self) -> anyhow::Result<()> {
        let configs = slice::from_ref(&self.config);
        ports::check_free(configs, &self.root)?;
        self.folder.write(configs)
    }

    /// Its node's name among the child processes.
    pub fn child(&self) -> String {
        format!("{}/{}", FAR.name, self.config.node)
    }

    /// Stops its node if the user has started that again by hand.
    ///
    /// # Errors
    /// The node still runs.
    pub async fn stop_stray(&self) -> anyhow::Result<()> {
        strays::stop(&self.root, slice::from_ref(&self.config)).await
    }

    /// Its pairing with the cluster of these nodes.
    pub fn pairing(&self, near: &[Config]) -> Pairing {
        Pairing {
            near: End::of(near),
            far: End::of(slice::from_ref(&self.config)),
        }
    }

    /// Its part of the greeting.
    pub fn greeting(&self, volume: &str, protections: &[Protection]) -> String {
        let mut text = format!(
            "The far cluster, whose copies take no clients until a failover or a relocation:\n{}",
            node_line(&self.config, volume)
        );
        for it in protections {
            let pace =
                (it.plan.every_seconds).map_or_else(String::new, |it| format!(", every {it} s"));
            text.push_str(&format!(
                "  protection {}: {}{pace}\n",
                it.name,
                it.volumes.join(", ")
            ));
        }
        text
    }

    /// Commands to try. `control` runs `domain-ctl` at the quickstart cluster.
    pub fn hints(&self, control: &str) -> String {
        let (program, api) = (command("domain-ctl"), api_url(&self.config));
        format!(
            "  {control}get protections\n  {program} --api {api} drill --protection {PROTECTION}\n"
        )
    }
}

/// A reminder, if the folder has a far cluster that was not asked for this time.
pub fn left_out(data_dir: &Path) -> String {
    match data_dir.join(FAR.name).exists() {
        true => {
            "The far cluster is not started, so its copies fall behind: add --far to start it.\n"
                .to_owned()
        }
        false => String::new(),
    }
}

/// Both clusters' addresses.
pub struct Pairing {
    near: End,
    far: End,
}

impl Pairing {
    /// Waits for the far cluster, pairs with it, and protects the volumes. Returns the quickstart cluster's protections.
    ///
    /// # Errors
    /// One line: the step that did not succeed within the time.
    pub fn make(&self, volumes: &[Volume], within: Duration) -> anyhow::Result<Vec<Protection>> {
        let end = Instant::now() + within;
        ready::make(slice::from_ref(&self.far.api), &[], within).context("the far cluster")?;
        self.pair(end).context("can't pair with the far cluster")?;
        retry(end, || self.protect(volumes)).context("can't protect the volumes")
    }

    fn pair(&self, end: Instant) -> anyhow::Result<()> {
        let (near, far) = (&self.near, &self.far);
        let (there, here) = retry(end, || Ok((near.peer(far)?, far.peer(near)?)))?;
        if let (Some(there), Some(here)) = (&there, &here) {
            retry(end, || near.follow_ports(there, far))?;
            return retry(end, || far.follow_ports(here, near));
        }
        let wanted = CreatePeerToken {
            name: Some(here.map_or_else(|| STRETCHED.name.to_owned(), |it| it.name)),
            ..CreatePeerToken::default()
        };
        let created = retry(end, || {
            change(&far.api, &endpoints::create_peer_token(&wanted))
        })?;
        let wanted = CreatePeer {
            name: there.map_or_else(|| FAR.name.to_owned(), |it| it.name),
            token: created.token,
            ..CreatePeer::default()
        };
        // The nodes may not have reported their HTTPS addresses yet.
        retry(end, || change(&near.api, &endpoints::create_peer(&wanted))).map(drop)
    }

    fn protect(&self, volumes: &[Volume]) -> anyhow::Result<Vec<Protection>> {
        let existing = self.near.protections()?;
        if !existing.is_empty() || !self.far.protections()?.is_empty() {
            return Ok(existing);
        }
        let wanted = CreateProtection {
            name: PROTECTION.to_owned(),
            peer: self.near.peer(&self.far)?.context("the peer is gone")?.name,
            plan: ProtectionPlan {
                every_seconds: Some(EVERY_SECONDS),
                volumes: volumes.iter().map(|it| it.name.clone()).collect(),
                ..ProtectionPlan::default()
            },
            reason: String::new(),
        };
        Ok(vec![change(
            &self.near.api,
            &endpoints::create_protection(&wanted),
        )?])
    }
}

/// One of the two clusters.
struct End {
    cluster_id: String,
    api: String,
    https: Vec<String>,
}

impl End {
    fn of(configs: &[Config]) -> End {
        let https = configs.iter().filter_map(|it| it.listen.https);
        End {
            cluster_id: configs[0].cluster.id.to_string(),
            api: api_url(&configs[0]),
            https: https.map(|address| format!("https://{address}")).collect(),
        }
    }

    /// This cluster's record of the other one.
    fn peer(&self, other: &End) -> anyhow::Result<Option<Peer>> {
        let list = read(&self.api, &endpoints::list_peers())?;
        ensure!(list.observed.confirmed, "kvdb has no majority");
        Ok(list
            .items
            .into_iter()
            .find(|it| it.cluster_id == other.cluster_id))
    }

    fn protections(&self) -> anyhow::Result<Vec<Protection>> {
        Ok(read(&self.api, &endpoints::list_protections())?.items)
    }

    /// A new `--far-port-base` moves both clusters at once, so neither could tell the other.
    fn follow_ports(&self, peer: &Peer, other: &End) -> anyhow::Result<()> {
        if other.https.iter().any(|it| peer.addresses.contains(it)) {
            return Ok(());
        }
        let wanted = ChangePeer {
            addresses: Some(other.https.clone()),
            ..ChangePeer::default()
        };
        change(&self.api, &endpoints::change_peer(&peer.name, &wanted)).map(drop)
    }
}

fn retry<T>(end: Instant, mut step: impl FnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    loop {
        match step() {
            Err(_) if Instant::now() < end => std::thread::sleep(POLL_PERIOD * 4),
            outcome => return outcome,
        }
    }
}
