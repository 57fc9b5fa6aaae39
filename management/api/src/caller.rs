//! Who asks for a change, as they say it of themselves: for the audit trail, not for any decision.

/// The header in which a client says who asks: `anna@desk-7`, or a program's name.
pub const CALLER_HEADER: &str = "isthmus-caller";

/// Letters that are kept of it.
pub const CALLER_LETTERS_MAX: usize = 64;

/// What is kept of it: letters, digits and `._@:/+-`, each other byte as `_`, so that it can be taken for nothing else in a line of text.
#[must_use]
pub fn cleaned(said: &[u8]) -> String {
    let plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"._@:/+-".contains(byte);
    said.trim_ascii()
        .iter()
        .take(CALLER_LETTERS_MAX)
        .map(|byte| if plain(byte) { char::from(*byte) } else { '_' })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_caller_says_is_bounded_and_stands_for_nothing_else() {
        assert_eq!(cleaned(b" anna@desk-7 "), "anna@desk-7");
        assert_eq!(cleaned(b"a) deleted\tall\x1b[31m"), "a__deleted_all__31m");
        assert_eq!(cleaned("zoë".as_bytes()), "zo__");
        assert_eq!(cleaned(&[b'x'; 1000]).len(), CALLER_LETTERS_MAX);
        assert_eq!(cleaned(b"  "), "");
    }
}
