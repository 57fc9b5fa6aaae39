//! A loopback port that leads to a server, and can be cut.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use tests::nbd::endpoint::Endpoint;

#[derive(Default)]
struct Gate {
    is_cut: Mutex<bool>,
    mended: Condvar,
}

/// While it is cut, both ends hear nothing. What was sent meanwhile arrives late, as TCP would have it.
pub struct Line {
    address: SocketAddr,
    gate: Arc<Gate>,
}

impl Line {
    pub fn to(server: Endpoint) -> Line {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let line = Line {
            address: listener.local_addr().unwrap(),
            gate: Arc::default(),
        };
        let gate = Arc::downgrade(&line.gate);
        thread::spawn(move || {
            for (near, gate) in listener
                .incoming()
                .flatten()
                .map_while(|near| Some((near, gate.upgrade()?)))
            {
                let Ok(far) = server.connect() else { continue };
                let back = (far.try_clone().unwrap(), near.try_clone().unwrap());
                for (from, to) in [(near, far), back] {
                    let gate = gate.clone();
                    thread::spawn(move || carry(from, to, &gate));
                }
            }
        });
        line
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub fn set_cut(&self, is_cut: bool) {
        *self.gate.is_cut.lock().unwrap() = is_cut;
        self.gate.mended.notify_all();
    }
}

fn carry(mut from: TcpStream, mut to: TcpStream, gate: &Gate) {
    let _ = to.set_nodelay(true);
    let mut buffer = vec![0; 1 << 16];
    loop {
        let length = from.read(&mut buffer).unwrap_or(0);
        drop(
            gate.mended
                .wait_while(gate.is_cut.lock().unwrap(), |is_cut| *is_cut),
        );
        if length == 0 || to.write_all(&buffer[..length]).is_err() {
            let _ = to.shutdown(Shutdown::Both);
            return;
        }
    }
}
