//! Tokens, client certificates, logging in, and contexts.

use clap::{ArgGroup, Args, Subcommand};
use isthmus_api::{AccessRole, CreateCredential, NodeRole};
use std::path::PathBuf;

pub(super) use isthmus_api::client::https_url;

/// `create token`.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  domain-ctl create token oncall --role operator > oncall.token\n  domain-ctl create token monitor --role viewer --expires 365d --from-network 10.0.9.0/24"
)]
pub struct CreateToken {
    /// The holder's name, as shown in the audit trail
    pub name: String,
    /// viewer (reads), operator (changes that lose no data) or admin (everything)
    #[arg(long)]
    pub role: AccessRole,
    /// How long it is valid, e.g. 12h or 90d
    #[arg(long, value_name = "DURATION", value_parser = lifetime_seconds, default_value = "90d")]
    pub expires: u64,
    /// Accept it only from this network or address; can be repeated
    #[arg(long, value_name = "CIDR", value_delimiter = ',')]
    pub from_network: Vec<String>,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// `create join-token`.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  domain-ctl create join-token --site site-b --role data --uses 2 > site-b.token\n  domain-ctl create join-token --site witness --role witness > witness.token\nUse it with isthmusd join, or as the chart's nodes.join.token. `get credentials` lists it, and `revoke NAME` ends it."
)]
pub struct CreateJoinToken {
    /// Its name, as shown in the audit trail [default: join-ROLE-SITE]
    pub name: Option<String>,
    /// The site of the new nodes
    #[arg(long, visible_alias = "domain")]
    pub site: String,
    /// Their role: data, witness or diskless. A data node gets the key of the cluster's authority
    #[arg(long, value_parser = node_role)]
    pub role: NodeRole,
    /// How many nodes may join [default: 1; for diskless nodes, any number]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=256))]
    pub uses: Option<u32>,
    /// How long it is valid, e.g. 1h or 7d
    #[arg(long, value_name = "DURATION", value_parser = lifetime_seconds, default_value = "24h")]
    pub expires: u64,
    /// Accept it only from this network or address; can be repeated
    #[arg(long, value_name = "CIDR", value_delimiter = ',')]
    pub from_network: Vec<String>,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// `create certificate`.
#[derive(Debug, Args)]
#[command(
    group = ArgGroup::new("source").required(true),
    group = ArgGroup::new("rights").required(true).multiple(true),
    after_help = "Examples:\n  domain-ctl create certificate kvm1 --volume 'vm-*' --directory kvm1\n  domain-ctl create certificate deploy --role operator --expires 30d --directory deploy\n  domain-ctl create certificate backup --volume db --existing backup.pem"
)]
pub struct CreateCertificate {
    /// The holder's name, as shown in the audit trail
    pub name: String,
    /// A volume that it may read and write over NBD, or a prefix followed by *; can be repeated
    #[arg(long, value_name = "NAME", value_delimiter = ',', group = "rights")]
    pub volume: Vec<String>,
    /// Its role at the admin API: viewer, operator or admin
    #[arg(long, group = "rights")]
    pub role: Option<AccessRole>,
    /// Make a key, and write client-key.pem, client-cert.pem and ca-cert.pem here
    #[arg(short, long, value_name = "DIR", group = "source")]
    pub directory: Option<PathBuf>,
    /// Register this certificate (PEM) instead, whoever issued it
    #[arg(long, value_name = "FILE", group = "source")]
    pub existing: Option<PathBuf>,
    /// How long it is valid, e.g. 12h or 90d [default: 365d; with --existing, until the certificate expires]
    #[arg(long, value_name = "DURATION", value_parser = lifetime_seconds)]
    pub expires: Option<u64>,
    /// Accept it only from this network or address; can be repeated
    #[arg(long, value_name = "CIDR", value_delimiter = ',')]
    pub from_network: Vec<String>,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// `revoke`.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  domain-ctl revoke oncall --reason 'laptop lost'\n  domain-ctl revoke backup --id 5d41402abc4b"
)]
pub struct Revoke {
    /// The holder's name
    pub name: String,
    /// Revoke only this one (see `get credentials`)
    #[arg(long)]
    pub id: Option<String>,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// `login`.
#[derive(Debug, Args)]
#[command(
    after_help = "Without an option for it, the token comes from ISTHMUS_TOKEN, ISTHMUS_TOKEN_FILE or a prompt.\nThe context gets the cluster's name, unless --context gives another.\n\nExamples:\n  domain-ctl login https://10.0.1.10:9443\n  domain-ctl login https://10.0.1.10:9443 --authority ca.pem --token-file oncall.token"
)]
pub struct Login {
    /// The HTTPS address of any node; the port defaults to 9443
    #[arg(value_parser = https_url)]
    pub url: String,
    /// The cluster's ca.pem; without it or --fingerprint, you are asked to confirm a fingerprint
    #[arg(long, value_name = "FILE")]
    pub authority: Option<PathBuf>,
    /// The authority's SHA-256 fingerprint, as `domain-ctl whoami` shows it on a node
    #[arg(long, value_name = "HEX", value_parser = fingerprint, conflicts_with = "authority")]
    pub fingerprint: Option<String>,
    /// Read the token from this file, or from standard input with -
    #[arg(long, value_name = "FILE", group = "proof")]
    pub token_file: Option<PathBuf>,
    /// The token itself; other users of this machine can see it in the process list
    #[arg(long, group = "proof")]
    pub token: Option<String>,
    /// Use this client certificate instead of a token
    #[arg(long, value_name = "FILE", group = "proof", requires = "key")]
    pub certificate: Option<PathBuf>,
    /// The certificate's key
    #[arg(long, value_name = "FILE", requires = "certificate")]
    pub key: Option<PathBuf>,
}

/// What to do with contexts.
#[derive(Debug, Subcommand)]
pub enum ContextAction {
    /// List the contexts (the default)
    #[command(after_help = "Example:\n  domain-ctl context list")]
    List,
    /// Use this context from now on
    #[command(
        after_help = "Examples:\n  domain-ctl context use prod\n  domain-ctl context use local"
    )]
    Use {
        /// Its name; `local` is this machine's loopback API
        name: String,
    },
    /// Forget a context and its token
    #[command(after_help = "Example:\n  domain-ctl context delete prod")]
    Delete {
        /// Its name
        name: String,
    },
}

fn node_role(text: &str) -> Result<NodeRole, &'static str> {
    let mut roles = [NodeRole::Data, NodeRole::Witness, NodeRole::Diskless].into_iter();
    roles
        .find(|it| it.as_str() == text)
        .ok_or("use data, witness or diskless")
}

/// How long a credential lasts.
pub(super) fn lifetime_seconds(text: &str) -> Result<u64, String> {
    isthmus_notation::duration::seconds(text)
        .filter(|it| (1..=CreateCredential::LIFETIME_SECONDS_MAX).contains(it))
        .ok_or_else(|| "use a duration from 1s to 3650d, e.g. 12h or 90d".to_owned())
}

fn fingerprint(text: &str) -> Result<String, &'static str> {
    let hex = text.replace(':', "").to_ascii_lowercase();
    let is_whole = hex.len() == 64 && hex.bytes().all(|it| it.is_ascii_hexdigit());
    is_whole.then_some(hex).ok_or("use all 64 hex digits")
}
