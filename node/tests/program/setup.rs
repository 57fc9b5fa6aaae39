//! `config new-cluster`, `new-node` and `install`, in a temporary folder. Installed nodes run in `tests/tests/processes/installing.rs`.

use isthmus_config::{Config, FailoverPolicy};
use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Output};

const NEW: &str = "isthmusd config new-cluster --name prod --node a1@site-a=10.0.1.10 --node b1@site-b=10.0.2.10 --witness w1=10.0.3.10";
const INSTALL: &str = "isthmusd config install --root";

struct Shell(tempfile::TempDir);

impl Shell {
    fn new() -> Shell {
        Shell(tempfile::tempdir().unwrap())
    }

    fn attempt(&self, script: &str) -> Output {
        let programs = Path::new(env!("CARGO_BIN_EXE_isthmusd")).parent().unwrap();
        Command::new("bash")
            .args(["-ec", script])
            .env("PATH", format!("{}:/usr/bin:/bin", programs.display()))
            .env("TMPDIR", self.0.path())
            .current_dir(self.0.path())
            .output()
            .unwrap()
    }

    #[track_caller]
    fn run(&self, script: &str) -> String {
        let output = self.attempt(script);
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    fn without_change(&self, script: &str) -> Output {
        let state = || self.run("find . -mindepth 1 -printf '%p %m %U %i %T@\n' | sort");
        let (before, output) = (state(), self.attempt(script));
        assert_eq!(before, state(), "{script}");
        output
    }

    #[track_caller]
    fn refuses(&self, script: &str, words: &str) {
        let output = self.without_change(script);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(
            matches!(output.status.code(), Some(1 | 2)) && said.contains(words),
            "{script}: {said}"
        );
    }

    /// Installs a node below a folder of its name.
    #[track_caller]
    fn install(&self, node: &str) -> Config {
        let file = format!("{node}/etc/isthmus/isthmusd.toml");
        let said = self.run(&format!(
            "{INSTALL} {node} prod/{node}.tar; isthmusd config check {file}"
        ));
        assert!(said.contains(": sound"), "{said}");
        Config::load(&self.0.path().join(file)).unwrap()
    }
}

#[test]
fn a_wrong_cluster_is_refused_before_anything_is_written() {
    let shell = Shell::new();
    for (flags, words) in [
        ("--node a2=10.0.1.11", "NAME@SITE=ADDRESS"),
        ("--node a2@site-a=a2.example", "not an IP address"),
        ("--node a1@site-a=10.0.1.11", "two nodes are named"),
        ("--node a2@site-a=10.0.1.10", "both have the address"),
        ("--node ../a2@site-a=10.0.1.11", "not a valid name"),
        ("--node ca@site-a=10.0.1.11", "can't be named"),
        ("--node ca-key@site-a=10.0.1.11", "can't be named"),
        ("--node a2@site-a=0.0.0.0", "can't connect"),
        ("--node a2@site-a=10.0.1.11:0", "can't connect"),
        ("--node a2@site-a=fd00::1", "IPv6 for all"),
        ("--node a2@site-a=127.0.0.1", "loopback"),
        ("--witness w2@site-a=10.0.1.11", "third location"),
        ("--diskless d1@site-c=10.0.1.11", "no data node"),
        ("--data-dir data", "absolute path"),
        ("--data-dir w1=/srv/../etc", "absolute path"),
        ("--data-dir '/srv/a b'", "absolute path"),
        ("--data-dir /", "of its own"),
        ("--data-dir a2=/srv/data", "names no node"),
        ("--tls-name 'w1=*.example'", "is not valid"),
        ("--authority absent.pem", "can't read"),
    ] {
        shell.refuses(&format!("{NEW} {flags}"), words);
    }
    shell.refuses(
        &NEW.replace("--witness w1=10.0.3.10", "--failover automatic"),
        "needs a witness",
    );
    shell.run("mkdir prod; ln -s elsewhere prod/w1.tar");
    shell.refuses(NEW, "w1.tar exists already");
}

#[test]
fn keys_are_private_under_any_umask_and_only_data_nodes_can_issue() {
    for umask in ["000", "077"] {
        let shell = Shell::new();
        shell.run(&format!("umask {umask}; {NEW} --diskless d1@site-a=10.0.1.11; for n in a1 w1 d1; do {INSTALL} $n prod/$n.tar; done"));
        let modes = |paths: &str| shell.run(&format!("stat -c %a {paths} | sort -u"));
        assert_eq!(modes("prod/*.tar */etc/isthmus/tls/*-key.pem"), "600\n");
        assert_eq!(modes("a1/var/lib/isthmus"), "700\n");
        assert_eq!(modes("a1/etc/isthmus{,/tls} a1/var/lib"), "755\n");
        assert_eq!(modes("a1/etc/isthmus/{isthmusd.toml,tls/ca.pem}"), "644\n");
        assert_eq!(
            shell.run("find . -name ca-key.pem"),
            "./a1/etc/isthmus/tls/ca-key.pem\n"
        );
    }
}

#[test]
fn nodes_on_one_machine_share_no_port_and_stay_below_their_roots() {
    for address in ["127.0.0.", "127.0.0.1:944", "[fd00::1]:954"] {
        let shell = Shell::new();
        shell.run(&format!(
            "isthmusd config new-cluster --name prod --node a1@a={address}1 --node a2@a={address}2 --node b1@b={address}3 \
             --witness w1={address}4 --diskless d1@b={address}5 --failover automatic --data-dir /srv/all --data-dir w1=/srv/one"
        ));
        let mut addresses = BTreeSet::new();
        for node in ["a1", "a2", "b1", "w1", "d1"] {
            let Config {
                listen,
                data_dir,
                failover,
                ..
            } = shell.install(node);
            let all = [
                Some(listen.peer),
                Some(listen.api),
                listen.https,
                listen.nbd,
                listen.nbds,
            ];
            assert!(
                all.into_iter().flatten().all(|it| addresses.insert(it)),
                "{listen:?}"
            );
            assert_eq!(failover.policy, FailoverPolicy::Automatic);
            let folder = if node == "w1" { "one" } else { "all" };
            assert!(
                data_dir
                    .canonicalize()
                    .unwrap()
                    .ends_with(format!("{node}/srv/{folder}"))
            );
        }
        assert_eq!(addresses.len(), 23);
    }
}

#[test]
fn only_a_whole_bundle_with_the_expected_files_is_installed() {
    let shell = Shell::new();
    shell.run(NEW);
    let repack = |change: &str, flags: &str| {
        shell.run(&format!(
            "rm -rf x; mkdir x; cd x; tar xf ../prod/a1.tar; {change}; tar cf ../x.tar . {flags}"
        ))
    };
    let install = format!("{INSTALL} a1 x.tar");
    for (change, flags, words) in [
        ("touch extra", "", "unexpected entry"),
        (
            "touch extra",
            "-P --transform s,./extra,../extra,",
            "unexpected entry",
        ),
        ("ln -sf ca.pem tls/a1.pem", "", "not a regular file"),
        ("ln -f tls/ca.pem tls/a1.pem", "", "not a regular file"),
        ("true", "--hard-dereference tls/ca.pem", "twice"),
        ("rm tls/a1-key.pem", "", "no tls/a1-key.pem"),
        ("cp tls/ca-key.pem tls/a1-key.pem", "", "does not match"),
        ("cp tls/a1-key.pem tls/ca-key.pem", "", "does not match"),
        ("truncate -s 3M tls/ca.pem", "", "more than"),
        (
            "sed -i s,/var/lib,/.., isthmusd.toml",
            "",
            "can't be the data directory",
        ),
        (
            "sed -i s,tls/ca,../ca, isthmusd.toml",
            "",
            "[tls] must name",
        ),
    ] {
        repack(change, flags);
        shell.refuses(&install, words);
    }
    for bytes in ["0", "700", "1536", "-1600"] {
        shell.run(&format!("head -c {bytes} prod/a1.tar > x.tar"));
        shell.refuses(&install, "not a usable bundle");
    }
    repack("echo '# edited' >> isthmusd.toml", "");
    shell.run(&install);
}

#[test]
fn installing_again_keeps_what_is_there_and_replaces_no_other_node() {
    let shell = Shell::new();
    shell.run(&format!("{NEW}; {NEW} --output other --data-dir /srv"));
    shell.install("a1");
    shell.run("cd a1/etc/isthmus; isthmusd config renew isthmusd.toml; sed -i s/9443/8443/ isthmusd.toml; rm tls/ca-key.pem");
    assert!(
        shell
            .without_change(&format!("{INSTALL} a1 prod/a1.tar"))
            .status
            .success()
    );
    shell.refuses(&format!("{INSTALL} a1 prod/b1.tar"), "belongs to node a1");
    shell.refuses(&format!("{INSTALL} a1 other/a1.tar"), "belongs to node a1");
    // As after an interrupted installation.
    shell.run("rm a1/etc/isthmus/{isthmusd.toml,tls/a1.pem}");
    shell.refuses(&format!("{INSTALL} a1 other/a1.tar"), "beside the files");
    shell.install("a1");

    shell.run("mkdir -p used/srv/www linked outside; ln -s ../outside linked/var");
    shell.refuses(&format!("{INSTALL} used other/a1.tar"), "holds other files");
    shell.refuses(&format!("{INSTALL} linked prod/a1.tar"), "a link leads");
}

/// A root and an intermediate, as OpenSSL makes them.
const COMPANY: &str = "
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-384 -nodes -subj /CN=Root -days 900 -keyout root.key -out root.pem
    openssl req -x509 -newkey rsa:2048 -nodes -subj /O=Example/CN=Storage -days 800 -keyout sub.key -out sub.pem -CA root.pem -CAkey root.key";

#[test]
fn a_companys_intermediate_issues_for_the_first_nodes_and_for_later_ones() {
    let shell = Shell::new();
    shell.run(&format!("{COMPANY}; cat sub.pem sub.key > both.pem"));
    shell.refuses(
        &format!("{NEW} --authority sub.pem --authority-key root.key"),
        "does not match",
    );
    shell.refuses(
        &format!("{NEW} --authority both.pem"),
        "holds a private key",
    );
    shell.run(&format!(
        "{NEW} --authority sub.pem --authority-key sub.key --tls-name a1=a1.example"
    ));
    shell.install("a1");
    let add = "isthmusd config new-node --like a1/etc/isthmus/isthmusd.toml --name a2 --id 4 --domain site-a --peer 10.0.1.11 --tls-name a2.example --output prod";
    shell.refuses(&add.replace("site-a", "site-c"), "site-c");
    shell.refuses(&add.replace("--id 4", "--id 2"), "used twice");
    shell.run(add);
    shell.refuses(add, "exists already");
    let listen = shell.install("a2").listen;
    assert_eq!(
        [listen.https, listen.nbds, listen.nbd].map(|it| it.unwrap().to_string()),
        ["10.0.1.11:9443", "10.0.1.11:10809", "127.0.0.1:10809"]
    );
    for (node, address) in [("a1", "10.0.1.10"), ("a2", "10.0.1.11")] {
        let file = format!("{node}/etc/isthmus/tls/{node}.pem");
        shell.run(&format!("openssl verify -CAfile root.pem -untrusted {file} -verify_ip {address} -verify_hostname {node}.example {file}"));
    }
}

#[test]
fn without_the_authoritys_key_a_node_needs_its_own_request_signed() {
    let shell = Shell::new();
    shell.run(&format!("{COMPANY}; {NEW} --authority root.pem"));
    let sign = |node: &str, flags: &str| {
        shell.run(&format!("openssl x509 -req -in prod/{node}.csr -CA sub.pem -CAkey sub.key -days 90 -copy_extensions copy {flags} -out leaf.pem; cat leaf.pem sub.pem > signed.pem"))
    };
    shell.refuses(&format!("{INSTALL} a1 prod/a1.tar"), "have a1.csr signed");
    let install = format!("{INSTALL} a1 prod/a1.tar --certificate signed.pem");
    for (node, flags, words) in [
        ("b1", "", "is not the certificate of n1."),
        (
            "a1",
            "-extfile <(echo extendedKeyUsage=serverAuth)",
            "other nodes would refuse",
        ),
    ] {
        sign(node, flags);
        shell.refuses(&install, words);
    }
    for _ in ["first", "renewed"] {
        sign("a1", "");
        shell.refuses(&install.replace("signed", "leaf"), "was not issued");
        shell.refuses(&format!("faketime -f +100d {install}"), "expired");
        shell.run(&format!(
            "{install}; cmp signed.pem a1/etc/isthmus/tls/a1.pem"
        ));
    }
    let add = "cd prod; isthmusd config new-node --like ../a1/etc/isthmus/isthmusd.toml --name w2 --id 4 --domain witness --peer 10.0.3.11";
    shell.refuses(add, "--signing-request");
    shell.run(&format!("{add} --signing-request"));
    sign("w2", "");
    shell.run(&install.replace("a1", "w2"));
}

#[test]
fn a_mistyped_site_never_becomes_another_one_silently() {
    let shell = Shell::new();
    for flag in [
        "--node b2@site_b",
        "--node b2@Site-B",
        "--node b2@siteb",
        "--witness w2@site.b",
    ] {
        shell.refuses(&format!("{NEW} {flag}=10.0.2.11"), "another node at site-b");
    }
    let said = shell.run(&format!("{NEW} --node b2@stie-b=10.0.2.11 --output typo"));
    assert!(
        said.contains("warning: there are 3 data sites (site-a, site-b, stie-b)"),
        "{said}"
    );
    shell.run(NEW);
    shell.install("a1");
    let file = "a1/etc/isthmus/isthmusd.toml";
    let add = format!("isthmusd config new-node --like {file} --name b2 --peer 10.0.2.11 --domain");
    shell.refuses(&format!("{add} site_b"), "did you mean \"site-b\"?");
    let domain = "[[domain]]\nid = 9\nname = \"site_b\"\nrole = \"data\"";
    let said = shell.run(&format!(
        "echo '\n{domain}' >> {file}; isthmusd config check {file}"
    ));
    assert!(said.contains("\"site_b\" looks like \"site-b\""), "{said}");
}

/// A command that makes the authority `ca.pem` with its key `ca.key`.
fn authority(key: &str, constraints: &str) -> String {
    let extension = match constraints {
        "" => String::new(),
        _ => format!("nameConstraints=critical,{constraints}"),
    };
    format!(
        "printf '[req]\\nx509_extensions=ca\\n[ca]\\nbasicConstraints=critical,CA:TRUE\\n{extension}\\n[company]\\nO=Example\\n' > ca.cnf
        openssl req -x509 -config ca.cnf -newkey {key} -nodes -subj /CN=Company -days 900 -keyout ca.key -out ca.pem"
    )
}

const P256: &str = "ec -pkeyopt ec_paramgen_curve:P-256";
const P521: &str = "ec -pkeyopt ec_paramgen_curve:P-521";
const WITH_KEY: &str = "--authority ca.pem --authority-key ca.key";
const SIGN: &str =
    "openssl x509 -req -in prod/a1.csr -CA ca.pem -CAkey ca.key -copy_extensions copy -out a1.pem";

#[test]
fn an_authority_that_tls_would_refuse_is_refused_with_the_cause() {
    let shell = Shell::new();
    for (key, constraints, cause) in [
        (P521, "", "is P-521"),
        ("rsa:1024", "", "is RSA with 1024 bits"),
        (
            P256,
            "permitted;DNS:example.com",
            "permits the DNS domain isthmus",
        ),
        (P256, "permitted;dirName:company", "on directory names"),
    ] {
        shell.run(&authority(key, constraints));
        for flags in [WITH_KEY, "--authority ca.pem"] {
            shell.refuses(&format!("{NEW} {flags}"), cause);
        }
    }
    shell.run(&format!(
        "{}; {NEW} --authority ca.pem; {SIGN} -sha512",
        authority(P256, "")
    ));
    let install = format!("{INSTALL} a1 prod/a1.tar --certificate a1.pem");
    shell.refuses(&install, "is signed with ECDSA and SHA-512");
}

#[test]
fn an_intermediate_below_a_p521_root_works() {
    let shell = Shell::new();
    shell.run(&format!(
        "{}; {NEW} --authority both.pem --authority-key sub.key",
        COMPANY.replace("P-384", "P-521") + "; cat root.pem sub.pem > both.pem"
    ));
    shell.install("a1");
}

#[test]
fn certificates_keep_within_an_authoritys_name_constraints() {
    let shell = Shell::new();
    let permitted =
        "permitted;DNS:isthmus,permitted;DNS:.example.com,permitted;IP:10.0.0.0/255.0.0.0";
    shell.run(&authority(P256, permitted));
    shell.refuses(
        &format!("{NEW} {WITH_KEY} --tls-name a1=a1.example.org"),
        "do not permit a1.example.org",
    );
    shell.run(&format!("{NEW} {WITH_KEY} --tls-name a1=a1.example.com"));
    shell.install("a1");
    let verify = "openssl verify -CAfile ca.pem -verify_ip 10.0.1.10 -verify_hostname a1.example.com a1/etc/isthmus/tls/a1.pem";
    shell.run(&format!(
        "{verify}; isthmusd config renew a1/etc/isthmus/isthmusd.toml; {verify}"
    ));
    shell.run(&format!("rm -r prod; {NEW} --authority ca.pem; {SIGN}; {INSTALL} signed prod/a1.tar --certificate a1.pem"));
}

#[test]
fn nodes_of_one_site_on_one_address_are_one_machine() {
    let shell = Shell::new();
    shell.run(&format!(
        "{NEW} --node a2@site-a=10.0.1.10:9541 --node a3@site-a=10.0.1.11 --output prod"
    ));
    for (node, machine) in [("a1", "a1"), ("a2", "a1"), ("a3", "a3")] {
        assert_eq!(shell.install(node).machine(), machine);
    }
}
