use super::CommandLine;
use clap::{Command, CommandFactory, Parser};

/// The words of a line as a shell has them, up to a pipe or a redirection.
fn words(line: &str) -> Vec<String> {
    let (mut words, mut quoted) = (vec![String::new()], false);
    for letter in line.chars() {
        match letter {
            '\'' => quoted = !quoted,
            ' ' if !quoted => words.push(String::new()),
            letter => words.last_mut().unwrap().push(letter),
        }
    }
    let end = words
        .iter()
        .position(|word| ["|", ">", "<"].contains(&word.as_str()));
    words.truncate(end.unwrap_or(words.len()));
    words
}

fn look(path: &str, command: &Command, examples: &mut usize) {
    let said = command.get_after_help().map(ToString::to_string);
    let lines = said.iter().flat_map(|text| text.lines());
    let lines: Vec<&str> = lines
        .filter_map(|line| line.strip_prefix("  "))
        .filter(|line| line.starts_with("domain-ctl "))
        .collect();
    let mut below = command.get_subcommands().peekable();
    assert!(
        below.peek().is_some() || !lines.is_empty(),
        "{path} has no example"
    );
    for line in lines {
        if let Err(error) = CommandLine::try_parse_from(words(line)) {
            panic!("the example of {path}: {line}\n{error}");
        }
        let mut names = command.get_all_aliases().chain([path]);
        assert!(
            names.any(|name| line.contains(name)),
            "{path} has another one's: {line}"
        );
        *examples += 1;
    }
    for command in below {
        look(command.get_name(), command, examples);
    }
}

#[test]
fn each_commands_help_has_examples_that_are_right() {
    let mut examples = 0;
    look("domain-ctl", &CommandLine::command(), &mut examples);
    assert!(examples > 30, "{examples}");
}

#[test]
fn domain_stands_for_clusterdomain_and_many_for_one_wherever_one_is_taken() {
    for line in [
        "get sites",
        "activate site x",
        "deactivate site x",
        "relocate site x",
        "explain site x",
        "get domains",
        "get domain",
        "get domainsstatus",
        "get domainupdate",
        "get domainupdates",
        "activate domain x",
        "deactivate domain x",
        "relocate domain x",
        "explain domain x",
        "explain domains x",
        "explain clusterdomains x",
        "explain volumes x",
        "describe volumes x",
    ] {
        let line = format!("domain-ctl {line}");
        CommandLine::try_parse_from(words(&line)).unwrap_or_else(|error| panic!("{line}\n{error}"));
    }
}

#[test]
fn the_output_format_may_stand_anywhere() {
    for line in [
        "domain-ctl -o json get cds",
        "domain-ctl get -o json cds",
        "domain-ctl get cds -o json",
    ] {
        let CommandLine { arguments, .. } = CommandLine::try_parse_from(words(line)).unwrap();
        assert_eq!(arguments.output, crate::arguments::Format::Json, "{line}");
    }
}
