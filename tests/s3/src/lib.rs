//! A real S3 server for tests, on loopback: `s3s-fs`, with atomic conditional writes and with faults to switch on.
//!
//! Each folder in its root is a bucket, and each object is a file of that name.

mod service;

pub use service::Faults;

use hyper_util::rt::TokioIo;
use parking_lot::{Mutex, MutexGuard};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use s3s::auth::SimpleAuth;
use s3s::service::{S3Service, S3ServiceBuilder};
use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::Runtime;
use tokio_rustls::TlsAcceptor;

/// The only access key.
pub const KEY_ID: &str = "test-key";
/// Its secret.
pub const SECRET: &str = "test-secret-key";

/// The server's certificate, in PEM.
pub struct Tls {
    /// The chain.
    pub certificate_pem: String,
    /// Its private key.
    pub key_pem: String,
}

/// A server on threads of its own. Dropping it closes all its connections.
pub struct Server {
    runtime: Option<Runtime>,
    port: u16,
    scheme: &'static str,
    faults: Arc<Mutex<Faults>>,
}

impl Server {
    /// Serves `root` on 127.0.0.1. Port 0 takes a free one.
    pub fn start(root: &Path, port: u16, tls: Option<Tls>, faults: Faults) -> io::Result<Self> {
        let files = s3s_fs::FileSystem::new(root)
            .map_err(|error| io::Error::other(format!("{error:?}")))?;
        let faults = Arc::new(Mutex::new(faults));
        let mut builder = S3ServiceBuilder::new(service::Service::new(files, faults.clone()));
        builder.set_auth(SimpleAuth::from_single(KEY_ID, SECRET));
        let acceptor = tls.map(acceptor).transpose().map_err(io::Error::other)?;
        let scheme = if acceptor.is_some() { "https" } else { "http" };
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()?;
        runtime.spawn(accept(listener, acceptor, builder.build()));
        Ok(Self {
            runtime: Some(runtime),
            port,
            scheme,
            faults,
        })
    }

    /// The port that it listens on.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Such as `http://127.0.0.1:9000`.
    pub fn endpoint(&self) -> String {
        format!("{}://127.0.0.1:{}", self.scheme, self.port)
    }

    /// The faults, which may be changed at any time.
    pub fn faults(&self) -> MutexGuard<'_, Faults> {
        self.faults.lock()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // On another thread, because the caller may be async.
        let runtime = self.runtime.take();
        let _ = std::thread::spawn(move || drop(runtime)).join();
    }
}

fn acceptor(tls: Tls) -> Result<TlsAcceptor, Box<dyn std::error::Error + Send + Sync>> {
    let chain =
        CertificateDer::pem_slice_iter(tls.certificate_pem.as_bytes()).collect::<Result<_, _>>()?;
    let config = rustls::ServerConfig::builder_with_provider(
        rustls::crypto::ring::default_provider().into(),
    )
    .with_safe_default_protocol_versions()?
    .with_no_client_auth()
    .with_single_cert(
        chain,
        PrivateKeyDer::from_pem_slice(tls.key_pem.as_bytes())?,
    )?;
    Ok(Arc::new(config).into())
}

async fn accept(
    listener: std::net::TcpListener,
    tls: Option<TlsAcceptor>,
    service: S3Service,
) -> io::Result<()> {
    let listener = tokio::net::TcpListener::from_std(listener)?;
    loop {
        let (stream, _) = listener.accept().await?;
        let (tls, service) = (tls.clone(), service.clone());
        tokio::spawn(async move {
            stream.set_nodelay(true)?;
            match tls {
                Some(tls) => serve(tls.accept(stream).await?, service).await,
                None => serve(stream, service).await,
            }
        });
    }
}

async fn serve(stream: impl AsyncRead + AsyncWrite + Unpin, service: S3Service) -> io::Result<()> {
    let connection =
        hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    connection.await.map_err(io::Error::other)
}
