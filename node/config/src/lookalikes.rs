//! Site names that are probably one name, typed in two ways.

use crate::Domain;

/// The domain whose name differs from `name` only in case, punctuation or leading zeros.
#[must_use]
pub fn lookalike<'a>(domains: &'a [Domain], name: &str) -> Option<&'a Domain> {
    let mut others = domains.iter().filter(|domain| domain.name != name);
    others.find(|domain| parts(&domain.name) == parts(name))
}

/// A name's letters and numbers, in turns. Punctuation separates only numbers: `r1-2` is not `r12`.
fn parts(name: &str) -> Vec<String> {
    let (mut parts, mut previous) = (Vec::<String>::new(), '-');
    for letter in name.to_lowercase().chars() {
        let is_number = |part: &String| part.starts_with(|it: char| it.is_ascii_digit());
        match parts.last_mut() {
            _ if !letter.is_alphanumeric() => {}
            Some(last) if letter.is_ascii_digit() && previous.is_ascii_digit() => {
                if last == "0" {
                    last.clear();
                }
                last.push(letter);
            }
            Some(last) if !letter.is_ascii_digit() && !is_number(last) => last.push(letter),
            Some(_) | None => parts.push(letter.into()),
        }
        previous = letter;
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn case_punctuation_and_leading_zeros_make_no_other_site() {
        for (one, other) in [
            ("site-b", "site_b"),
            ("site-b", "Site.B"),
            ("site-b", "siteb"),
            ("dc-001", "dc1"),
        ] {
            assert_eq!(parts(one), parts(other));
        }
        for (one, other) in [
            ("site-a", "site-b"),
            ("dc1", "dc10"),
            ("r1-2", "r12"),
            ("dc0", "dc"),
        ] {
            assert_ne!(parts(one), parts(other));
        }
    }
}
