//! Answers a likely wrong guess with the right command.

use clap::error::{ContextKind, ContextValue, ErrorKind};

/// The verbs, the unknown words after them, and the tip. No verb means that the unknown word is the verb; no word matches any.
const GUESSES: [(&str, &str, &str); 20] = [
    ("check verify", "volume volumes", SCRUB),
    (
        "",
        "attach",
        "`isthmusd attach NAME` makes a volume a block device of the machine that it runs on",
    ),
    (
        "",
        "resize grow",
        "`domain-ctl expand volume NAME --size SIZE` grows a volume",
    ),
    (
        "",
        "rename",
        "to rename a volume that has no clients, run `domain-ctl delete volume NAME`, and then `domain-ctl undelete volume NAME --as NEW`",
    ),
    (
        "",
        "apply edit update",
        "`domain-ctl create` makes an object, and `domain-ctl set` changes it; Kubernetes manifests go to `kubectl apply`",
    ),
    (
        "",
        "list ls show",
        "`domain-ctl get` lists objects, and `domain-ctl describe` shows one",
    ),
    (
        "",
        "snapshot",
        "`domain-ctl create snapshot NAME --volume VOLUME` takes a snapshot",
    ),
    (
        "",
        "failback",
        "`domain-ctl activate site SITE` brings a site back, `domain-ctl relocate protection NAME` a far copy's source, and `domain-ctl perform failback` a Kubernetes application",
    ),
    (
        "failover",
        "",
        "`domain-ctl deactivate site SITE` fails over from a site, `domain-ctl failover protection NAME` to a far copy, and `domain-ctl perform failover` moves a Kubernetes application",
    ),
    (
        "create",
        "backup backups",
        "`domain-ctl backup volume NAME` makes a backup",
    ),
    (
        "create",
        "clone",
        "`domain-ctl create volume NAME --from-snapshot SNAPSHOT` makes a clone",
    ),
    (
        "restore",
        "backup backups",
        "`domain-ctl restore volume NAME --repository REPOSITORY` restores a backup",
    ),
    (
        "delete remove",
        "token tokens join-token credential certificate",
        "`domain-ctl revoke NAME` ends a holder's tokens and certificates",
    ),
    (
        "delete remove",
        "context",
        "`domain-ctl context delete NAME` forgets a saved login",
    ),
    (
        "delete",
        "node replica",
        "`domain-ctl remove` takes a node or a replica out of the cluster",
    ),
    (
        "remove",
        "volume snapshot schedule backup repository peer protection",
        "`domain-ctl delete` deletes it; `remove` is for nodes and replicas",
    ),
    (
        "verify",
        "repository backup",
        "`domain-ctl check repository NAME` verifies backups",
    ),
    (
        "check",
        "protection",
        "`domain-ctl verify protection NAME` compares a far copy with its source",
    ),
    (
        "check verify",
        "site clusterdomain",
        "`domain-ctl drill SITE` tests that a site can serve your volumes",
    ),
    (
        "describe",
        "site clusterdomain",
        "`domain-ctl explain site SITE` says why a site is in its state",
    ),
];
const SCRUB: &str =
    "`domain-ctl scrub volume NAME` starts a scrub, and `domain-ctl describe volume NAME` shows it";
const DRILL: &str = "`domain-ctl drill SITE` drills a site; for other copies, use `--protection NAME` or `--repository NAME`, and for one volume, add `--volume NAME`";

/// Replaces clap's similar words with a tip, if there is one for this process's arguments.
pub fn with_tip(mut error: clap::Error) -> clap::Error {
    let unknown = |kind| error.get(kind).map(ContextValue::to_string);
    let tip = match error.kind() {
        ErrorKind::InvalidSubcommand => {
            unknown(ContextKind::InvalidSubcommand).and_then(|it| tip(&it))
        }
        ErrorKind::UnknownArgument => unknown(ContextKind::InvalidArg)
            .filter(|it| !it.starts_with('-') && drills_a_noun())
            .map(|_| DRILL),
        _ => None,
    };
    if let Some(tip) = tip {
        error.remove(ContextKind::SuggestedSubcommand);
        let tip = ContextValue::StyledStrs(vec![tip.into()]);
        error.insert(ContextKind::Suggested, tip);
    }
    error
}

fn tip(unknown: &str) -> Option<&'static str> {
    let arguments = Vec::from_iter(std::env::args_os());
    let before = || arguments.iter().take_while(|it| *it != unknown);
    let follows = |verbs: &str| verbs.split(' ').any(|verb| before().any(|it| it == verb));
    let is_among = |words: &str| words.split(' ').any(|it| it == unknown);
    if arguments.iter().any(|it| it == "scrub" || it == "scrubs") {
        return Some(SCRUB);
    }
    let program = super::CommandLine::grammar();
    let is_verb = !before().any(|it| program.find_subcommand(it).is_some());
    let found = GUESSES.iter().find(|(verbs, words, _)| match *verbs {
        "" => is_verb && is_among(words),
        _ => follows(verbs) && (words.is_empty() || is_among(words)),
    });
    found.map(|(.., tip)| *tip)
}

/// Most verbs take a noun before the name, but `drill` does not.
fn drills_a_noun() -> bool {
    let nouns = [
        "site",
        "clusterdomain",
        "protection",
        "repository",
        "backup",
        "volume",
    ];
    let mut after = std::env::args_os().skip_while(|it| it != "drill").skip(1);
    after
        .next()
        .is_some_and(|it| nouns.iter().any(|noun| it == *noun))
}
