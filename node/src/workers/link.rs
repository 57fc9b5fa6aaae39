//! HTTPS to other clusters.

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use isthmus_catalog::Catalog;
use isthmusd_admin::login::trusted_authorities;
use isthmusd_workers::seams::{Https, PeerLink, Response};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

const CONNECT_WITHIN: Duration = Duration::from_secs(3);
/// A node closes a connection that is quiet for 15 s.
const IDLE_MAX: Duration = Duration::from_secs(10);

pub struct Link {
    /// The file of this cluster's certificate authority.
    pub authority: PathBuf,
}

struct Client(reqwest::Client);

impl PeerLink for Link {
    fn own_authority(&self, catalog: &Catalog) -> String {
        trusted_authorities(&self.authority, catalog).unwrap_or_default()
    }

    fn client(&self, authority: &str) -> Result<Box<dyn Https>, String> {
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates(
            CertificateDer::pem_slice_iter(authority.as_bytes()).flatten(),
        );
        let tls = rustls::ClientConfig::builder_with_provider(Arc::new(
            rustls::crypto::ring::default_provider(),
        ));
        let tls = tls
            .with_safe_default_protocol_versions()
            .map_err(|it| it.to_string())?;
        let http = reqwest::Client::builder()
            .user_agent(concat!("isthmusd/", env!("CARGO_PKG_VERSION")))
            .tls_backend_preconfigured(tls.with_root_certificates(roots).with_no_client_auth())
            .https_only(true)
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .connect_timeout(CONNECT_WITHIN)
            .pool_idle_timeout(IDLE_MAX);
        Ok(Box::new(Client(http.build().map_err(|it| it.to_string())?)))
    }
}

#[async_trait]
impl Https for Client {
    async fn post(
        &self,
        address: &str,
        path: &str,
        token: &str,
        body: Bytes,
    ) -> Result<Response, String> {
        let request = self.0.post(format!("{address}{path}")).bearer_auth(token);
        let request = request.header("content-type", "application/json");
        let response = request.body(body).send().await.map_err(broken)?;
        let status = response.status();
        let body = stream::try_unfold(response, |mut response| async {
            let piece = response.chunk().await.map_err(broken)?;
            Ok(piece.map(|it| (it, response)))
        });
        Ok(Response {
            status,
            body: body.boxed(),
        })
    }
}

fn broken(error: reqwest::Error) -> String {
    let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |it| it.source());
    causes.last().map(ToString::to_string).unwrap_or_default()
}
