//! A connection's bytes, plain or through TLS. The handshake runs within the first read, so it holds up no other connection and is under
//! the same bounds as a request.

use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{Accept, TlsAcceptor};

pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {
    fn socket(&self) -> &TcpStream;
}

impl Stream for TcpStream {
    fn socket(&self) -> &TcpStream {
        self
    }
}

impl Stream for TlsStream<TcpStream> {
    fn socket(&self) -> &TcpStream {
        self.get_ref().0
    }
}

pub enum Wire {
    Handshake(Box<Accept<TcpStream>>, Box<dyn FnOnce() + Send>),
    Open(Box<dyn Stream>),
    Failed,
}

impl Wire {
    /// `unproven` is called if the client shows a certificate and can't prove that it has the key.
    pub fn tls(
        stream: TcpStream,
        config: Arc<ServerConfig>,
        unproven: Box<dyn FnOnce() + Send>,
    ) -> Wire {
        // If this fails, the connection is only slower.
        let _ = stream.set_nodelay(true);
        Wire::Handshake(Box::new(TlsAcceptor::from(config).accept(stream)), unproven)
    }

    /// Resets the connection, so that the kernel drops what it has not sent yet.
    pub fn abort(&mut self) {
        if let Wire::Open(stream) = std::mem::replace(self, Wire::Failed) {
            // If this fails, the connection is closed in the ordinary way.
            let _ = rustix::net::sockopt::set_socket_linger(stream.socket(), Some(Duration::ZERO));
        }
    }

    /// Finishes the handshake, and puts the certificate whose key the client has proven into `proven`.
    pub fn poll_open(
        &mut self,
        context: &mut Context<'_>,
        proven: &OnceLock<CertificateDer<'static>>,
    ) -> Poll<io::Result<Pin<&mut dyn Stream>>> {
        if let Wire::Handshake(handshake, _) = self {
            let outcome = ready!(Pin::new(handshake).poll(context));
            let cause = outcome
                .as_ref()
                .err()
                .and_then(|it| it.get_ref()?.downcast_ref());
            if let Wire::Handshake(_, unproven) = std::mem::replace(self, Wire::Failed)
                && let Some(rustls::Error::InvalidCertificate(_)) = cause
            {
                unproven();
            }
            let stream = outcome?;
            if let Some([own, ..]) = stream.get_ref().1.peer_certificates() {
                proven.get_or_init(|| own.clone());
            }
            *self = Wire::Open(Box::new(stream));
        }
        Poll::Ready(match self {
            Wire::Open(stream) => Ok(Pin::new(&mut **stream)),
            Wire::Handshake(..) | Wire::Failed => Err(io::ErrorKind::NotConnected.into()),
        })
    }
}
