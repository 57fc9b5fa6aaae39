//! Lets a local client without TLS use a server that demands it.

use super::{FIXED_NEWSTYLE, IHAVEOPT, NBDMAGIC, NO_ZEROES, connect_secured, nonsense};
use rustls::ClientConnection;
use std::io::{self, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::thread;

/// Greets the client in the server's place, then copies bytes both ways until either side leaves.
///
/// # Errors
/// The server can't be reached, or a connection breaks.
pub fn run(mut client: UnixStream, address: &str, tls: ClientConnection) -> io::Result<()> {
    let mut server = connect_secured(address, tls)?;
    server.socket().set_read_timeout(None)?;
    server.socket().set_write_timeout(None)?;
    let flags = FIXED_NEWSTYLE | NO_ZEROES;
    client.write_all(&[NBDMAGIC.to_be_bytes(), IHAVEOPT.to_be_bytes()].concat())?;
    client.write_all(&flags.to_be_bytes())?;
    // The server has been told these already.
    if super::u32(&mut client)? != u32::from(flags) {
        return Err(nonsense("the client lacks fixed newstyle or NO_ZEROES"));
    }
    let (mut replies, mut to_client) = (server.try_clone()?, client.try_clone()?);
    let replying = thread::Builder::new().name("nbd-relay".to_owned());
    replying.spawn(move || {
        // However it ends, the client sees the end.
        let _ = io::copy(&mut replies, &mut to_client);
        let _ = to_client.shutdown(Shutdown::Both);
    })?;
    let copied = io::copy(&mut client, &mut server);
    // The server finishes what it has received, and then closes.
    let _ = server.socket().shutdown(Shutdown::Write);
    copied.map(drop)
}
