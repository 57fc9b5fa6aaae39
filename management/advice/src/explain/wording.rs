//! Commands and lists that both kinds of explanation name.

use isthmus_api::Remedy;

pub fn remedy(command: impl Into<String>, consequence: impl Into<String>) -> Remedy {
    Remedy {
        command: command.into(),
        consequence: consequence.into(),
    }
}

pub fn deactivate(domain: &str) -> String {
    format!("domain-ctl deactivate clusterdomain {domain} --wait")
}

pub fn activate(domain: &str) -> String {
    format!("domain-ctl activate clusterdomain {domain} --wait")
}

/// `a1`, `a1 and b1`, `a1, b1 and c1`.
pub fn all_of(names: &[String]) -> String {
    match names {
        [] => "none".to_owned(),
        [one] => one.clone(),
        [before @ .., last] => format!("{} and {last}", before.join(", ")),
    }
}
