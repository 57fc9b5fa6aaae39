//! What one node decides; `interleaved` has several of them decide at once, in any order.

mod interleaved;

use super::answer::Standing;
use super::origin::Origin;
use super::plan::{Heard, Next, Plan};
use super::question::{File, Founder, Said, Wish};
use super::record::{Record, Stands};
use crate::store;
use isthmus_config::Config;
use isthmus_engine::{Incarnation, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// Number, name, domain. The witness has the lowest number: it founds nothing.
const NODES: [(u32, &str, &str); 3] = [
    (1, "w1", "witness"),
    (2, "a1", "site-a"),
    (3, "b1", "site-b"),
];
const W1: NodeId = NodeId(1);
const A1: NodeId = NodeId(2);
const B1: NodeId = NodeId(3);

fn config(node: &str) -> Config {
    let nbd = match node {
        "w1" => "",
        _ => "nbd = \"127.0.0.1:10809\"\n",
    };
    let mut text = format!(
        "node = \"{node}\"\ndata_dir = \"{node}\"\nbootstrap = true\n[cluster]\nname = \"test\"\nid = \"00000000000000ff\"\n\
         [listen]\npeer = \"127.0.0.1:9540\"\napi = \"127.0.0.1:9440\"\n{nbd}\
         [tls]\nauthority = \"ca.pem\"\ncertificate = \"c.pem\"\nkey = \"k.pem\"\n"
    );
    for (id, name, domain) in NODES {
        let (role, nbd) = match domain {
            "witness" => ("witness", String::new()),
            _ => (
                "data",
                format!("nbd_address = \"127.0.0.1:{}\"\n", 10800 + id),
            ),
        };
        text.push_str(&format!(
            "[[domain]]\nid = {id}\nname = \"{domain}\"\nrole = \"{role}\"\n[[member]]\nid = {id}\nname = \"{name}\"\ndomain = \"{domain}\"\n\
             peer_address = \"127.0.0.1:{}\"\napi_address = \"127.0.0.1:{}\"\n{nbd}",
            9500 + id,
            9400 + id
        ));
    }
    Config::parse(&text).unwrap()
}

fn plan(node: &str, without: &[&str]) -> Plan {
    let without: Vec<String> = without.iter().map(|name| (*name).to_owned()).collect();
    Plan::new(&config(node), &without).unwrap()
}

fn founder(node: NodeId, store: u64) -> Founder {
    Founder {
        node,
        store: Incarnation(store),
    }
}

fn free(promised: Option<Founder>) -> Heard {
    Heard::Said(Said::Free {
        promised,
        waits_for: String::new(),
    })
}

fn next(plan: &Plan, heard: &[(NodeId, Heard)]) -> Next {
    let heard: BTreeMap<NodeId, Heard> = heard.iter().cloned().collect();
    plan.next(founder(plan.me, 1), &heard, true)
}

#[track_caller]
fn gathers(next: &Next, words: &str) {
    assert!(
        matches!(next, Next::Gather(missing) if missing.contains(words)),
        "{next:?}"
    );
}

#[track_caller]
fn waits(next: &Next, words: &str) {
    assert!(
        matches!(next, Next::Wait(missing) if missing.contains(words)),
        "{next:?}"
    );
}

#[test]
fn the_data_node_with_the_lowest_number_founds_once_all_have_promised() {
    let promised = || free(Some(founder(A1, 1)));
    let a1 = plan("a1", &[]);
    gathers(
        &next(&a1, &[(B1, promised())]),
        "w1, which has not answered yet",
    );
    gathers(
        &next(&a1, &[(B1, promised()), (W1, free(None))]),
        "w1's promise",
    );
    let other_disk = free(Some(founder(A1, 7)));
    gathers(
        &next(&a1, &[(B1, promised()), (W1, other_disk)]),
        "w1's promise",
    );
    gathers(
        &next(&a1, &[(B1, promised()), (W1, Heard::Older)]),
        "older version",
    );
    assert_eq!(
        next(&a1, &[(B1, promised()), (W1, promised())]),
        Next::Found
    );
    for other in ["b1", "w1"] {
        let everybody = [(A1, free(None)), (B1, free(None)), (W1, free(None))];
        waits(
            &next(&plan(other, &[]), &everybody),
            "a1, which forms the cluster",
        );
        waits(&next(&plan(other, &[]), &[]), "--form-without a1");
    }
}

#[test]
fn who_hears_of_a_cluster_goes_to_it_and_of_two_to_none() {
    let member = |formed: Option<u64>| Heard::Said(Said::Member(formed.map(Origin)));
    for node in ["a1", "b1", "w1"] {
        let one = [(B1, member(None)), (W1, member(Some(1_000)))];
        assert_eq!(next(&plan(node, &[]), &one), Next::Join);
    }
    let two = [(B1, member(Some(2_000))), (W1, member(Some(1_000)))];
    waits(
        &next(&plan("a1", &[]), &two),
        "there are 2 with this id: w1 in the one formed 1970-01-01 00:00:01 UTC; b1 in",
    );
}

#[test]
fn a_node_is_left_out_by_the_operators_word_only_while_it_is_silent() {
    let b1 = plan("b1", &["a1"]);
    let to_b1 = || free(Some(founder(B1, 1)));
    assert_eq!(next(&b1, &[(W1, to_b1())]), Next::Found);
    assert_eq!(
        next(&b1, &[(W1, to_b1()), (A1, Heard::Silence)]),
        Next::Found
    );
    waits(
        &next(&b1, &[(W1, to_b1()), (A1, free(None))]),
        "a1, which forms",
    );
    for name in ["b1", "c1"] {
        let error = Plan::new(&config("b1"), &[name.to_owned()]).unwrap_err();
        assert!(error.to_string().contains("[[member]]"), "{error}");
    }
}

#[test]
fn a_node_from_init_or_join_forms_a_cluster_only_by_its_permission() {
    let mut alone = config("a1");
    alone.members.retain(|member| member.name == "a1");
    alone.join_only = true;
    let mut plan = Plan::new(&alone, &[]).unwrap();
    waits(&next(&plan, &[]), "never forms another");
    plan.allow_alone();
    assert_eq!(next(&plan, &[]), Next::Found);
}

#[test]
fn a_file_that_names_no_other_node_makes_a_cluster_only_if_it_says_so() {
    let mut alone = config("a1");
    alone.members.retain(|member| member.name == "a1");
    let plan = Plan::new(&alone, &[]).unwrap();
    let at_once = plan.next(founder(A1, 1), &BTreeMap::new(), false);
    gathers(&at_once, "knows of an existing cluster");
    assert_eq!(next(&plan, &[]), Next::Found);
    alone.bootstrap = false;
    waits(
        &next(&Plan::new(&alone, &[]).unwrap(), &[]),
        "set bootstrap = true",
    );
}

#[test]
fn files_that_differ_are_named_with_what_they_say() {
    let ours = File::of(&config("a1"));
    let mut theirs = File::of(&config("b1"));
    assert_eq!(ours.difference(&theirs), None);
    theirs.nodes.insert(3, "b2 in site-b".to_owned());
    let difference = ours.difference(&theirs).unwrap();
    assert_eq!(
        theirs.difference(&ours),
        Some(difference.clone()),
        "the same at both ends"
    );
    assert!(
        difference.starts_with(
            "the files of a1 and b1 name the nodes differently: a1's 1 w1 in witness, 2 a1 in site-a, 3 b1 in site-b; b1's 1 w1 in witness, \
             2 a1 in site-a, 3 b2 in site-b."
        ),
        "{difference}"
    );
    theirs.cluster = "prod".to_owned();
    let difference = ours.difference(&theirs).unwrap();
    assert!(difference.contains("a1's test; b1's prod"), "{difference}");
}

/// Whether the witness, promised to `before`, promises itself to `to`.
fn passes_on(
    before: Founder,
    to: Founder,
    left_out: &[NodeId],
    followers: &[NodeId],
    there: &[NodeId],
) -> Result<(), String> {
    let file = File::of(&config("w1"));
    let standing = Standing {
        me: W1,
        may_found: false,
        file: &file,
        promised: Some(before),
    };
    let wish = Wish {
        founder: to,
        left_out: left_out.iter().copied().collect(),
        followers: followers.iter().copied().collect(),
    };
    standing.may_promise(&wish, |node| there.contains(&node))
}

#[test]
fn a_promise_goes_to_another_founder_only_where_the_first_one_can_found_no_more() {
    let (a1, b1) = (founder(A1, 1), founder(B1, 1));
    let refused = passes_on(a1, b1, &[], &[], &[]).unwrap_err();
    assert!(refused.contains("agreed to join a1"), "{refused}");
    let refused = passes_on(a1, b1, &[A1], &[], &[A1]).unwrap_err();
    assert!(refused.contains("which it can reach"), "{refused}");
    assert_eq!(
        passes_on(a1, b1, &[A1], &[], &[]),
        Ok(()),
        "left out, and silent"
    );
    assert_eq!(
        passes_on(b1, a1, &[], &[B1], &[B1]),
        Ok(()),
        "it has promised the other one itself"
    );
    assert_eq!(
        passes_on(a1, founder(A1, 2), &[], &[], &[A1]),
        Ok(()),
        "its store is another one"
    );
}

#[test]
fn a_promise_is_there_after_a_restart_and_goes_with_the_store() {
    let folder = tempfile::tempdir().unwrap();
    let store = store::start(folder.path(), 7, B1).unwrap();
    let open = |store: &store::Store, is_taken| Record::open(folder.path(), store, is_taken);
    let record = open(&store, false).unwrap();
    assert_eq!(record.stands(), Stands::Free);
    assert!(!record.found(), "it has promised itself to nobody");
    record.promise(founder(A1, 1), |_| Ok(())).unwrap();
    assert!(!record.found(), "another node founds");
    let record = open(&store, false).unwrap();
    assert_eq!(record.stands(), Stands::Promised(founder(A1, 1)));
    let refused = record.promise(record.founder(), |before| Err(format!("{before:?}")));
    assert!(refused.unwrap_err().contains("NodeId(2)"));
    assert_eq!(
        open(&store, false).unwrap().stands(),
        Stands::Promised(founder(A1, 1))
    );
    // Who founds promises nothing any more.
    record.promise(record.founder(), |_| Ok(())).unwrap();
    assert!(record.found());
    record.promise(founder(A1, 1), |_| Ok(())).unwrap_err();
    // Another store in the same folder has promised nothing.
    let other = store::Store {
        incarnation: Incarnation(store.incarnation.0 ^ 1),
        ..store.clone()
    };
    assert_eq!(open(&other, false).unwrap().stands(), Stands::Free);
    std::fs::write(folder.path().join("founding"), "torn").unwrap();
    let error = open(&store, false).unwrap_err().to_string();
    assert!(error.contains("is damaged"), "{error}");
    assert_eq!(
        open(&store, true).unwrap().stands(),
        Stands::Taken,
        "kvdb knows it"
    );
}

#[test]
fn the_cluster_of_a_store_is_remembered_for_its_generation() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = store::start(folder.path(), 7, B1).unwrap();
    let record = Record::open(folder.path(), &store, true).unwrap();
    assert_eq!(record.origin(), None, "as in a store of an earlier version");
    record.belong(Origin(1_000)).unwrap();
    let again = Record::open(folder.path(), &store, true).unwrap();
    assert_eq!(again.origin(), Some(Origin(1_000)));
    store.lineage = isthmus_catalog::Lineage(vec![5]);
    let later = Record::open(folder.path(), &store, true).unwrap();
    assert_eq!(
        later.origin(),
        None,
        "it may go on from another cluster's copy"
    );
}

#[test]
fn clusters_that_were_formed_within_a_minute_have_different_marks() {
    let marks: BTreeSet<u16> = (0..60_000)
        .map(|ms| Origin(1_797_000_000_000 + ms).mark())
        .collect();
    assert_eq!(marks.len(), 60_000);
    assert!(!marks.contains(&0), "0 is: not known");
}
