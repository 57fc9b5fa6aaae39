use super::*;

const SOUND: &str = r#"
node = "a1"
data_dir = "a1"
bootstrap = true

[cluster]
name = "test"
id = "00000000000000ff"

[listen]
peer = "127.0.0.1:9540"
api = "127.0.0.1:9440"
nbd = "127.0.0.1:10809"

[tls]
authority = "tls/ca.pem"
certificate = "tls/a1.pem"
key = "tls/a1-key.pem"

[[domain]]
id = 1
name = "site-a"
role = "data"

[[domain]]
id = 3
name = "witness"
role = "witness"

[[member]]
id = 1
name = "a1"
domain = "site-a"
peer_address = "127.0.0.1:9540"
api_address = "127.0.0.1:9440"
nbd_address = "127.0.0.1:10809"

[[member]]
id = 3
name = "w1"
domain = "witness"
peer_address = "127.0.0.1:9542"
api_address = "127.0.0.1:9442"
"#;

#[test]
fn a_sound_file_is_read_and_survives_being_written_again() {
    let config = Config::parse(SOUND).unwrap();
    assert_eq!(config.cluster.id, ClusterId(255));
    assert_eq!(config.timing, Timing::default());
    assert_eq!(config.node_id(), NodeId(1));
    assert_eq!(config.domain_id_of(config.this_member()), DomainId(1));
    let again = Config::parse(&toml::to_string(&config).unwrap()).unwrap();
    assert_eq!(again, config);
}

#[test]
fn a_member_of_a_data_domain_may_be_diskless() {
    let diskless = r#"
[[member]]
id = 4
name = "worker-1"
domain = "site-a"
role = "diskless"
peer_address = "127.0.0.1:9543"
api_address = "127.0.0.1:9443"
nbd_address = "127.0.0.1:10812"
"#;
    let config = Config::parse(&format!("{SOUND}{diskless}")).unwrap();
    let roles: Vec<NodeRole> = config
        .members
        .iter()
        .map(|member| config.role_of(member))
        .collect();
    assert_eq!(
        roles,
        [NodeRole::Data, NodeRole::Witness, NodeRole::Diskless]
    );
    let again = Config::parse(&toml::to_string(&config).unwrap()).unwrap();
    assert_eq!(again, config);
    let misplaced = diskless.replace("site-a", "witness");
    let problems = Config::problems_in(&format!("{SOUND}{misplaced}"));
    assert!(
        problems
            .iter()
            .any(|problem| problem.contains("member[2].role") && problem.contains("data domain")),
        "{problems:?}"
    );
    // People copy files: what `bootstrap` says is of no account on most nodes, and so no error there.
    let copied = SOUND.replace("node = \"a1\"", "node = \"worker-1\"");
    Config::parse(&format!("{copied}{diskless}")).unwrap();
    let unknown = diskless.replace("\"diskless\"", "\"disk\"");
    let problems = Config::problems_in(&format!("{SOUND}{unknown}"));
    assert!(
        problems
            .iter()
            .any(|problem| problem.contains("member[2].role") && problem.contains("diskless")),
        "{problems:?}"
    );
}

#[test]
fn what_is_wrong_is_refused_with_its_key_and_what_to_do() {
    let cases: &[(&str, &str, &[&str])] = &[
        (
            "node = \"a1\"",
            "node = \"b1\"",
            &["node:", "not a [[member]]"],
        ),
        (
            "bootstrap = true",
            "bootsrap = true",
            &["line 4", "bootsrap"],
        ),
        (
            "id = \"00000000000000ff\"",
            "id = \"0000000000000000\"",
            &["line 8", "cluster id"],
        ),
        ("id = \"00000000000000ff\"", "id = 255", &["line 8"]),
        (
            "api = \"127.0.0.1:9440\"",
            "api = \"0.0.0.0:9440\"",
            &["listen.api", "loopback", "127.0.0.1:9440"],
        ),
        (
            "peer = \"127.0.0.1:9540\"",
            "peer = \"nowhere\"",
            &["line 11"],
        ),
        (
            "nbd = \"127.0.0.1:10809\"\n\n[tls]",
            "\n[tls]",
            &["listen.nbd", "required"],
        ),
        (
            "id = 3\nname = \"w1\"",
            "id = 1\nname = \"w1\"",
            &["member[1].id", "twice"],
        ),
        (
            "name = \"w1\"",
            "name = \"a1\"",
            &["member[1].name", "twice"],
        ),
        (
            "name = \"w1\"",
            "name = \"W1\"",
            &["member[1].name", "not a valid name"],
        ),
        (
            "domain = \"witness\"",
            "domain = \"wit\"",
            &["member[1].domain", "\"wit\""],
        ),
        (
            "domain = \"witness\"",
            "domain = \"site-a\"",
            &["member[1].nbd_address", "required"],
        ),
        ("role = \"data\"", "role = \"witness\"", &["no data domain"]),
        (
            "role = \"data\"",
            "role = \"arbiter\"",
            &["line 23", "arbiter"],
        ),
        (
            "id = 1\nname = \"site-a\"",
            "id = 0\nname = \"site-a\"",
            &["domain[0].id"],
        ),
        (
            "[tls]",
            "[timing]\nlease_ms = 1\n[tls]",
            &["timing.lease_ms", "500 to 60000"],
        ),
        (
            "[tls]",
            "[timing]\nheartbeat_ms = 1000\n[tls]",
            &["timing.heartbeat_ms", "half a lease"],
        ),
        (
            "[tls]",
            "[timing]\nelection_timeout_ms = 2000\n[tls]",
            &["timing.election_timeout_ms", "300 to 1500"],
        ),
        (
            "[tls]",
            "[journal]\nsegments = 1\n[tls]",
            &["journal.segments", "4 to 1024"],
        ),
        (
            "[tls]",
            "[link]\nbulk = \"plain\"\n[tls]",
            &["plain", "`tls` or `quic`"],
        ),
        (
            "[tls]",
            "[link]\naction = \"refuse\"\n[tls]",
            &["refuse", "`refuse-new`"],
        ),
        (
            "data_dir = \"a1\"",
            "data_dir = \"\"",
            &["data_dir", "is empty"],
        ),
        (
            "nbd = \"127.0.0.1:10809\"",
            "nbd = \"127.0.0.1:9440\"",
            &["listen.nbd", "taken by listen.api"],
        ),
        (
            "api = \"127.0.0.1:9440\"",
            "api = \"127.0.0.1:9540\"",
            &["listen.api", "taken by listen.peer"],
        ),
        (
            "nbd = \"127.0.0.1:10809\"",
            "nbd = \"0.0.0.0:9540\"",
            &["listen.nbd", "taken by listen.peer"],
        ),
        (
            "peer = \"127.0.0.1:9540\"",
            "peer = \"127.0.0.1:0\"",
            &["listen.peer", "has no port"],
        ),
        (
            "[tls]",
            "[link]\nhold_down_seconds = 0\n[tls]",
            &["link.hold_down_seconds", "1 to 86400"],
        ),
    ];
    for (from, to, words) in cases {
        assert!(SOUND.contains(from), "{from}");
        let error = Config::parse(&SOUND.replacen(from, to, 1)).expect_err(to);
        assert!(!error.contains('\n'), "{error}");
        for word in *words {
            assert!(error.contains(word), "{to}: {error}");
        }
    }
}

#[test]
fn the_keys_for_access_are_checked() {
    let with = |more: &str| SOUND.replace("[tls]", &format!("{more}\n[tls]"));
    let witness = with("nbds = \"0.0.0.0:1\"").replace("node = \"a1\"", "node = \"w1\"");
    for (text, words) in [
        (with("https = \"0.0.0.0:9440\""), "taken by listen.api"),
        (with("nbds = \"0.0.0.0:10809\""), "taken by listen.nbd"),
        (with("[api]\nlocal_users = [\"@\"]"), "not a user or group"),
        (with("[api]\nlocal_users = \"root\""), "api.local_users: "),
        (witness, "listen.nbds: a witness"),
    ] {
        let problems = Config::problems_in(&text).join("\n");
        assert!(problems.contains(words), "{words}: {problems}");
    }
    Config::parse(&with("nbds = \"10.0.1.10:10809\"")).unwrap();
}

#[test]
fn plain_listeners_beyond_loopback_are_warned_of() {
    let mut config = Config::parse(SOUND).unwrap();
    assert_eq!(config.warnings(), Vec::<String>::new());
    config.listen.nbd = "0.0.0.0:10809".parse().ok();
    config.metrics.listen = "10.0.1.10:9100".parse().ok();
    assert_eq!(config.warnings().concat().matches("has no TLS").count(), 2);
}

#[test]
fn absent_keys_that_the_first_release_lacks_are_not_written() {
    let written = toml::to_string(&Config::parse(SOUND).unwrap()).unwrap();
    for key in ["[api]", "https", "nbds"] {
        assert!(!written.contains(key), "{written}");
    }
}

#[test]
fn every_problem_is_found_not_only_the_first() {
    let text = SOUND
        .replace("bootstrap = true", "bootsrap = true")
        .replace("api = \"127.0.0.1:9440\"\nnbd", "api = 9440\nnbd")
        .replace("key = \"tls/a1-key.pem\"\n", "")
        .replace("role = \"data\"", "role = \"arbiter\"")
        .replace("[tls]", "[timing]\nlease_ms = \"long\"\nlease = 3\n[tls]");
    let problems = Config::problems_in(&text);
    for words in [
        "\"bootsrap\": unknown key",
        "listen.api: invalid type",
        "tls.key: required",
        "domain[0].role: unknown variant `arbiter`",
        "timing.lease_ms: invalid type",
        "\"timing.lease\": unknown key",
    ] {
        let found = problems.iter().filter(|problem| problem.contains(words));
        assert_eq!(found.count(), 1, "{words} in {problems:#?}");
    }
    assert_eq!(problems.len(), 6, "{problems:#?}");
    let text = SOUND
        .replace("id = 3\nname = \"w1\"", "id = 1\nname = \"W1\"")
        .replace("[tls]", "[link]\nmax_rtt_ms = 0\n[tls]");
    let problems = Config::problems_in(&text);
    assert_eq!(problems.len(), 3, "{problems:#?}");
    assert_eq!(Config::problems_in(SOUND), Vec::<String>::new());
    assert_eq!(Config::problems_in("=").len(), 1);
    assert!(Config::problems_in("").len() >= 5);
}

#[test]
fn the_reference_has_exactly_the_keys_that_a_file_may_have() {
    let mut config = Config::parse(SOUND).unwrap();
    config.metrics.listen = Some(config.listen.api);
    config.listen.https = Some(config.listen.api);
    config.listen.nbds = Some(config.listen.api);
    config.api.local_users = Some(Vec::new());
    config.tls.names = vec!["a1.example.org".to_owned()];
    config.tls.lifetime_seconds = Some(3600);
    config.deletion.keep_hours = 1;
    config.timing.replica_timeout_ms = Some(2000);
    config.machine = Some("rack-1".to_owned());
    config.members[0].role = Some(MemberRole::Diskless);
    config.join_only = true;
    let whole = toml::Table::try_from(&config).unwrap();
    let sections = reference::sections();
    let mut known: Vec<String> = Vec::new();
    for section in &sections {
        let place = if section.name.is_empty() {
            String::new()
        } else {
            format!("{}.", section.name)
        };
        for key in &section.keys {
            assert!(!key.meaning.is_empty(), "{place}{}", key.name);
            known.push(format!("{place}{}", key.name));
        }
    }
    let mut real: Vec<String> = Vec::new();
    for (name, value) in &whole {
        let first = value.as_array().and_then(|values| values.first());
        match first.unwrap_or(value).as_table() {
            Some(table) => real.extend(table.keys().map(|key| format!("{name}.{key}"))),
            None => real.push(name.clone()),
        }
    }
    known.sort();
    real.sort();
    assert_eq!(known, real);
    let text = document();
    for line in [
        "| `lease_ms` | whole number | `3000` | ",
        "| `bulk` | `\"tls\"` or `\"quic\"` | `\"tls\"` | ",
        "| `nbd` | `\"ADDRESS:PORT\"` | none | ",
        "| `bootstrap` | `true` or `false` | `false` | ",
        "| `node` | string | required | ",
    ] {
        assert!(text.contains(line), "{line} in\n{text}");
    }
}

#[test]
fn kvdbs_heartbeats_are_longer_than_the_links_round_trips() {
    let mut config = Config::parse(SOUND).unwrap();
    let ms = Duration::from_millis;
    assert_eq!(config.kvdb_pace(), (ms(100), ms(500)));
    config.link.max_rtt_ms = 80;
    assert_eq!(config.kvdb_pace(), (ms(240), ms(720)));
}
