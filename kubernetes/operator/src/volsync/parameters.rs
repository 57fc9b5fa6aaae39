//! Reads `spec.external.parameters`. An unknown one is an error: a misspelled keep rule would delete backups.

use super::object::time_of_ms;
use isthmus_resources::Error;
use jiff::Timestamp;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// The parameters of one object.
#[derive(Debug)]
pub struct Parameters {
    given: BTreeMap<String, String>,
    /// The names that were asked for.
    known: Vec<&'static str>,
}

/// Which point or backup a destination takes.
#[derive(Clone, Copy, Debug)]
pub struct Choice {
    as_of: Option<Timestamp>,
    previous: u32,
}

impl Parameters {
    /// Reads nothing yet.
    pub fn new(given: &BTreeMap<String, String>) -> Parameters {
        Parameters {
            given: given.clone(),
            known: Vec::new(),
        }
    }

    /// A text; an empty one counts as absent.
    pub fn optional(&mut self, name: &'static str) -> Option<String> {
        self.known.push(name);
        self.given.remove(name).filter(|it| !it.is_empty())
    }

    /// A text that must be there.
    pub fn required(&mut self, name: &'static str) -> Result<String, Error> {
        self.optional(name)
            .ok_or_else(|| Error::Refused(format!("set spec.external.parameters.{name}")))
    }

    /// A value that `parse` understands. `expected` describes such values.
    pub fn parsed<T>(
        &mut self,
        name: &'static str,
        expected: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>, Error> {
        let wrong = || Error::Refused(format!("the parameter {name} must be {expected}"));
        let text = self.optional(name);
        text.map(|it| parse(&it).ok_or_else(wrong)).transpose()
    }

    /// A whole number within a range.
    pub fn number(
        &mut self,
        name: &'static str,
        range: RangeInclusive<u16>,
    ) -> Result<Option<u16>, Error> {
        let expected = format!("a number from {} to {}", range.start(), range.end());
        self.parsed(name, &expected, |it| {
            it.parse().ok().filter(|it| range.contains(it))
        })
    }

    /// `restoreAsOf` and `previous`.
    pub fn choice(&mut self) -> Result<Choice, Error> {
        let example = "a time such as 2027-01-31T17:00:00Z";
        Ok(Choice {
            as_of: self.parsed("restoreAsOf", example, |it| it.parse().ok())?,
            previous: self.number("previous", 0..=u16::MAX)?.unwrap_or(0).into(),
        })
    }

    /// Refuses the parameters that nobody has asked for.
    pub fn finish(self) -> Result<(), Error> {
        match self.given.keys().next() {
            None => Ok(()),
            Some(name) => Err(Error::Refused(format!(
                "the parameter {name:.63} is unknown here; use {}",
                self.known.join(", ")
            ))),
        }
    }
}

impl Choice {
    /// Whether it asks for nothing but the newest.
    pub fn is_newest(self) -> bool {
        self.as_of.is_none() && self.previous == 0
    }

    /// The chosen one of `all`, which are oldest first. `noun` names them in the error.
    pub fn among<'a, T>(
        self,
        all: &'a [T],
        noun: &str,
        time_ms: impl Fn(&T) -> u64,
    ) -> Result<&'a T, Error> {
        // The status shows times in whole seconds, and such a time must choose its own point.
        let second = |it: &T| time_of_ms(time_ms(it)).as_second();
        let is_eligible = |it: &&T| self.as_of.is_none_or(|end| second(it) <= end.as_second());
        let mut eligible = all.iter().rev().filter(is_eligible);
        eligible.nth(self.previous as usize).ok_or_else(|| {
            Error::Refused(match all.first() {
                None => format!("no {noun} is eligible: there is none"),
                Some(oldest) => format!(
                    "no {noun} is eligible: there are {}, the oldest from {:.0}; change restoreAsOf or previous",
                    all.len(),
                    time_of_ms(time_ms(oldest))
                ),
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(as_of: &str, previous: &str) -> Option<u64> {
        let given = [("restoreAsOf", as_of), ("previous", previous)];
        let given = BTreeMap::from(given.map(|(key, value)| (key.to_owned(), value.to_owned())));
        let choice = Parameters::new(&given).choice().ok()?;
        let found = choice.among(&[10_000, 20_500, 30_000], "point", |it| *it);
        found.ok().copied()
    }

    #[test]
    fn previous_counts_from_the_newest_at_or_before_the_time() {
        assert_eq!(chosen("", ""), Some(30_000));
        assert_eq!(chosen("", "2"), Some(10_000));
        assert_eq!(chosen("1970-01-01T00:00:20Z", ""), Some(20_500));
        assert_eq!(chosen("1970-01-01T01:00:29+01:00", "1"), Some(10_000));
        for (as_of, previous) in [
            ("", "3"),
            ("1970-01-01T00:00:09Z", ""),
            ("", "-1"),
            ("now", ""),
        ] {
            assert_eq!(chosen(as_of, previous), None, "{as_of} {previous}");
        }
    }
}
