//! NBD over TLS: the page as written with real clients, and then who is refused, who is listed, and who is sent away.

mod client;

use crate::processes::rounds::SOON;
use client::Client;
use isthmus_api::{Credential, CredentialList, EventList, NbdClientList, NodeList};
use isthmus_engine::NodeId;
use isthmus_transport::{Authority, NODE_LIFETIME};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;
use std::{env, fs};
use tests::binaries::{domain_ctl, workspace};
use tests::cluster::config::{Addresses, CLUSTER_ID};
use tests::cluster::{Cluster, Options, Signal};
use tests::nbd::Session;
use tests::patience::wait_until;
use tests::{Node, tool, verify};

const PORT: u16 = 10810;
const BLOCK_BYTES: usize = 4096;

/// A cluster that serves TLS at both sites and at a diskless node.
struct Served {
    cluster: Cluster,
    a1: SocketAddr,
    b1: SocketAddr,
    worker: SocketAddr,
}

#[test]
fn certificates_open_their_volumes_for_real_clients_and_nothing_else_does() {
    let mut served = Served::start();
    served.run_the_page();
    served.only_its_own_volumes_exist_for_a_client();
    served.bad_certificates_are_refused();
    served.a_companys_certificate_is_registered();
    served.clients_are_listed_until_their_certificates_end();
    served.a_dead_clients_writes_never_follow_its_successors(served.a1);
    served.a_dead_clients_writes_never_follow_its_successors(served.worker);
    served.a_members_certificate_opens_all_until_it_is_removed();
}

impl Served {
    fn start() -> Served {
        let options = Options::with_volume(1 << 20)
            .and_volume("suspended", 16 << 20, &["--on-peer-loss", "suspend"])
            .with_workers(&[Node::A1]);
        let mut cluster = Cluster::lay_out(&options);
        let tls = cluster.folder().join("tls");
        let authority = Authority::load(&tls, CLUSTER_ID).unwrap();
        let secure = |name: &str, id: u32, own: &Addresses| {
            let address = SocketAddr::new(own.nbd().ip(), PORT);
            let file = cluster.folder().join(format!("{name}.toml"));
            let listen = format!("[listen]\nnbds = \"{address}\"");
            let text = fs::read_to_string(&file).unwrap();
            fs::write(file, text.replace("[listen]", &listen)).unwrap();
            for end in [".pem", "-key.pem"] {
                fs::remove_file(tls.join(format!("{name}{end}"))).unwrap();
            }
            let hosts = [address.ip().to_string()];
            let issued = authority.issue_for(&tls, name, NodeId(id), &hosts, NODE_LIFETIME);
            issued.unwrap();
            address
        };
        let a1 = secure("a1", 1, cluster.addresses(Node::A1));
        let b1 = secure("b1", 2, cluster.addresses(Node::B1));
        let worker = cluster.worker(0);
        let worker = secure(&worker.name, worker.id, &worker.addresses);
        // The witness gets no key of the authority, so it has to ask for signatures.
        fs::create_dir(tls.join("public")).unwrap();
        fs::copy(tls.join("ca.pem"), tls.join("public/ca.pem")).unwrap();
        let file = cluster.folder().join("w1.toml");
        let text = fs::read_to_string(&file).unwrap();
        fs::write(file, text.replace("tls/ca.pem", "tls/public/ca.pem")).unwrap();
        for node in Node::ALL {
            cluster.start_node(node);
        }
        cluster.start_worker(0);
        cluster.until_ready(&options);
        Served {
            cluster,
            a1,
            b1,
            worker,
        }
    }

    /// Whether it succeeded, and all that it printed. `domain-ctl` asks the witness.
    fn attempt(&self, script: &str) -> (bool, String) {
        let (program, path) = (domain_ctl(), env::var("PATH").unwrap());
        let path = format!("{}:{path}:/usr/sbin", program.parent().unwrap().display());
        let api = format!("http://{}", self.cluster.addresses(Node::W1).api());
        let script = script
            .replace("10.0.1.10", &self.a1.ip().to_string())
            .replace("10809", &PORT.to_string());
        let output = tool::command(None, SOON, "bash")
            .args(["-ec", &script])
            .envs([("PATH", path), ("ISTHMUS_API", api)])
            .current_dir(self.cluster.folder())
            .output()
            .unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat());
        (output.status.success(), said.unwrap())
    }

    #[track_caller]
    fn run(&self, script: &str) -> String {
        let (is_done, said) = self.attempt(script);
        assert!(is_done, "{script}\n{said}");
        said
    }

    #[track_caller]
    fn fails(&self, script: &str, words: &str) {
        let (is_done, said) = self.attempt(script);
        assert!(!is_done && said.contains(words), "{script}\n{said}");
    }

    fn open(&self, at: SocketAddr, directory: &str, volume: &str) -> std::io::Result<Client> {
        Client::open(at, &self.cluster.folder().join(directory), volume)
    }

    /// Waits for what a new node, volume or primary needs.
    #[track_caller]
    fn opened(&self, at: SocketAddr, directory: &str, volume: &str) -> Client {
        wait_until(&format!("{directory} opens {volume}"), SOON, || {
            let opened = self.open(at, directory, volume);
            opened.inspect_err(|error| println!("{error}")).ok()
        })
    }

    #[track_caller]
    fn refused(&self, directory: &str, volume: &str, who: &str, why: &str) {
        let said = self.open(self.a1, directory, volume).unwrap_err();
        assert!(said.to_string().contains(why), "{directory}: {said}");
        self.in_the_trail(who, why);
    }

    #[track_caller]
    fn in_the_trail(&self, who: &str, words: &str) {
        wait_until(&format!("{who}: {words}"), SOON, || {
            let list: EventList = self.cluster.get(&["get", "events"])?;
            let mut theirs = (list.items.into_iter()).filter(|it| it.who.starts_with(who));
            theirs.find(|it| it.refused && format!("{}: {}", it.what, it.why).contains(words))
        });
    }

    /// Makes a client's directory from a certificate and a key.
    fn directory(&self, name: &str, certificate: &str, key: &str) {
        self.run(&format!(
            "mkdir {name}; cp tls/ca.pem {name}/ca-cert.pem; cp {certificate} {name}/client-cert.pem; cp {key} {name}/client-key.pem"
        ));
    }

    fn run_the_page(&self) {
        let page = |name| self.run(&commands("operate/nbd", name));
        let said = page("certificate");
        assert!(said.contains(&format!("nbds://{}/vm-1", self.b1)), "{said}");
        let key = self.cluster.folder().join("kvm1/client-key.pem");
        assert_eq!(key.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        self.cluster.until_in_sync(SOON);
        let said = page("qemu");
        assert!(said.contains("read 4194304/4194304"), "{said}");
        for name in ["libnbd", "nbd-client"] {
            let said = page(name);
            assert!(said.contains("vm-1") && !said.contains("demo"), "{said}");
        }
        page("clients");
        let copy = fs::read(self.cluster.folder().join("vm-1.img")).unwrap();
        assert!(copy == [vec![7; 4 << 20], vec![0; 12 << 20]].concat());
        assert!(self.opened(self.worker, "kvm1", "vm-1").read(copy.len()) == copy);

        let create = "domain-ctl create certificate";
        let before = fs::read(&key).unwrap();
        self.fails(&format!("{create} kvm1 --volume a -d kvm1"), "exists");
        self.fails(&format!("{create} kvm2 --volume 'a b' -d kvm2"), "a b");
        assert_eq!(fs::read(&key).unwrap(), before);
        assert!(!self.cluster.folder().join("kvm2").exists());
        let list: CredentialList = self.cluster.get(&["get", "credentials"]).unwrap();
        assert_eq!(list.items.len(), 1);
    }

    fn only_its_own_volumes_exist_for_a_client(&self) {
        let refusal = |at, volume| self.open(at, "kvm1", volume).unwrap_err().to_string();
        let said = refusal(self.a1, "demo");
        assert!(said.contains("may open only vm-*"), "{said}");
        for volume in ["demo?shared", "demo?vm-1", "absent", "vm"] {
            assert_eq!(refusal(self.a1, volume), said);
        }
        assert_eq!(refusal(self.worker, "demo"), said);
        assert!(refusal(self.a1, "vm-1?attachment=1-1").contains("no attachments"));
        self.in_the_trail("kvm1 from", "a1 refused NBD access to demo");
        let info = |volume| Client::info(self.a1, &self.cluster.folder().join("kvm1"), volume);
        info("vm-1").unwrap();
        assert_eq!(info("demo").unwrap_err().to_string(), said);
        self.fails(
            &commands("operate/nbd", "qemu").replace("vm-1", "demo"),
            &said,
        );
        self.fails("qemu-img info nbd://10.0.1.10:10809/vm-1", "use nbds://");
    }

    fn bad_certificates_are_refused(&self) {
        let (stranger, other) = ("(unknown)", self.cluster.folder().join("other"));
        let authority = Authority::create(&other, CLUSTER_ID).unwrap();
        authority.issue(&other, "a1", NodeId(1)).unwrap();
        authority.issue(&other, "x", NodeId(77)).unwrap();
        self.directory("wrong", "other/x.pem", "other/x-key.pem");
        self.refused("wrong", "vm-1", stranger, "does not know the certificate");
        self.directory("posing", "other/a1.pem", "other/a1-key.pem");
        self.refused("posing", "vm-1", stranger, "not issued by this cluster");

        self.directory("copied", "kvm1/client-cert.pem", "other/x-key.pem");
        self.open(self.a1, "copied", "vm-1").unwrap_err();
        self.in_the_trail(stranger, "did not prove that it has its certificate's key");
        self.run("rm copied/client-*");
        let qemu = commands("operate/nbd", "qemu").replace("kvm1", "copied");
        self.fails(&qemu, "presented no certificate");
        self.in_the_trail(stranger, "presented no certificate");

        self.run(
            "domain-ctl create certificate far --volume '*' --from-network 10.9.0.0/16 -d far",
        );
        self.refused("far", "vm-1", "far from", "may not be used from 127.");
        self.run("domain-ctl create certificate person --role admin -d person");
        self.refused("person", "vm-1", "person from", "may open no volumes");
    }

    fn a_companys_certificate_is_registered(&self) {
        self.run("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=backup -days 2 -addext basicConstraints=CA:FALSE -keyout backup.key -out backup.pem");
        self.run(&commands("operate/access", "existing").replace(" db ", " vm-1 "));
        let list: Option<CredentialList> = self.cluster.get(&["get", "credentials", "backup"]);
        let Credential {
            created_ms,
            expires_ms,
            ..
        } = list.unwrap().items[0];
        assert!(expires_ms - created_ms <= 2 * 86_400_000);
        self.directory("backup", "backup.pem", "backup.key");
        self.opened(self.a1, "backup", "vm-1");
        let authority = "domain-ctl create certificate all --volume db --existing tls/ca.pem";
        self.fails(authority, "an authority's");
    }

    fn clients_are_listed_until_their_certificates_end(&self) {
        let direct = self.opened(self.a1, "kvm1", "vm-1");
        let forwarded = self.opened(self.worker, "kvm1", "vm-1?shared");
        let mut kept = self.opened(self.a1, "backup", "vm-1");
        let plain = verify::open(&self.cluster.nbd(Node::B1), "demo", SOON);
        let wanted = [
            "demo b1 None None false",
            r#"vm-1 a1 None Some("kvm1") false"#,
            r#"vm-1 a1 Some("worker-1") Some("kvm1") true"#,
            r#"vm-1 a1 None Some("backup") false"#,
        ];
        wait_until("all are listed", SOON, || {
            (self.clients(&[])? == wanted).then_some(())
        });
        assert_eq!(self.clients(&["--volume", "demo"]).unwrap(), wanted[..1]);
        wait_until("all are counted", SOON, || {
            let nodes: NodeList = self.cluster.get(&["get", "nodes"])?;
            let counts: Option<Vec<_>> = nodes.items.iter().map(|it| it.clients).collect();
            (counts? == [3, 1, 0, 1]).then_some(())
        });
        plain.close();
        let refusal = Session::open(&self.cluster.nbd(Node::B1), "vm-1").err();
        let primary = self.cluster.nbd(Node::A1).uri("vm-1");
        assert!(format!("{refusal:?}").contains(&primary), "{refusal:?}");
        wait_until("the other site names the primary's address", SOON, || {
            let said = self.open(self.b1, "kvm1", "vm-1").unwrap_err().to_string();
            (said.contains(&format!("nbds://{}/vm-1", self.a1))).then_some(())
        });

        self.run("domain-ctl revoke kvm1");
        direct.until_closed();
        forwarded.until_closed();
        self.in_the_trail("kvm1 from", "worker-1 refused an open NBD connection");
        self.refused("kvm1", "vm-1", "kvm1 from", "was revoked");
        // A slow machine needs a longer life to connect within it.
        let brief = [2, 8, 20].into_iter().find_map(|seconds| {
            self.run(&format!(
                "rm -rf brief; domain-ctl create certificate brief --volume vm-1 --expires {seconds}s -d brief"
            ));
            self.open(self.a1, "brief", "vm-1").ok()
        });
        brief.unwrap().until_closed();
        self.refused("brief", "vm-1", "brief from", "expired at");
        assert_eq!(kept.read(BLOCK_BYTES), [7; BLOCK_BYTES]);
    }

    fn clients(&self, more: &[&str]) -> Option<Vec<String>> {
        let list: NbdClientList = self.cluster.get(&[&["get", "clients"], more].concat())?;
        let rows = list.items.into_iter().map(|it| {
            let (via, holder) = (it.via, it.holder);
            format!("{} {} {via:?} {holder:?} {}", it.volume, it.node, it.shared)
        });
        list.unknown_at.is_empty().then(|| rows.collect())
    }

    /// Row 25, with more writes than a node takes of a client at once.
    fn a_dead_clients_writes_never_follow_its_successors(&self, at: SocketAddr) {
        const WRITES: usize = 256 + 64;
        let name = format!("at-{}", at.ip());
        self.run(&format!(
            "domain-ctl create certificate {name} --volume suspended -d {name}"
        ));
        // So that a1 is the primary, wherever the other one connects.
        let first = self.opened(self.a1, &name, "suspended?shared");
        let mut dies = self.opened(at, &name, "suspended");
        dies.send(0, &[0xaa; BLOCK_BYTES]);
        dies.receive();
        drop(first);
        self.cluster.signal(Node::B1, Signal::STOP);
        for block in 0..WRITES {
            dies.send(block * BLOCK_BYTES, &[0xaa; BLOCK_BYTES]);
        }
        drop(dies);
        let mut succeeds = self.opened(self.a1, &name, "suspended");
        let written = vec![0xbb; WRITES * BLOCK_BYTES];
        succeeds.send(0, &written);
        self.cluster.signal(Node::B1, Signal::CONT);
        succeeds.receive();
        wait_until("the dead client is gone", SOON, || {
            let nodes: NodeList = self.cluster.get(&["get", "nodes"])?;
            (nodes.items[0].clients == Some(1)).then_some(())
        });
        assert!(succeeds.read(written.len()) == written);
    }

    fn a_members_certificate_opens_all_until_it_is_removed(&mut self) {
        let nodes: NodeList = self.cluster.get(&["get", "nodes"]).unwrap();
        assert_eq!(nodes.items[0].nbds_address, Some(self.a1.to_string()));
        assert_eq!(nodes.items[2].nbds_address, None);
        self.directory("member", "tls/worker-1.pem", "tls/worker-1-key.pem");
        let member = self.opened(self.a1, "member", "demo");

        let tls = self.cluster.folder().join("tls");
        let authority = Authority::load(&tls, CLUSTER_ID).unwrap();
        let issued = authority.issue_for(&tls, "old", NodeId(2), &[], Duration::ZERO);
        issued.unwrap();
        self.directory("old", "tls/old.pem", "tls/old-key.pem");
        wait_until("it expires", SOON, || {
            self.open(self.a1, "old", "demo").err()
        });
        self.refused("old", "demo", "(unknown)", "names node b1, but has expired");

        self.cluster.kill_worker(0);
        (self.cluster).until_done(&["remove", "node", "worker-1"], SOON);
        member.until_closed();
        self.refused("member", "demo", "node ", "was removed from the cluster");
    }
}

/// The commands that a page marks with this name.
fn commands(page: &str, name: &str) -> String {
    let file = Path::new("docs").join(page).with_extension("md");
    let text = fs::read_to_string(workspace().join(file)).unwrap();
    let mark = format!("<!-- tested: {name} -->\n```sh\n");
    let (_, rest) = text.split_once(&mark).expect(name);
    rest.split_once("```").unwrap().0.to_owned()
}
