//! One writer for each backup set: before it changes the set, the writer creates the set's next numbered head.
//!
//! A backup that was under way at a takeover may still arrive. It is kept, and its number is lower than those of the new writer's.

use crate::error::Error;
use crate::id::Id;
use crate::repository::Repository;
use serde::{Deserialize, Serialize};

const FILE_BYTES_MAX: u64 = 64 << 10;
/// A claim is repeated only if another one succeeded meanwhile.
const CLAIMS_MAX: usize = 100;

/// A schedule's series of backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Set {
    /// Its name in the repository.
    pub name: String,
    /// Who wants to write it.
    pub writer: Writer,
}

/// A cluster that writes backup sets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writer {
    /// Random. Writers are the same if their tokens are.
    pub token: String,
    /// Names it for people.
    pub description: String,
}

#[derive(Serialize, Deserialize)]
struct Head {
    set: String,
    writer: Writer,
}

impl Repository {
    /// Makes `writer` the set's writer. The previous one gets [`Error::Collision`] from now on.
    pub async fn take_over(&self, set: &str, writer: &Writer) -> Result<(), Error> {
        self.check_conditions().await?;
        self.write_head(set, writer, true).await.map(drop)
    }

    /// The set's writer; none if the set was never written.
    pub async fn set_writer(&self, set: &str) -> Result<Option<Writer>, Error> {
        self.head_writer(set, self.last_head(set).await?).await
    }

    /// Fails if the set has another writer.
    pub(crate) async fn check_writer(&self, set: &str, writer: &Writer) -> Result<(), Error> {
        expect_writer(set, writer, self.set_writer(set).await?)
    }

    /// Writes the next head, unless the set has another writer. Returns its number.
    pub(crate) async fn claim(&self, set: &str, writer: &Writer) -> Result<u64, Error> {
        self.write_head(set, writer, false).await
    }

    async fn write_head(
        &self,
        set: &str,
        writer: &Writer,
        is_takeover: bool,
    ) -> Result<u64, Error> {
        let mut last = self.last_head(set).await?;
        for _ in 0..CLAIMS_MAX {
            if !is_takeover {
                expect_writer(set, writer, self.head_writer(set, last).await?)?;
            }
            last = last.saturating_add(1);
            let head = self.encode(&Head {
                set: set.into(),
                writer: writer.clone(),
            });
            if self.store.create(&self.head_path(set, last), head).await? {
                return Ok(last);
            }
        }
        Err(Error::Throttled(format!(
            "too many writes to backup set {set} at once"
        )))
    }

    /// Heads count from 1.
    async fn last_head(&self, set: &str) -> Result<u64, Error> {
        let heads = self.store.list(&self.heads_folder(set)).await?;
        Ok(heads
            .iter()
            .filter_map(|it| it.name.parse().ok())
            .max()
            .unwrap_or(0))
    }

    async fn head_writer(&self, set: &str, number: u64) -> Result<Option<Writer>, Error> {
        if number == 0 {
            return Ok(None);
        }
        match self
            .load::<Head>(self.head_path(set, number), FILE_BYTES_MAX)
            .await
        {
            Ok(Some(head)) => Ok(Some(head.writer)),
            // A takeover repairs this.
            Ok(None) | Err(Error::Unreadable { .. }) => Ok(Some(Writer {
                token: Id::random().to_string(),
                description: format!("an unknown writer (head {number} is unreadable)"),
            })),
            Err(error) => Err(error),
        }
    }

    fn heads_folder(&self, set: &str) -> String {
        format!(
            "isthmus/heads/{}",
            Id::of(format!("{}{set}", self.id).as_bytes())
        )
    }

    fn head_path(&self, set: &str, number: u64) -> String {
        format!("{}/{number:020}", self.heads_folder(set))
    }
}

fn expect_writer(set: &str, ours: &Writer, found: Option<Writer>) -> Result<(), Error> {
    match found {
        Some(theirs) if theirs.token != ours.token => Err(Error::Collision {
            set: set.into(),
            ours: ours.description.clone(),
            theirs: theirs.description,
        }),
        _ => Ok(()),
    }
}
