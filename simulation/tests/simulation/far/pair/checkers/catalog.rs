//! Every node applies the same commands, and a restarted one decodes the catalog. So a catalog must keep its own rules, a request that is not
//! recorded must change nothing, and both must come back from their bytes as they were.

use super::{Commit, Rule, Verdict, require};
use isthmus_catalog::{Catalog, Request};

pub fn check(commit: &Commit<'_>) -> Verdict {
    let broken = commit.cluster().catalog.broken_rules();
    require(broken.is_empty(), Rule::Catalog, || broken.join("; "))?;
    let decoded = Request::decode(&commit.request.encode().unwrap());
    require(
        decoded.as_ref() == Ok(commit.request),
        Rule::Catalog,
        || format!("a request comes back as {decoded:?}"),
    )
}

pub fn check_unchanged(commit: &Commit<'_>) -> Verdict {
    let (before, after) = (commit.before, &commit.cluster().catalog);
    let is_same = (&before.far, &before.volumes, &before.snapshots)
        == (&after.far, &after.volumes, &after.snapshots);
    require(is_same, Rule::Catalog, || {
        format!("{:?} has left changes without a revision", commit.request)
    })
}

pub fn check_codec(catalog: &Catalog) -> Verdict {
    let decoded = Catalog::decode(&catalog.encode().unwrap());
    require(decoded.as_ref() == Ok(catalog), Rule::Catalog, || {
        "a catalog does not come back as it was".to_owned()
    })
}
