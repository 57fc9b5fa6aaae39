//! Quantities in the audit trail. It is replicated, so below level 4 it keeps the wording of version 0.3.

use crate::level::Level;
use crate::record::{Catalog, Keep};
use isthmus_notation::{duration, size};

impl Catalog {
    pub(super) fn size_in_words(&self, bytes: u64) -> String {
        match self.level >= Level::FOURTH {
            true => size::format(bytes),
            false => format!("{bytes} bytes"),
        }
    }

    pub(super) fn time_in_words(&self, seconds: u64) -> String {
        match self.level >= Level::FOURTH && seconds > 0 {
            true => duration::interval(seconds),
            false => format!("{seconds} s"),
        }
    }

    pub(super) fn keep_in_words(&self, keep: Keep) -> String {
        let Keep {
            last,
            hourly,
            daily,
            weekly,
            monthly,
        } = keep;
        if self.level < Level::FOURTH {
            return format!(
                "the last {last}, {hourly} hourly, {daily} daily, {weekly} weekly and {monthly} monthly"
            );
        }
        let rules = [
            (last, "newest"),
            (hourly, "hourly"),
            (daily, "daily"),
            (weekly, "weekly"),
            (monthly, "monthly"),
        ];
        let used = rules.into_iter().filter(|(count, _)| *count > 0);
        match Vec::from_iter(used.map(|(count, rule)| format!("{count} {rule}"))).join(", ") {
            words if words.is_empty() => "no hourly to monthly".to_owned(),
            words => words,
        }
    }
}
