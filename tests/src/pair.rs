//! Two clusters for far copies. Each calls the other by the name of its field here.

use crate::bridge::Bridge;
use crate::cluster::config::Timing;
use crate::cluster::{Cluster, Node, Options};
use crate::{http, patience};
use isthmus_api::Protection;
use std::fs;
use std::time::Duration;

/// Long enough for a lost link to be noticed and for a transfer to be retried, on a busy machine.
pub const WITHIN: Duration = Duration::from_secs(90);

/// Two clusters whose data nodes serve HTTPS.
pub struct Pair {
    /// The one with the volumes.
    pub near: Cluster,
    /// The one that begins empty.
    pub far: Cluster,
}

impl Pair {
    /// Starts both, and does not pair them.
    #[must_use]
    pub fn start_apart(options: &Options) -> Pair {
        Pair::start_named(options, Node::DATA.map(Node::domain))
    }

    /// Starts both, and pairs them. The far one calls its sites `east` and `west`.
    #[must_use]
    pub fn start_in_regions(options: &Options) -> Pair {
        let pair = Pair::start_named(options, ["east", "west"]);
        pair.join(&[], &[]);
        pair
    }

    fn start_named(options: &Options, far_sites: [&str; 2]) -> Pair {
        let near = Options {
            https: true,
            timing: Timing::USUAL,
            ..options.clone()
        };
        let far = Options {
            volumes: Vec::new(),
            is_second: true,
            ..near.clone()
        };
        let mut pair = Pair {
            near: Cluster::lay_out(&near),
            far: Cluster::lay_out(&far),
        };
        for node in Node::ALL {
            let file = pair.far.folder().join(format!("{}.toml", node.name()));
            let mut text = fs::read_to_string(&file).expect("it was laid out");
            for (old, new) in Node::DATA.into_iter().zip(far_sites) {
                text = text.replace(old.domain(), new);
            }
            fs::write(file, text).expect("the cluster's folder can be written");
            pair.near.start_node(node);
            pair.far.start_node(node);
        }
        pair.near.until_ready(&near);
        pair.far.until_ready(&far);
        pair
    }

    /// Starts both, and pairs them.
    #[must_use]
    pub fn start(options: &Options) -> Pair {
        let pair = Pair::start_apart(options);
        pair.join(&[], &[]);
        pair
    }

    /// Starts both, and pairs them so that all their traffic crosses the bridge.
    ///
    /// # Panics
    /// When no port is free.
    #[must_use]
    pub fn start_across(options: &Options, bridge: &mut Bridge) -> Pair {
        let pair = Pair::start_apart(options);
        let mut flags = |side, cluster: &Cluster, flag: &str| {
            Node::DATA.map(|node| {
                let entrance = bridge.entrance(side, cluster.addresses(node).https());
                format!("{flag}=https://{}", entrance.expect("a port is free"))
            })
        };
        let (own, far) = (
            flags(0, &pair.near, "--own-address"),
            flags(1, &pair.far, "--address"),
        );
        pair.join(&[&far[0], &far[1]], &[&own[0], &own[1]]);
        pair
    }

    /// Pairs them, with more flags for `create peer-token` and for `create peer`. Returns the token's file.
    ///
    /// # Panics
    /// When either command fails.
    #[track_caller]
    pub fn join(&self, token_flags: &[&str], peer_flags: &[&str]) -> String {
        let token = self
            .far
            .done(&[&["create", "peer-token", "--name", "near"], token_flags].concat());
        let file = self.near.folder().join("peer-token").display().to_string();
        fs::write(&file, token).expect("the cluster's folder can be written");
        self.near.done(
            &[
                &["create", "peer", "far", "--token-file", &file],
                peer_flags,
            ]
            .concat(),
        );
        file
    }
}

impl Cluster {
    /// A protection, as the first node that runs has it.
    #[must_use]
    pub fn protection(&self, name: &str) -> Option<Protection> {
        let node = Node::ALL.into_iter().find(|node| self.runs(*node))?;
        http::get(
            self.addresses(node).api(),
            &format!("/v1/protections/{name}"),
        )
        .ok()
    }

    /// Waits until a protection meets a condition.
    ///
    /// # Panics
    /// When it does not within [`WITHIN`].
    #[track_caller]
    pub fn until_protection(&self, name: &str, holds: impl Fn(&Protection) -> bool) -> Protection {
        let mut last = None;
        let found = patience::within(WITHIN, || {
            last = self.protection(name);
            last.clone().filter(&holds)
        });
        let Some(found) = found else {
            let peers = self.domain_ctl(&["get", "peers", "-o", "json"]).out;
            panic!("not within {WITHIN:?}: {last:#?}\n{peers}");
        };
        found
    }
}
