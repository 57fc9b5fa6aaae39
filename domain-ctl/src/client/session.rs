//! The context that a command uses: which one that is, and how it keeps up with the cluster's nodes and authority.

use crate::arguments::Arguments;
use crate::contexts::{Context, Contexts, LOCAL};
use crate::failure::Failure;
use isthmus_api::client::{AUTHORITY_VARIABLE, Client, Proof, Route, Security, is_https};
use isthmus_api::{ApiEndpointList, ApiError, authority, endpoints};
use std::time::{Duration, Instant, SystemTime};

/// How often a command that goes on reading asks for the authority.
const AUTHORITY_PERIOD: Duration = Duration::from_secs(1);
/// How often the nodes are asked for. The answer waits for those that are down.
const NODES_PERIOD_SECONDS: u64 = 60;

/// A context in use.
pub struct Session {
    /// Its name.
    pub name: String,
    /// What it holds.
    pub context: Context,
    learned: Option<Instant>,
}

impl Session {
    /// The one that the command line means, if any.
    pub fn chosen(arguments: &Arguments) -> Result<Option<Session>, Failure> {
        let (api, named) = (&arguments.api, arguments.context.as_deref());
        let is_addressed = arguments.is_api_given;
        let is_plain = is_addressed && !api.iter().any(|it| is_https(it));
        let has_own_authority = is_addressed && std::env::var_os(AUTHORITY_VARIABLE).is_some();
        match named {
            Some(LOCAL) => return Ok(None),
            None if is_plain || has_own_authority => return Ok(None),
            Some(_) if is_plain => {
                let text = "a context is not used over plain HTTP: leave out --api or --context";
                return Err(Failure::Usage(text.to_owned()));
            }
            Some(_) | None => {}
        }
        let contexts = Contexts::load()?;
        let mut name = named.or(contexts.current.as_deref());
        if is_addressed && named.is_none() {
            // Another cluster may have the same authority. It must not get this one's token.
            let fits = |it: &Context| api.iter().all(|url| !is_https(url) || it.has(url));
            let mut names = name
                .into_iter()
                .chain(contexts.all.keys().map(String::as_str));
            name = names.find(|name| contexts.all.get(*name).is_some_and(fits));
            if name.is_none() {
                return Err(Failure::Usage(format!(
                    "you are not logged in to {}: run domain-ctl login, name a context with \
                     --context, or set {AUTHORITY_VARIABLE} and ISTHMUS_TOKEN_FILE",
                    api.join(",")
                )));
            }
        }
        let Some(name) = name else { return Ok(None) };
        Ok(Some(Session {
            name: name.to_owned(),
            context: contexts.named(name)?.clone(),
            learned: None,
        }))
    }

    /// A token in the environment goes before the saved one.
    pub fn security(&self) -> Result<Security, Failure> {
        let Context {
            authority,
            credential,
            ..
        } = &self.context;
        Proof::from_environment()
            .and_then(|proof| Security::new(authority, proof.as_ref().or(Some(credential))))
            .map_err(|why| {
                let error = ApiError::new(format!("can't use the context {}", self.name));
                Failure::Refused(error.because(why))
            })
    }

    /// Learns from the node that has just answered. No command fails over this: the next one tries again.
    pub fn keep_up(&mut self, cluster: &Client, is_after_change: bool) {
        if !is_after_change
            && self
                .learned
                .is_some_and(|it| it.elapsed() < AUTHORITY_PERIOD)
        {
            return;
        }
        let before = self.context.clone();
        learn(&mut self.context, cluster);
        self.learned = Some(Instant::now());
        if self.context == before {
            return;
        }
        if let Ok(security) = self.security() {
            cluster.set_security(security);
        }
        let _ = Contexts::update(|contexts| {
            // A login or logout in the meantime stands.
            let saved = contexts.all.get_mut(&self.name);
            if let Some(saved) = saved.filter(|it| {
                it.credential == before.credential && it.cluster_id == before.cluster_id
            }) {
                saved.clone_from(&self.context);
            }
            Ok(())
        });
    }
}

/// Brings a context up to date from the node that answered last, if that was verified.
pub(super) fn learn(context: &mut Context, cluster: &Client) {
    let address = cluster.last_address();
    if !is_https(address) {
        return;
    }
    let bundle_by = |authority: &str| bundle(address, Security::new(authority, None).ok()?).ok();
    // Behind a proxy, the cluster's authority is not the one that verifies the address.
    if let Some(current) = bundle_by(&context.authority)
        && current != context.authority
        && bundle_by(&current).is_some()
    {
        context.authority = current;
    }
    let now = SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_secs();
    if now.abs_diff(context.nodes_learned) >= NODES_PERIOD_SECONDS
        && let Ok(answer) = cluster.call(Route::LastOnly, &endpoints::list_api_endpoints())
        && let Ok(ApiEndpointList { items }) = answer.parse()
    {
        context.learn(items);
        context.nodes_learned = now;
    }
}

/// The authority that the node at this address names.
///
/// # Errors
/// The address, and why it gave none.
pub fn bundle(address: &str, security: Security) -> Result<String, String> {
    let node = Client::with_security(&[address.to_owned()], super::options(), Some(security))?;
    let text = node.text_at_first(&endpoints::get_authority().path);
    Ok(authority::only_certificates(
        &text.map_err(|it| it.to_string())?,
    ))
}
