//! An NBD client over TLS that does what real ones refuse to: it shows a certificate with any key, and dies with writes under way.

use crate::processes::rounds::SOON;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;

const STARTTLS: u32 = 5;
const INFO: u32 = 6;
const GO: u32 = 7;

#[derive(Debug)]
pub struct Client(StreamOwned<ClientConnection, TcpStream>);

impl Client {
    /// Opens a volume with the files in `directory`. The error has the server's words, if it said any.
    pub fn open(address: SocketAddr, directory: &Path, volume: &str) -> io::Result<Client> {
        Client::ask(GO, address, directory, volume)
    }

    /// Only asks for its size.
    pub fn info(address: SocketAddr, directory: &Path, volume: &str) -> io::Result<()> {
        Client::ask(INFO, address, directory, volume).map(drop)
    }

    fn ask(number: u32, address: SocketAddr, directory: &Path, volume: &str) -> io::Result<Client> {
        let read = |file: &str| CertificateDer::from_pem_file(directory.join(file)).unwrap();
        let key = PrivateKeyDer::from_pem_file(directory.join("client-key.pem")).unwrap();
        let key = rustls::crypto::ring::sign::any_supported_type(&key).unwrap();
        let own = SingleCertAndKey::from(CertifiedKey::new(vec![read("client-cert.pem")], key));
        let mut roots = RootCertStore::empty();
        roots.add(read("ca-cert.pem")).unwrap();
        let config = ClientConfig::builder()
            .with_root_certificates(roots)
            .with_client_cert_resolver(Arc::new(own));

        let mut socket = TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(SOON))?;
        socket.set_write_timeout(Some(SOON))?;
        socket.read_exact(&mut [0; 18])?;
        socket.write_all(&3_u32.to_be_bytes())?;
        option(&mut socket, STARTTLS, &[])?;
        let tls = ClientConnection::new(Arc::new(config), address.ip().into()).unwrap();
        let mut stream = StreamOwned::new(tls, socket);
        let length = (volume.len() as u32).to_be_bytes();
        let data = [&length, volume.as_bytes(), &[0; 2]].concat();
        option(&mut stream, number, &data)?;
        Ok(Client(stream))
    }

    /// Sends a write, and does not wait.
    pub fn send(&mut self, offset: usize, data: &[u8]) {
        self.request(1, offset, data.len(), data);
    }

    /// Waits for a reply, which must be no error.
    pub fn receive(&mut self) {
        let mut reply = [0; 16];
        self.0.read_exact(&mut reply).unwrap();
        assert_eq!(reply[..8], [0x67, 0x44, 0x66, 0x98, 0, 0, 0, 0]);
    }

    pub fn read(&mut self, length: usize) -> Vec<u8> {
        self.request(0, 0, length, &[]);
        self.receive();
        let mut data = vec![0; length];
        self.0.read_exact(&mut data).unwrap();
        data
    }

    #[track_caller]
    pub fn until_closed(mut self) {
        assert_eq!(self.0.read(&mut [0]).unwrap(), 0);
    }

    fn request(&mut self, command: u32, offset: usize, length: usize, data: &[u8]) {
        let head = [0x2560_9513, command, 0, 0, 0, offset as u32, length as u32];
        let bytes = [head.map(u32::to_be_bytes).as_flattened(), data].concat();
        self.0.write_all(&bytes).unwrap();
        self.0.flush().unwrap();
    }
}

fn option(stream: &mut (impl Read + Write), number: u32, data: &[u8]) -> io::Result<()> {
    let head = [number, data.len() as u32].map(u32::to_be_bytes);
    stream.write_all(&[b"IHAVEOPT", head.as_flattened(), data].concat())?;
    loop {
        let mut head = [0; 20];
        stream.read_exact(&mut head)?;
        let word = |at: usize| u32::from_be_bytes(*head[at..].first_chunk().unwrap());
        let mut data = vec![0; word(16) as usize];
        stream.read_exact(&mut data)?;
        match word(12) {
            1 => return Ok(()),
            3 => {}
            _ => return Err(io::Error::other(String::from_utf8_lossy(&data))),
        }
    }
}
