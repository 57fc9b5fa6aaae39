//! The names and addresses by which clients know a node, and which its certificate therefore needs.

use crate::Config;
use std::collections::BTreeSet;
use std::net::IpAddr;

const NAMES_MAX: usize = 32;

impl Config {
    /// `[tls] names` and, if the node serves clients over TLS, its own addresses.
    #[must_use]
    pub fn hosts(&self) -> BTreeSet<String> {
        let mut hosts = self.named_hosts();
        for listener in [self.listen.https, self.listen.nbds].into_iter().flatten() {
            let addresses = [listener.ip(), self.this_member().peer_address.ip()];
            let definite = addresses.iter().filter(|it| !it.is_unspecified());
            hosts.extend(definite.map(IpAddr::to_string));
            hosts.extend(["localhost", "127.0.0.1"].map(str::to_owned));
        }
        hosts
    }

    /// `[tls] names`, spelled as in a certificate.
    #[must_use]
    pub fn named_hosts(&self) -> BTreeSet<String> {
        let spelled = |name: &String| match name.parse::<IpAddr>() {
            Ok(address) => address.to_string(),
            Err(_) => name.to_ascii_lowercase(),
        };
        self.tls.names.iter().map(spelled).collect()
    }

    pub(crate) fn check_hosts(&self, problems: &mut Vec<String>) {
        if self.tls.names.len() > NAMES_MAX {
            problems.push(format!("tls.names: list at most {NAMES_MAX} names"));
        }
        for name in self.named_hosts() {
            if name.parse::<IpAddr>().is_err() && !is_host_name(&name) {
                problems.push(format!(
                    "tls.names: {name:?} is not valid: use an IP address, or a host name that has no port or wildcard and does not end in .isthmus"
                ));
            }
        }
    }
}

fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..64).contains(&label.len())
            && label.trim_matches('-') == label
            && label
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let last = name.rsplit('.').next().unwrap_or_default();
    name.len() <= 253
        && name.split('.').all(is_label)
        && !name.ends_with(".isthmus")
        && !last.bytes().all(|byte| byte.is_ascii_digit())
}
