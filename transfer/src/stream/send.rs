//! Makes the records of a stream from an image. Empty space and unchanged ranges are never read.

use super::frame::{DATA_BYTES_MAX, Record};
use crate::volume::{Change, Changes, Image, VolumeError};
use futures_util::stream::{self, BoxStream, StreamExt, TryStreamExt};

/// Reads under way.
const READS_MAX: usize = 8;

/// The records from `offset` on, in order: the changes since the snapshot with the id `base`, or else all data. After an error, begin
/// again at the end of the last record.
pub fn records<I: Image>(
    image: &I,
    base: Option<u64>,
    offset: u64,
) -> BoxStream<'_, Result<Record, VolumeError>> {
    let pieces = pages(image, base, offset).map_ok(|page| {
        // A mark lets the receiver see progress through empty space.
        let mark = (page.next.filter(|_| page.ranges.is_empty())).map(|offset| Change {
            offset,
            length: 0,
            is_zero: true,
        });
        stream::iter(page.ranges.into_iter().flat_map(pieces).chain(mark).map(Ok))
    });
    let read = move |Change {
                         offset,
                         length,
                         is_zero,
                     }| async move {
        Ok(match (is_zero, length) {
            (_, 0) => Record::Mark(offset),
            (true, _) => Record::Zero { offset, length },
            (false, _) => Record::Data {
                offset,
                data: image.read(offset, length).await?,
            },
        })
    };
    let pieces: BoxStream<'_, Result<Change, VolumeError>> = pieces.try_flatten().boxed();
    pieces.map_ok(read).try_buffered(READS_MAX).boxed()
}

/// Counts the data that [`records`] gives from the start.
///
/// # Errors
/// The changes can't be listed.
pub async fn data_bytes<I: Image>(image: &I, base: Option<u64>) -> Result<u64, VolumeError> {
    let (mut pages, mut bytes) = (pages(image, base, 0), 0);
    while let Some(page) = pages.try_next().await? {
        bytes += (page.ranges.iter().filter(|it| !it.is_zero))
            .map(|it| it.length)
            .sum::<u64>();
    }
    Ok(bytes)
}

fn pages<I: Image>(
    image: &I,
    base: Option<u64>,
    offset: u64,
) -> BoxStream<'_, Result<Changes, VolumeError>> {
    let step = move |offset: Option<u64>| async move {
        let Some(offset) = offset else {
            return Ok(None);
        };
        let page = page(image, base, offset).await?;
        let next = page.next;
        Ok(Some((page, next)))
    };
    stream::try_unfold(Some(offset), step).boxed()
}

/// One page of changes, checked.
pub(super) async fn page<I: Image>(
    image: &I,
    base: Option<u64>,
    offset: u64,
) -> Result<Changes, VolumeError> {
    let page = image.changes(base, offset).await?;
    // The list may come from a peer, and the encoder asserts its order.
    let end = page.ranges.iter().try_fold(offset, |end, it| {
        (it.offset.checked_add(it.length)).filter(|_| it.offset >= end)
    });
    let limit = page.next.unwrap_or(image.bytes());
    if end.is_none_or(|end| end > limit) || limit > image.bytes() || page.next == Some(offset) {
        return Err(VolumeError::Failed(format!(
            "the list of changes at offset {offset} is out of order"
        )));
    }
    Ok(page)
}

fn pieces(change: Change) -> impl Iterator<Item = Change> {
    let step = if change.is_zero {
        change.length.max(1)
    } else {
        DATA_BYTES_MAX
    };
    let end = change.offset + change.length;
    (change.offset..end)
        .step_by(step as usize)
        .map(move |offset| Change {
            offset,
            length: step.min(end - offset),
            ..change
        })
}
