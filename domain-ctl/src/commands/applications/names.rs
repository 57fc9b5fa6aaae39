//! Names on the command line. They become parts of URLs, so they are checked first; the complaints are storkctl's.

use crate::failure::Failure;

const NAME_BYTES_MAX: usize = 253;
const NAMESPACE_BYTES_MAX: usize = 63;

/// The only name that was given, if it is valid.
pub fn only<'a>(names: &'a [String], of: &str) -> Result<&'a str, Failure> {
    match names {
        [name] => check(name).map(|()| name.as_str()),
        _ => Err(Failure::Usage(format!(
            "exactly one name needs to be provided for {of} name"
        ))),
    }
}

/// Whether an object may have this name.
pub fn check(name: &str) -> Result<(), Failure> {
    let why = if name.len() > NAME_BYTES_MAX {
        "must be no more than 253 characters"
    } else if !name.split('.').all(is_label) {
        "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with \
         an alphanumeric character (e.g. 'example.com', regex used for validation is \
         '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')"
    } else {
        return Ok(());
    };
    Err(invalid("Name", name, why))
}

/// Whether a namespace may have this name.
pub fn check_namespace(name: &str) -> Result<(), Failure> {
    let why = if name.len() > NAMESPACE_BYTES_MAX {
        "must be no more than 63 characters"
    } else if !is_label(name) {
        "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with \
         an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')"
    } else {
        return Ok(());
    };
    Err(invalid("Namespace", name, why))
}

/// This program's name in a hint. A link named storkctl gets storkctl's texts to the letter.
pub fn program() -> &'static str {
    let path = std::path::PathBuf::from(std::env::args_os().next().unwrap_or_default());
    match path.ends_with("storkctl") {
        true => "storkctl",
        false => "domain-ctl",
    }
}

fn is_label(text: &str) -> bool {
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    !text.is_empty() && text.bytes().all(is_allowed) && text.trim_matches('-') == text
}

fn invalid(what: &str, name: &str, why: &str) -> Failure {
    Failure::Usage(format!("the {what} {name:?} is not valid: [{why}]"))
}
