//! Keeps the join tokens for this Kubernetes cluster's machines in Secrets.

use super::founding::INVITATIONS;
use super::release::{DATA_TOKEN, DISKLESS_TOKEN, Placement, Release};
use crate::storage::Storage;
use isthmus_api::{CredentialState, JoinRights, JoinToken, NodeRole, endpoints};
use isthmus_resources::Error;
use k8s_openapi::api::core::v1::{Node, Pod, Secret};
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use serde_json::json;

/// A workers' token is renewed once half of this is over.
const LIFETIME_SECONDS: u64 = 24 * 3600;
/// Addresses in a Secret. A joining node may wait for each that is dead.
const URLS_MAX: usize = 4;

/// Makes tokens, and stores them.
pub struct Issuer<'a> {
    pub release: &'a Release,
    pub storage: &'a Storage,
    pub placement: &'a Placement,
    /// The agent's pod. Its DaemonSet owns the Secrets, so they go with the release.
    pub agent: &'a Pod,
}

impl Issuer<'_> {
    /// Makes the one token for the data machines that the founder has counted. It is never renewed.
    pub async fn invite_data_machines(&self, founder: &Node) -> Result<(), Error> {
        let Some(uses) = founder
            .annotations()
            .get(INVITATIONS)
            .and_then(|it| it.parse().ok())
        else {
            return Ok(());
        };
        let token = self.create(NodeRole::Data, Some(uses)).await?;
        self.store(DATA_TOKEN, &token, &self.urls().await?).await?;
        let done = json!({"annotations": {INVITATIONS: null}});
        self.release.mark(&founder.name_any(), done).await
    }

    /// Replaces the workers' token if it is missing, old or revoked, or pins another authority. Also keeps its addresses current.
    pub async fn renew_for_workers(&self) -> Result<(), Error> {
        let secret = self.release.api::<Secret>().get_opt(DISKLESS_TOKEN).await?;
        let data = secret.and_then(|it| it.data).unwrap_or_default();
        let text = |key: &str| {
            data.get(key)
                .map(|it| String::from_utf8_lossy(&it.0).into_owned())
        };
        let (stored, urls) = (
            text("token").and_then(|it| JoinToken::decode(&it).ok()),
            self.urls().await?,
        );
        let token = match &stored {
            Some(token) if self.is_good(token).await? => token.clone(),
            _ => self.create(NodeRole::Diskless, None).await?,
        };
        if Some(&token) != stored.as_ref() || text("url").as_ref() != Some(&urls) {
            self.store(DISKLESS_TOKEN, &token, &urls).await?;
        }
        Ok(())
    }

    async fn is_good(&self, token: &JoinToken) -> Result<bool, Error> {
        let list = self
            .storage
            .confirmed(endpoints::list_credentials())
            .await?;
        let (digest, renewed_ms) = (token.sha256(), list.observed.at_ms + LIFETIME_SECONDS * 500);
        let lasts = (list.items.iter()).any(|it| {
            digest.starts_with(&it.id)
                && it.state == CredentialState::Valid
                && it.expires_ms > renewed_ms
        });
        Ok(lasts
            && token.site == self.placement.site
            && token.authority == self.storage.authority().await?)
    }

    async fn create(&self, role: NodeRole, uses_left: Option<u32>) -> Result<JoinToken, Error> {
        let site = self.placement.site.clone();
        let name = format!("{:.63}", format!("chart-{}-{site}", role.as_str()));
        let cluster_id = self.storage.call(endpoints::whoami()).await?.cluster_id;
        let (authority, rights) = (
            self.storage.authority().await?,
            JoinRights {
                site,
                role,
                uses_left,
            },
        );
        let (token, request) =
            JoinToken::new(cluster_id, authority, name, rights, LIFETIME_SECONDS)
                .ok_or_else(|| Error::Passing("the system has no random numbers".to_owned()))?;
        self.storage
            .call(endpoints::create_credential(&request))
            .await?;
        Ok(token)
    }

    /// The addresses of data nodes that answer, this site's first.
    async fn urls(&self) -> Result<String, Error> {
        let mut nodes = self.storage.confirmed(endpoints::list_nodes()).await?.items;
        nodes.retain(|it| it.role == NodeRole::Data && it.answers);
        nodes.sort_by_key(|it| it.domain != self.placement.site);
        let all = self
            .storage
            .call(endpoints::list_api_endpoints())
            .await?
            .items;
        let urls = nodes
            .iter()
            .filter_map(|node| all.iter().find(|it| it.node == node.name)?.url.as_deref());
        Ok(Vec::from_iter(urls.take(URLS_MAX)).join(","))
    }

    async fn store(&self, name: &str, token: &JoinToken, urls: &str) -> Result<(), Error> {
        let secret = json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": name, "ownerReferences": super::release::owners_like(self.agent)},
            "stringData": {"token": token.encode(), "url": urls},
        });
        let (api, how) = (
            self.release.api::<Secret>(),
            PatchParams::apply("isthmus-agent").force(),
        );
        api.patch(name, &how, &Patch::Apply(secret)).await?;
        Ok(())
    }
}
