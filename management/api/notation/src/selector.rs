//! Label selectors, as Kubernetes writes them: `app=shop,tier!=gold`, `app in (a,b)`, `!temporary`.

use std::collections::BTreeMap;
use std::str::FromStr;

const USAGE: &str = "use KEY=VALUE, KEY!=VALUE, KEY, !KEY, 'KEY in (A,B)' or 'KEY notin (A,B)', with commas between them";

/// Requirements that labels must all meet. There is at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selector(Vec<Requirement>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Requirement {
    key: String,
    values: Values,
    /// A negated requirement is also met without the label.
    is_negated: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Values {
    Any,
    One(String),
    Set(Vec<String>),
}

impl Selector {
    /// Whether these labels meet all requirements.
    #[must_use]
    pub fn selects(&self, labels: &BTreeMap<String, String>) -> bool {
        self.0.iter().all(|it| {
            let fits = labels.get(&it.key).is_some_and(|label| match &it.values {
                Values::Any => true,
                Values::One(value) => value == label,
                Values::Set(values) => values.contains(label),
            });
            fits != it.is_negated
        })
    }

    /// Whether it uses `in` or `notin`, which version 0.2 can't read.
    #[must_use]
    pub fn has_sets(&self) -> bool {
        self.0.iter().any(|it| matches!(it.values, Values::Set(_)))
    }
}

impl FromStr for Selector {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Selector, &'static str> {
        let mut in_set = false;
        let parts = text.split(move |letter| {
            in_set = letter == '(' || in_set && letter != ')';
            letter == ',' && !in_set
        });
        let requirements: Option<_> = parts.map(requirement).collect();
        requirements.map(Selector).ok_or(USAGE)
    }
}

fn requirement(text: &str) -> Option<Requirement> {
    let text = text.trim();
    let (key, values, is_negated) = if let Some((head, set)) = text.split_once('(') {
        let (key, operator) = head.trim_end().rsplit_once(char::is_whitespace)?;
        let set = set.strip_suffix(')').filter(|it| !it.trim().is_empty())?;
        let values = Values::Set(set.split(',').map(word).collect::<Option<_>>()?);
        match operator {
            "in" => (key, values, false),
            "notin" => (key, values, true),
            _ => return None,
        }
    } else if let Some((key, value)) = text.split_once("!=") {
        (key, Values::One(word(value)?), true)
    } else if let Some((key, value)) = text.split_once("==").or(text.split_once('=')) {
        (key, Values::One(word(value)?), false)
    } else {
        let negated = text.strip_prefix('!');
        (negated.unwrap_or(text), Values::Any, negated.is_some())
    };
    Some(Requirement {
        key: word(key).filter(|it| !it.is_empty())?,
        values,
        is_negated,
    })
}

/// Text that no label can hold is refused: it would silently select nothing, or everything.
fn word(text: &str) -> Option<String> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._-/".contains(letter);
    let text = text.trim();
    text.chars().all(is_plain).then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_mean_what_they_mean_in_kubernetes() {
        let labels = [("app", "shop"), ("tier", "")];
        let labels = labels.map(|(key, value)| (key.into(), value.into())).into();
        for (text, expected) in [
            ("app=shop", true),
            (" app == shop , tier=", true),
            ("app!=shop", false),
            ("other!=shop,!other,tier", true),
            ("!tier", false),
            ("app in (a,shop)", true),
            ("app in(a, b),tier", false),
            ("tier,app notin (a,b),other notin (a)", true),
            ("app notin (shop)", false),
            ("other in (a)", false),
        ] {
            let selector: Selector = text.parse().unwrap();
            assert_eq!(selector.selects(&labels), expected, "{text}");
            assert_eq!(selector.has_sets(), text.contains('('), "{text}");
        }
    }

    #[test]
    fn malformed_selectors_are_refused() {
        let all = ";a,;=b;a=b=c;a b;!a=b;a in ();a in (b;a in b,c);in (b);a is (b);a in ((b));a=é";
        for text in all.split(';') {
            assert!(text.parse::<Selector>().is_err(), "{text}");
        }
    }
}
