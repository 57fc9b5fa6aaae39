//! The program's help lists its commands by task.

use clap::Command;

const TASKS: [(&str, &str); 10] = [
    ("See the cluster's state", "status get describe explain"),
    (
        "Create, change and delete anything",
        "create set label suspend resume cancel delete",
    ),
    (
        "Work with volumes",
        "expand undelete publish unpublish detach flatten scrub mend",
    ),
    (
        "Keep and restore snapshots and backups",
        "backup restore mount unmount hold release check prune take-over export import",
    ),
    (
        "Fail over between the two sites",
        "deactivate activate relocate drill report",
    ),
    (
        "Use far copies in another cluster",
        "sync verify failover reverse confirm",
    ),
    ("Move Kubernetes applications", "perform generate"),
    (
        "Maintain nodes",
        "maintenance evacuate rebalance add remove upgrade",
    ),
    (
        "Recover from a disaster",
        "fence kvdb recover acknowledge support-bundle",
    ),
    (
        "Log in, manage access and get help",
        "login logout context whoami revoke rotate completion manual",
    ),
];

/// clap has one heading for all commands, so each group is rendered as a program of its own.
pub fn with_grouped_help(program: Command) -> Command {
    let mut groups = String::new();
    for (task, names) in TASKS {
        let commands = names.split(' ').filter_map(|name| {
            let about = program.find_subcommand(name)?.get_about()?;
            Some(Command::new(name).about(about.clone()))
        });
        let mut group = Command::new("group")
            .disable_help_subcommand(true)
            .help_template("{subcommands}")
            .subcommands(commands);
        groups.push_str(&format!(
            "\n{task}\n{}\n",
            group.render_help().ansi().to_string().trim_end()
        ));
    }
    let heading = program.get_styles().get_header();
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{heading}Commands:{heading:#}\n{groups}\n{heading}Options:{heading:#}\n{{options}}{{after-help}}"
    );
    program.help_template(template)
}

#[cfg(test)]
mod tests {
    use super::super::CommandLine;
    use super::*;

    #[test]
    fn every_command_is_under_exactly_one_task() {
        let program = CommandLine::grammar();
        let mut commands = Vec::from_iter(program.get_subcommands().map(Command::get_name));
        let mut listed = Vec::from_iter(TASKS.iter().flat_map(|(_, names)| names.split(' ')));
        commands.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, commands);
    }
}
