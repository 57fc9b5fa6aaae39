//! The grammar of changing to a new version.

use clap::Subcommand;

/// What to do about the change to a new version.
#[derive(Debug, Subcommand)]
pub enum Upgrade {
    /// Show which version each node runs, and what blocks the upgrade
    #[command(after_help = "Example:\n  domain-ctl upgrade status")]
    Status,
    /// Enable the new version's features; after this, no node can be downgraded
    #[command(
        long_about = "Enable the new version's features by raising the cluster's level to the \
            highest that all nodes support.\n\n\
            Until then, any node can go back to the previous version. Afterwards, a node that \
            starts with an older version is refused. Its replicas are kept until it runs a \
            newer one.\n\n\
            Every node must be reachable or marked as off (domain-ctl fence node NAME). Without \
            this command, the level rises automatically once all nodes have run the new version \
            for a day.",
        after_help = "Example:\n  domain-ctl upgrade finish --reason 'a week without complaints'"
    )]
    Finish {
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
}
