//! A command that takes `--wait` or `--no-wait` accepts both. The one that it does not declare names its default.

use clap::{Arg, ArgAction, Command};

/// Adds the missing flag to this command and to all below it.
pub fn with_both_flags(command: Command) -> Command {
    let has = |id: &str| command.get_arguments().any(|it| it.get_id() == id);
    let missing = match (has("wait"), has("no_wait")) {
        (true, false) => Some(Arg::new("no_wait").long("no-wait").conflicts_with("wait")),
        (false, true) => Some((Arg::new("wait").long("wait").short('w')).conflicts_with("no_wait")),
        _ => None,
    };
    let missing = missing.map(|it| it.action(ArgAction::SetTrue).hide(true));
    command.args(missing).mut_subcommands(with_both_flags)
}

#[cfg(test)]
mod tests {
    use super::super::CommandLine;

    #[test]
    fn either_flag_is_accepted_but_not_both() {
        for line in [
            "backup volume db",
            "deactivate site a",
            "evacuate node a1",
            "perform failover -m m",
            "rebalance",
            "relocate protection shop",
            "restore snapshot monday",
        ] {
            for (flags, is_right) in [
                ("--wait", true),
                ("--no-wait", true),
                ("--wait --no-wait", false),
            ] {
                let line = format!("domain-ctl {line} {flags}");
                let parsed = CommandLine::grammar().try_get_matches_from(line.split(' '));
                assert_eq!(parsed.is_ok(), is_right, "{line}: {:?}", parsed.err());
            }
        }
    }
}
