//! Which tokens the cluster warns of, and in which words. Pure.

use crate::certificates::warnings::EXPIRING_SECONDS;
use isthmus_api::timestamp::to_the_second;
use isthmus_catalog::{Access, AccessRole, Credential, CredentialKind, Fingerprint};
use std::collections::BTreeMap;

/// A token that is valid now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Token {
    /// Its holder.
    pub name: String,
    /// The first 12 hex digits of its digest.
    pub id: String,
    /// Until it expires.
    pub seconds_left: u64,
    /// The warning and its next step; none if the token does not expire soon, or has a successor.
    pub warning: Option<(String, String)>,
}

/// At most `count_max` valid tokens at `now`, in seconds since 1970: those with a warning first, then those that expire first.
pub fn valid(access: &Access, now: u64, count_max: usize) -> Vec<Token> {
    let tokens = Vec::from_iter(access.credentials.iter().filter(|(_, it)| {
        // A join token has no role, and is meant to expire.
        it.kind == CredentialKind::Token
            && it.role.is_some()
            && it.revoked_ms.is_none()
            && it.expires_ms > now * 1000
    }));
    let lasts = |it: &Credential| it.expires_ms / 1000 >= now + EXPIRING_SECONDS;
    // A successor has the same holder, and at least the same role.
    let mut lasting: BTreeMap<&str, Option<AccessRole>> = BTreeMap::new();
    for (_, it) in tokens.iter().filter(|(_, it)| lasts(it)) {
        let role = lasting.entry(&it.holder).or_default();
        *role = it.role.max(*role);
    }
    let is_safe = |it: &Credential| {
        lasting
            .get(&*it.holder)
            .is_some_and(|role| *role >= it.role)
    };
    let mut first = tokens.clone();
    first.sort_by_key(|(_, it)| (is_safe(it), it.expires_ms));
    let shown = first.into_iter().take(count_max).map(|(id, it)| Token {
        name: it.holder.clone(),
        id: id.to_string(),
        seconds_left: it.expires_ms / 1000 - now,
        warning: (!is_safe(it)).then(|| warning(*id, it)),
    });
    shown.collect()
}

fn warning(id: Fingerprint, token: &Credential) -> (String, String) {
    let (name, end) = (&token.holder, to_the_second(token.expires_ms));
    let role = token.role.unwrap_or(AccessRole::Viewer);
    let networks = token
        .networks
        .iter()
        .map(|it| format!(" --from-network {it}"));
    let networks = String::from_iter(networks);
    (
        format!("the token {id} of {name} expires at {end}"),
        format!(
            "renew it with domain-ctl create token {name} --role {role}{networks}, and use the new one wherever this one is used; then, or if it is not needed: domain-ctl revoke {name} --id {id}"
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * 3600;
    const NOW: u64 = 1000 * DAY;

    /// The days left of the tokens that are warned of.
    fn warned(tokens: &[(&str, AccessRole, u64)], is_revoked: bool) -> Vec<u64> {
        let mut access = Access::default();
        for (index, (holder, role, days)) in (0..).zip(tokens) {
            let token = Credential {
                holder: (*holder).to_owned(),
                kind: CredentialKind::Token,
                role: Some(*role),
                volumes: Vec::new(),
                networks: Vec::new(),
                created_ms: 0,
                expires_ms: (NOW + days * DAY) * 1000,
                revoked_ms: is_revoked.then_some(1),
            };
            access.credentials.insert(Fingerprint([index; 32]), token);
        }
        let warned = valid(&access, NOW, 8)
            .into_iter()
            .filter(|it| it.warning.is_some());
        warned.map(|it| it.seconds_left / DAY).collect()
    }

    #[test]
    fn a_token_is_warned_of_for_thirty_days_unless_it_has_a_successor() {
        use AccessRole::{Admin, Operator, Viewer};
        let old = ("oncall", Operator, 29);
        assert_eq!(
            warned(&[old, ("new", Admin, 30), ("gone", Admin, 0)], false),
            [29]
        );
        assert_eq!(warned(&[old], true), [0; 0]);
        assert_eq!(warned(&[old, ("oncall", Operator, 90)], false), [0; 0]);
        assert_eq!(warned(&[old, ("oncall", Viewer, 90)], false), [29]);
        assert_eq!(warned(&[old, ("oncall", Operator, 3)], false), [3, 29]);
    }
}
