//! API servers that tests take in turns, since starting one costs four seconds of processor time.
//!
//! A slot is a lock file, so tests in different processes share the pool. The file names a server's folder only while that
//! server is clean. A test returns its server by putting etcd's keys back as they were at the start.

use crate::json::{items, text};
use crate::programs::build_folder;
use crate::server::Server;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const SLOTS_MAX: usize = 256;
/// Another process can take a port between its choice and the server's start.
const STARTS_MAX: usize = 3;
const SETTLED_WITHIN: Duration = Duration::from_secs(10);
/// Admission caches these for 30 s, so a server that has had one is not used again.
const CACHED: [&str; 2] = ["/registry/limitranges/", "/registry/resourcequotas/"];

/// etcd's keys and values, in base64.
type Keys = BTreeMap<String, String>;

/// A server that no other test uses while this lives.
pub struct Lease {
    pub server: Server,
    slot: PathBuf,
    _lock: File,
}

impl Lease {
    pub fn take() -> Lease {
        let pool = build_folder().join("kubernetes-servers");
        fs::create_dir_all(&pool).expect("the build folder is writable");
        let mut slots = (0..SLOTS_MAX).map(|number| pool.join(format!("{number}.lock")));
        let free = slots.find_map(|slot| {
            let lock = File::options().create(true).append(true).open(&slot).ok()?;
            lock.try_lock().ok().map(|()| (slot, lock))
        });
        let (slot, lock) = free.expect("a free slot");
        let folder = fs::read_to_string(&slot).expect("the slot is readable");
        lock.set_len(0).expect("the slot is writable");
        let clean = Server::open(Path::new(&folder)).filter(Server::is_ready);
        Lease {
            server: clean.unwrap_or_else(|| start(&pool, &slot)),
            slot,
            _lock: lock,
        }
    }

    fn give_back(&self) -> Option<()> {
        let server = &self.server;
        let first = fs::read(server.folder.join("first.json")).ok()?;
        let (first, first_groups): (Keys, Value) = serde_json::from_slice(&first).ok()?;
        until(|| Some(!server.is_busy()))?;
        let now = keys(server)?;
        for key in now.keys().filter(|key| !first.contains_key(*key)) {
            let name = STANDARD.decode(key).ok()?;
            if CACHED.iter().any(|it| name.starts_with(it.as_bytes())) {
                return None;
            }
            server.etcd("deleterange", &json!({"key": key}))?;
        }
        for (key, value) in first
            .iter()
            .filter(|(key, value)| now.get(*key) != Some(value))
        {
            server.etcd("put", &json!({"key": key, "value": value}))?;
        }
        until(|| Some(groups(server)? == first_groups))?;
        server.touch().ok()?;
        fs::write(&self.slot, server.folder.to_str()?).ok()
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if std::thread::panicking() || self.give_back().is_none() {
            self.server.end();
        }
    }
}

fn until(holds: impl Fn() -> Option<bool>) -> Option<()> {
    let end = Instant::now() + SETTLED_WITHIN;
    while !holds()? {
        (Instant::now() < end).then_some(())?;
        std::thread::park_timeout(Duration::from_millis(20));
    }
    Some(())
}

fn start(pool: &Path, slot: &Path) -> Server {
    let mut log = String::new();
    for _ in 0..STARTS_MAX {
        let folder = tempfile::tempdir_in(pool).expect("a new folder").keep();
        match Server::start(&folder, slot) {
            Ok(server) => {
                let first = json!([keys(&server).expect("etcd answers"), groups(&server)]);
                fs::write(folder.join("first.json"), first.to_string()).expect("it is writable");
                return server;
            }
            Err(said) if said.contains("address already in use") => log = said,
            Err(said) => panic!("kube-apiserver does not start:\n{said}"),
        }
    }
    panic!("kube-apiserver gets no port:\n{log}");
}

fn keys(server: &Server) -> Option<Keys> {
    let [key, range_end] = ["/registry/", "/registry0"].map(|it| STANDARD.encode(it));
    let found = server.etcd("range", &json!({"key": key, "range_end": range_end}))?;
    let pair = |it: &Value| (text(&it["key"]).to_owned(), text(&it["value"]).to_owned());
    Some(items(&found["kvs"]).iter().map(pair).collect())
}

/// The API groups that the server announces.
fn groups(server: &Server) -> Option<Value> {
    serde_json::from_str(&server.read("/apis")?).ok()
}
