//! An emulated link between programs on loopback. A connection to an entrance is relayed into a namespace, crosses the link as
//! real TCP, and is relayed from the other namespace to its target.

use crate::link::namespace::{self, Namespace};
use crate::link::switch::Switch;
use crate::link::{self, Condition};
use crate::nbd::endpoint::Endpoint;
use std::io;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

/// A link with the sides 0 and 1.
pub struct Bridge {
    listeners: Vec<Arc<TcpListener>>,
    switch: Switch,
    sides: [Namespace; 2],
}

impl Bridge {
    /// Makes a link in this condition.
    ///
    /// # Errors
    /// Not root, or no TUN devices here.
    pub fn start(condition: Condition) -> io::Result<Bridge> {
        let sides = [Namespace::create("side-0")?, Namespace::create("side-1")?];
        let switch = Switch::start(&sides, 1)?;
        switch.set(0, 1, condition);
        Ok(Bridge {
            listeners: Vec::new(),
            switch,
            sides,
        })
    }

    /// Opens an entrance that leads across the link to `target`, which is at `side`. It has the target's IP address, so the target's
    /// certificate fits it.
    ///
    /// # Errors
    /// No port is free.
    pub fn entrance(&mut self, side: usize, target: SocketAddr) -> io::Result<SocketAddr> {
        let bind = || TcpListener::bind((link::address(side), 0));
        let exit = namespace::within(self.sides[side].name(), bind)??;
        let exit = self.relay(
            exit,
            Endpoint {
                namespace: None,
                address: target,
            },
        )?;
        let across = Endpoint {
            namespace: Some(self.sides[1 - side].name().to_owned()),
            address: exit,
        };
        self.relay(TcpListener::bind((target.ip(), 0))?, across)
    }

    /// Changes the link, both ways.
    pub fn set(&self, condition: Condition) {
        self.switch.set(0, 1, condition);
    }

    /// Bytes of all packets that have crossed so far, both ways.
    #[must_use]
    pub fn carried(&self) -> u64 {
        self.switch.carried(0, 1) + self.switch.carried(1, 0)
    }

    fn relay(&mut self, listener: TcpListener, to: Endpoint) -> io::Result<SocketAddr> {
        let (address, listener) = (listener.local_addr()?, Arc::new(listener));
        self.listeners.push(Arc::clone(&listener));
        thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                let to = to.clone();
                // A failure closes the connection, which is all that the client can learn.
                thread::spawn(move || join(&client, &to.connect()?));
            }
        });
        Ok(address)
    }
}

impl Drop for Bridge {
    fn drop(&mut self) {
        for listener in &self.listeners {
            // This ends the thread that waits in accept.
            let _ = rustix::net::shutdown(&**listener, rustix::net::Shutdown::Read);
        }
    }
}

fn join(one: &TcpStream, other: &TcpStream) -> io::Result<()> {
    one.set_nodelay(true)?;
    other.set_nodelay(true)?;
    let copy = |mut from: &TcpStream, mut to: &TcpStream| {
        let how = match io::copy(&mut from, &mut to) {
            Ok(_) => Shutdown::Write,
            Err(_) => Shutdown::Both,
        };
        // It may be closed already.
        let _ = to.shutdown(how);
    };
    thread::scope(|scope| {
        scope.spawn(|| copy(one, other));
        copy(other, one);
    });
    Ok(())
}
