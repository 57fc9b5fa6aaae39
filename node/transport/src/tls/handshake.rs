//! The TLS handshake. Rustls does all of it, and then hands over the traffic keys.

use super::records::{KeySchedule, Records};
use bytes::{Buf, BytesMut};
use rustls::client::UnbufferedClientConnection;
use rustls::pki_types::CertificateDer;
use rustls::server::UnbufferedServerConnection;
use rustls::unbuffered::{ConnectionState, EncodeError, UnbufferedStatus};
use rustls::{CommonState, Error};
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// A flight of a handshake may have 64 KiB.
const UNPROCESSED_BYTES_MAX: usize = 128 << 10;
const READ_BYTES: usize = 16 << 10;

/// One end of a handshake.
pub(super) enum Handshake {
    Client(UnbufferedClientConnection),
    Server(UnbufferedServerConnection),
}

/// The result of a handshake.
pub(super) struct Established {
    pub(super) records: Records,
    pub(super) peer_certificates: Vec<CertificateDer<'static>>,
    pub(super) protocol: Option<Vec<u8>>,
    /// Data that arrived together with the peer's last flight.
    pub(super) plain: BytesMut,
    /// The start of the next record.
    pub(super) sealed: BytesMut,
}

impl Handshake {
    pub(super) async fn run(mut self, socket: &mut TcpStream) -> io::Result<Established> {
        let (mut sealed, mut plain, mut outgoing) = (BytesMut::new(), BytesMut::new(), Vec::new());
        loop {
            self.process(&mut sealed, &mut plain, &mut outgoing)?;
            socket.write_all(&outgoing).await?;
            outgoing.clear();
            if !self.state().is_handshaking() {
                break;
            }
            if sealed.len() >= UNPROCESSED_BYTES_MAX {
                return Err(io::Error::other("a TLS record without an end"));
            }
            sealed.reserve(READ_BYTES);
            if socket.read_buf(&mut sealed).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let state = self.state();
        let peer_certificates = state.peer_certificates().unwrap_or_default().to_vec();
        let protocol = state.alpn_protocol().map(<[u8]>::to_vec);
        Ok(Established {
            records: self.into_records().map_err(refused)?,
            peer_certificates,
            protocol,
            plain,
            sealed,
        })
    }

    fn state(&self) -> &CommonState {
        match self {
            Handshake::Client(it) => it,
            Handshake::Server(it) => it,
        }
    }

    /// Gives rustls all whole records that have arrived, and collects its answer.
    fn process(
        &mut self,
        sealed: &mut BytesMut,
        plain: &mut BytesMut,
        outgoing: &mut Vec<u8>,
    ) -> io::Result<()> {
        loop {
            let (discard, has_more) = match self {
                Handshake::Client(it) => step(it.process_tls_records(sealed), plain, outgoing),
                Handshake::Server(it) => step(it.process_tls_records(sealed), plain, outgoing),
            }?;
            sealed.advance(discard);
            if !has_more {
                return Ok(());
            }
        }
    }

    /// Rustls calls this dangerous because the caller must then update the keys in time, which [`Records`] does.
    fn into_records(self) -> Result<Records, Error> {
        match self {
            Handshake::Client(it) => {
                let (secrets, schedule) = it.dangerous_into_kernel_connection()?;
                Records::new(secrets, KeySchedule::Client(schedule))
            }
            Handshake::Server(it) => {
                let (secrets, schedule) = it.dangerous_into_kernel_connection()?;
                Records::new(secrets, KeySchedule::Server(schedule))
            }
        }
    }
}

/// Does what rustls is ready for. Returns how many bytes of input it has used, and whether it may have more to do.
fn step<Data>(
    status: UnbufferedStatus<'_, '_, Data>,
    plain: &mut BytesMut,
    outgoing: &mut Vec<u8>,
) -> io::Result<(usize, bool)> {
    let mut discard = status.discard;
    match status.state.map_err(refused)? {
        ConnectionState::ReadTraffic(mut traffic) => {
            while let Some(record) = traffic.next_record() {
                let record = record.map_err(refused)?;
                discard += record.discard;
                plain.extend_from_slice(record.payload);
            }
        }
        ConnectionState::EncodeTlsData(mut data) => {
            let start = outgoing.len();
            if let Err(EncodeError::InsufficientSize(size)) = data.encode(&mut []) {
                outgoing.resize(start + size.required_size, 0);
                let encoded = data.encode(&mut outgoing[start..]);
                outgoing.truncate(start + encoded.map_err(io::Error::other)?);
            }
        }
        ConnectionState::TransmitTlsData(data) => data.done(),
        ConnectionState::WriteTraffic(_) | ConnectionState::BlockedHandshake => {
            return Ok((discard, false));
        }
        ConnectionState::PeerClosed | ConnectionState::Closed => {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        // Early data is switched off, and later kinds are unknown.
        _ => return Err(refused(Error::General("an unknown state".to_owned()))),
    }
    Ok((discard, true))
}

pub(super) fn refused(error: Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
