//! Peers: pairing with other clusters, and what they may do.

use super::listing::{self, Kind};
use super::login::prompt;
use super::repositories::secret_files;
use super::{several, some_of};
use crate::arguments::peers::{self, SetPeer};
use crate::arguments::{Deletion, Selection};
use crate::client::Client;
use crate::failure::Failure;
use crate::{output, timestamp};
use isthmus_api::{
    ApiError, ChangePeer, CreatePeer, CreatePeerToken, Peer, PeerLimit, ReasonQuery, Secret,
    endpoints, size,
};
use std::path::Path;

const PEERS: Kind<Peer> = Kind {
    headers: &[
        "NAME",
        "STATE",
        "PROTECTIONS",
        "VOLUMES",
        "MIN-RETENTION",
        "LIMIT",
        "AGE",
    ],
    name: |it| &it.name,
    row: |it, now_ms| {
        vec![
            it.name.clone(),
            state(it, now_ms),
            it.protections.len().to_string(),
            names_or_none(&it.volumes),
            retention(it),
            rate(it.bytes_per_second_max.unwrap_or(0)),
            timestamp::age(now_ms, it.created_ms),
        ]
    },
    wide: &[
        ("CLUSTER-ID", |it, _| it.cluster_id.clone()),
        ("ADDRESSES", |it, _| it.addresses.join(",")),
    ],
    labels: None,
    missing: |name| {
        let error = ApiError::new(format!("peer {name} not found"));
        Failure::Refused(error.next("`domain-ctl get peers` lists them"))
    },
};

/// `get peers [NAME…]`.
pub fn get(client: &Client, wanted: &Selection) -> Result<(), Failure> {
    let mut list = client.call(&endpoints::list_peers())?;
    PEERS.select(&mut list.items, &wanted.names)?;
    output::print(&list, |list| {
        let mut text = PEERS.table(&list.items, list.observed.at_ms);
        for peer in &list.items {
            text.extend(
                peer.problems
                    .iter()
                    .map(|it| format!("{}: {it}\n", peer.name)),
            );
        }
        text
    })
}

/// `describe peer NAME`.
pub fn describe(client: &Client, name: &str) -> Result<(), Failure> {
    let list = client.call(&endpoints::list_peers())?;
    output::print(&PEERS.find(list.items, name)?, |peer| {
        let lines = [
            ("Name", peer.name.clone()),
            ("Cluster ID", peer.cluster_id.clone()),
            ("State", state(peer, list.observed.at_ms)),
            ("Paired", timestamp::to_the_second(peer.created_ms)),
            ("Addresses", peer.addresses.join(", ")),
            ("May create", names_or_none(&peer.volumes)),
            ("Min retention", retention(peer)),
            ("Limits", limits(peer)),
            ("Limit now", rate(peer.bytes_per_second_max.unwrap_or(0))),
            ("Protections", names_or_none(&peer.protections)),
        ];
        let problems = peer.problems.iter().map(|it| ("Problem", it.clone()));
        listing::fields(lines.into_iter().chain(problems))
    })
}

/// `create peer-token`. Only the token goes to standard output.
pub fn create_token(client: &Client, wanted: peers::CreatePeerToken) -> Result<(), Failure> {
    let made = client.call(&endpoints::create_peer_token(&CreatePeerToken {
        name: wanted.name,
        volumes: without_none(wanted.terms.volumes, "--volumes")?,
        min_retention_seconds: wanted.terms.min_retention,
        addresses: wanted.addresses,
        reason: wanted.terms.reason,
    }))?;
    output::complain(&format!(
        "This token pairs one cluster with this one, until {}. It is shown only once; keep it secret.\n\
         At the other cluster, run: domain-ctl create peer NAME --token-file FILE",
        timestamp::to_the_second(made.expires_ms)
    ));
    output::print(&made, |made| format!("{}\n", made.token.0))
}

/// `create peer NAME --token-file FILE`.
pub fn create(client: &Client, wanted: peers::CreatePeer) -> Result<(), Failure> {
    let volumes = without_none(wanted.terms.volumes, "--volumes")?;
    let token = match wanted.token_file == Path::new("-") && prompt::is_possible() {
        true => {
            Secret(prompt::secret("Token: ").map_err(|why| Failure::Refused(ApiError::new(why)))?)
        }
        false => secret_files::peer_token(&wanted.token_file)?,
    };
    let made = client.call(&endpoints::create_peer(&CreatePeer {
        name: wanted.name,
        token,
        volumes,
        min_retention_seconds: wanted.terms.min_retention,
        own_addresses: wanted.own_addresses,
        reason: wanted.terms.reason,
    }))?;
    output::print(&made, |Peer { name, .. }| {
        format!(
            "Peer {name} created successfully\n\
             To copy volumes to it: domain-ctl create protection NAME --peer {name} --volume VOLUME --every 30s\n"
        )
    })
}

/// `set peer NAME …`.
pub fn change(client: &Client, wanted: SetPeer) -> Result<(), Failure> {
    let mut change = ChangePeer {
        volumes: without_none(wanted.terms.volumes, "--volumes")?,
        min_retention_seconds: wanted.terms.min_retention,
        limits: new_limits(wanted.limits)?,
        time_zone: wanted.time_zone,
        addresses: without_none(wanted.addresses, "--address")?,
        reason: String::new(),
    };
    if change == ChangePeer::default() {
        return Err(Failure::Usage(
            "give a setting to change, such as --limit 50MiB/s".to_owned(),
        ));
    }
    change.reason = wanted.terms.reason;
    let changed = client.call(&endpoints::change_peer(&wanted.name, &change))?;
    output::print(&changed, |peer| {
        let mut text = format!("Peer {} changed successfully\n", peer.name);
        if change.limits.is_some() || change.time_zone.is_some() {
            text.push_str(&format!("Limits: {}\n", limits(peer)));
        }
        text
    })
}

/// `delete peer NAME…`.
pub fn delete(client: &Client, wanted: &Deletion) -> Result<(), Failure> {
    let why = ReasonQuery::new(&wanted.reason);
    several::delete("peers", &wanted.which, |name| {
        let gone = client.call(&endpoints::delete_peer(name, &why))?;
        output::print(&gone, |gone| {
            let mut text = format!("Peer {} deleted successfully\n", gone.name);
            if !gone.protections.is_empty() {
                text.push_str(&format!(
                "These protections keep their volumes and points, and resume if the peer is paired again: {}\n",
                some_of(&gone.protections)
            ));
            }
            text
        })
    })
}

/// `50 MiB/s`, or `none` for 0.
pub fn rate(bytes_per_second: u64) -> String {
    match bytes_per_second {
        0 => "none".to_owned(),
        _ => size::format(bytes_per_second) + "/s",
    }
}

/// The word `none` stands for the empty list.
fn without_none(given: Option<Vec<String>>, flag: &str) -> Result<Option<Vec<String>>, Failure> {
    match given {
        Some(all) if all == ["none"] => Ok(Some(Vec::new())),
        Some(all) if all.iter().any(|it| it == "none") => Err(Failure::Usage(format!(
            "{flag} none can't be combined with other values"
        ))),
        given => Ok(given),
    }
}

fn new_limits(mut given: Vec<PeerLimit>) -> Result<Option<Vec<PeerLimit>>, Failure> {
    if given.iter().filter(|it| it.minutes.is_none()).count() > 1 {
        return Err(Failure::Usage(
            "only one --limit can be without hours; write the others as in 08:00-18:00=10MiB/s"
                .to_owned(),
        ));
    }
    let is_given = !given.is_empty();
    given.retain(|it| *it != PeerLimit::default());
    Ok(is_given.then_some(given))
}

fn limits(peer: &Peer) -> String {
    let clock = |minute: u16| format!("{:02}:{:02}", minute / 60, minute % 60);
    let each = peer.limits.iter().map(|it| {
        let rate = rate(it.bytes_per_second_max);
        match it.minutes {
            Some([from, to]) => {
                format!("{rate} at {}-{} {}", clock(from), clock(to), peer.time_zone)
            }
            None => rate,
        }
    });
    match peer.limits.is_empty() {
        true => "none".to_owned(),
        false => Vec::from_iter(each).join(", "),
    }
}

fn state(peer: &Peer, now_ms: u64) -> String {
    match (peer.unreachable_since_ms, peer.has_answered) {
        (Some(since_ms), _) => format!("unreachable for {}", timestamp::age(now_ms, since_ms)),
        (None, true) => "reachable".to_owned(),
        (None, false) => "no answer yet".to_owned(),
    }
}

fn retention(peer: &Peer) -> String {
    match peer.min_retention_seconds {
        0 => "none".to_owned(),
        seconds => isthmus_notation::duration::interval(seconds),
    }
}

fn names_or_none(names: &[String]) -> String {
    match names {
        [] => "none".to_owned(),
        _ => names.join(","),
    }
}
