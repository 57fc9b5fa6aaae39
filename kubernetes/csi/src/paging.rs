//! Pages of a list.

use tonic::Status;

/// A token is this and the key after which the next page begins, so it stays valid when that entry is deleted.
const TOKEN: &str = "after:";

/// The requested part of a list.
pub struct Page<'a> {
    /// 0 for no limit.
    entries_max: usize,
    after: &'a str,
}

impl Page<'_> {
    /// Reads a request's `max_entries` and `starting_token`.
    pub fn read(max_entries: i32, token: &str) -> Result<Page<'_>, Status> {
        let entries_max = usize::try_from(max_entries)
            .map_err(|_| Status::invalid_argument("max_entries is negative"))?;
        let after = match token {
            "" => "",
            token => token.strip_prefix(TOKEN).ok_or_else(|| {
                Status::aborted("starting_token was not issued by this driver; retry without it")
            })?,
        };
        Ok(Page { entries_max, after })
    }

    /// Its entries in the order of their keys, and the next page's token, which is empty after the last page.
    pub fn of<T>(&self, mut entries: Vec<T>, key: impl Fn(&T) -> &str) -> (Vec<T>, String) {
        entries.retain(|it| key(it) > self.after);
        entries.sort_by(|one, other| key(one).cmp(key(other)));
        entries.dedup_by(|one, other| key(one) == key(other));
        if self.entries_max == 0 || entries.len() <= self.entries_max {
            return (entries, String::new());
        }
        entries.truncate(self.entries_max);
        let token = format!("{TOKEN}{}", key(&entries[self.entries_max - 1]));
        (entries, token)
    }
}
