//! Reads objects that a listing has shown. One wrong answer is no damage, but an object that fails while others work is.

use super::Store;
use crate::error::Error;
use crate::id::Id;
use crate::object::Part;
use bytes::Bytes;
use isthmus_runtime::{Instant, sleep};
use std::time::Duration;

/// An object is unreadable only after this many failures in a row, or after two that took [`HANG_TIME_MAX`].
const FAILURES_MIN: u32 = 6;
const HANG_TIME_MAX: Duration = Duration::from_secs(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// The pauses before a wrong answer is asked for again.
const REREAD_PAUSES_MS: [u64; 3] = [50, 250, 1200];

/// An object whose name is an id.
#[derive(Clone, Copy)]
pub(crate) struct Listed {
    pub id: Id,
    pub bytes: u64,
    pub modified_ms: i64,
}

impl Listed {
    /// Changes when the object is overwritten or cut short, so that its cached copy is not used.
    pub fn cache_key(&self) -> Id {
        Id::of(
            &[
                &self.id.0[..],
                &self.bytes.to_le_bytes(),
                &self.modified_ms.to_le_bytes(),
            ]
            .concat(),
        )
    }
}

impl Store {
    /// Sorted by id.
    pub async fn list_files(&self, folder: &str) -> Result<Vec<Listed>, Error> {
        let objects = self.list(folder).await?.into_iter();
        let mut files = Vec::from_iter(objects.filter_map(|it| {
            Some(Listed {
                id: Id::parse(&it.name)?,
                bytes: it.bytes,
                modified_ms: it.modified_ms,
            })
        }));
        files.sort_unstable_by_key(|it| it.id);
        Ok(files)
    }

    /// Fails with [`Error::Unreadable`] once the object has failed for `patience`, while one of the `others` could be read each time.
    pub async fn get_listed(
        &self,
        path: &str,
        part: Part,
        others: &[String],
        patience: Duration,
    ) -> Result<Option<Bytes>, Error> {
        let (begun, mut pause) = (Instant::now(), Duration::from_millis(50));
        let (mut failures, mut since) = (0, begun);
        loop {
            let error = match self.objects.get(path, &part).await {
                Err(
                    error @ (Error::Unreachable(_) | Error::Throttled(_) | Error::Unsupported(_)),
                ) => error,
                // A bucket can deny single objects. For a folder, the error has better advice.
                Err(error @ Error::Refused(_))
                    if !self.is_folder() && path.starts_with("data/") =>
                {
                    error
                }
                result => return result,
            };
            if let Error::Unreachable(why) | Error::Unsupported(why) | Error::Refused(why) = &error
                && self.reads_another(path, others).await
            {
                failures += 1;
                if (failures >= FAILURES_MIN && since.elapsed() >= patience)
                    || (failures >= 2 && since.elapsed() >= HANG_TIME_MAX)
                {
                    return Err(Error::unreadable(
                        path,
                        format!("the store fails to read it ({why})"),
                    ));
                }
            } else if self.is_folder()
                || matches!(error, Error::Refused(_))
                || begun.elapsed() >= self.patience
            {
                return Err(error);
            } else {
                (failures, since) = (0, Instant::now());
            }
            sleep(pause).await;
            pause = PAUSE_MAX.min(pause * 2);
        }
    }

    async fn reads_another(&self, path: &str, others: &[String]) -> bool {
        for other in others.iter().filter(|it| *it != path) {
            if let Ok(Some(_)) = self.objects.get(other, &Part::Range(0..1)).await {
                return true;
            }
        }
        false
    }
}

/// Repeats a read a few times, until its result is final.
pub(crate) async fn reread<T, F>(
    read: impl Fn() -> F,
    is_final: impl Fn(&T) -> bool,
) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    for pause_ms in REREAD_PAUSES_MS {
        let result = read().await?;
        if is_final(&result) {
            return Ok(result);
        }
        sleep(Duration::from_millis(pause_ms)).await;
    }
    read().await
}
