use super::receive::{Receiver, is_unchanged};
use super::*;
use crate::{Change, Changes, Image, SnapshotIdentity, Target, VolumeDescription, VolumeError};
use bytes::Bytes;
use futures_util::{FutureExt, TryStreamExt};

const BLOCK: u64 = 4096;
/// Written by the first version that had streams. It must never change.
const SAMPLE: &[u8] = include_bytes!("sample-1.stream");

/// One byte for each block; 0 is a hole. `base` is what the older snapshot holds.
struct Blocks {
    now: Vec<u8>,
    base: Vec<u8>,
}

impl Blocks {
    fn of(now: &[u8], base: &[u8]) -> Blocks {
        Blocks {
            now: now.to_vec(),
            base: base.to_vec(),
        }
    }
}

impl Image for Blocks {
    fn bytes(&self) -> u64 {
        self.now.len() as u64 * BLOCK
    }

    async fn changes(&self, base: Option<u64>, offset: u64) -> Result<Changes, VolumeError> {
        let (first, mut ranges) = ((offset / BLOCK) as usize, Vec::<Change>::new());
        let end = self.now.len().min(first + 300);
        for block in first..end {
            let old = base.and(self.base.get(block)).copied().unwrap_or(0);
            let (offset, is_zero) = (block as u64 * BLOCK, self.now[block] == 0);
            match ranges.last_mut() {
                _ if old == self.now[block] => {}
                Some(last) if (last.offset + last.length, last.is_zero) == (offset, is_zero) => {
                    last.length += BLOCK
                }
                _ => ranges.push(Change {
                    offset,
                    length: BLOCK,
                    is_zero,
                }),
            }
        }
        let next = (end < self.now.len()).then_some(end as u64 * BLOCK);
        Ok(Changes { ranges, next })
    }

    async fn read(&self, offset: u64, length: u64) -> Result<Bytes, VolumeError> {
        let blocks = &self.now[(offset / BLOCK) as usize..][..(length / BLOCK) as usize];
        Ok(
            Vec::from_iter(blocks.iter().map(|it| [*it; BLOCK as usize]))
                .concat()
                .into(),
        )
    }
}

impl Target for Vec<u8> {
    async fn write(&mut self, offset: u64, data: Bytes) -> Result<(), VolumeError> {
        for (index, block) in data.chunks(BLOCK as usize).enumerate() {
            assert!(block[0] != 0, "empty space was sent as data");
            self[(offset / BLOCK) as usize + index] = block[0];
        }
        Ok(())
    }

    async fn zero(&mut self, offset: u64, length: u64) -> Result<(), VolumeError> {
        self[(offset / BLOCK) as usize..][..(length / BLOCK) as usize].fill(0);
        Ok(())
    }

    async fn reached(&mut self, _: u64) -> Result<(), VolumeError> {
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), VolumeError> {
        Ok(())
    }
}

fn ready<T>(future: impl Future<Output = Result<T, VolumeError>>) -> T {
    let mut future = std::pin::pin!(future);
    (0..1000)
        .find_map(|_| future.as_mut().now_or_never())
        .unwrap()
        .unwrap()
}

fn header(blocks: u64, base: Option<u64>, offset: u64) -> Header {
    let point = |snapshot_id: u64| Point {
        taken_ms: None,
        name: format!("day-{snapshot_id}"),
        identity: SnapshotIdentity {
            cluster_id: 77,
            lineage: vec![5],
            snapshot_id,
        },
        volume_id: 3,
    };
    let volume = VolumeDescription {
        identity: None,
        restored_from: None,
        name: "db".to_owned(),
        id: 3,
        bytes: blocks * BLOCK,
        block_bytes: 512,
        labels: [("app".to_owned(), "shop".to_owned())].into(),
        policy: [("durability".to_owned(), "flush".to_owned())].into(),
    };
    Header {
        volume,
        snapshot: point(2),
        base: base.map(point),
        offset,
        data_bytes: None,
    }
}

/// The header, each frame, and the trailer.
fn parts(image: &Blocks, base: Option<u64>, offset: u64, compresses: bool) -> Vec<Vec<u8>> {
    let header = header(image.now.len() as u64, base, offset);
    let (mut encoder, mut parts) = (
        Encoder::new(&header, compresses),
        vec![header.encode().to_vec()],
    );
    for record in ready(send::records(image, base, offset).try_collect::<Vec<_>>()) {
        let mut frame = Vec::new();
        encoder.record(&record, &mut frame);
        parts.push(frame);
    }
    let mut trailer = Vec::new();
    encoder.trailer(&mut trailer);
    parts.push(trailer);
    parts
}

fn decode(stream: &[u8]) -> Result<(Header, Vec<Record>), StreamError> {
    let (mut decoder, mut header, mut records) =
        (Decoder::default(), Header::default(), Vec::new());
    for piece in stream.chunks(1013) {
        decoder.push(piece);
        while let Some(item) = decoder.next_item()? {
            match item {
                Item::Header(it, _) => header = *it,
                Item::Frame(frame) => records.push(frame.record()?),
                Item::Trailer(_) => {}
            }
        }
    }
    decoder.finish().map(|()| (header, records))
}

fn receive(stream: &[u8], mut receiver: Receiver<Vec<u8>>) -> Vec<u8> {
    for record in decode(stream).unwrap().1 {
        ready(receiver.apply(record));
    }
    ready(receiver.finish())
}

/// Long runs of data, a trim, scattered blocks, and pages without changes.
fn image() -> Blocks {
    let mut base = vec![0; 1500];
    base[10..400].fill(1);
    let mut now = base.clone();
    now[0..290].fill(2);
    now[300..320].fill(0);
    (now[1300], now[1302]) = (3, 4);
    Blocks { now, base }
}

fn sample_records() -> [Record; 4] {
    let noise = (0..BLOCK as u32 / 4)
        .flat_map(|it| crc32fast::hash(&(it * it).to_le_bytes()).to_le_bytes());
    [
        Record::Data {
            offset: BLOCK,
            data: vec![7; 2 * BLOCK as usize].into(),
        },
        Record::Zero {
            offset: 3 * BLOCK,
            length: BLOCK,
        },
        Record::Mark(5 * BLOCK),
        Record::Data {
            offset: 6 * BLOCK,
            data: noise.collect(),
        },
    ]
}

#[test]
fn full_and_incremental_streams_reproduce_the_snapshot() {
    let image = image();
    for compresses in [false, true] {
        let full = parts(&image, None, 0, compresses).concat();
        assert_eq!(
            receive(&full, Receiver::onto_base(vec![0; 1500])),
            image.now
        );
        let larger = receive(&full, Receiver::over_content(vec![9; 1600], 1600 * BLOCK));
        assert_eq!(larger, [image.now.clone(), vec![0; 100]].concat());
        let increment = parts(&image, Some(1), 0, compresses).concat();
        assert_eq!(
            receive(&increment, Receiver::onto_base(image.base.clone())),
            image.now
        );
        let limit = if compresses { 4 } else { 293 };
        assert!(
            (increment.len() as u64) < limit * BLOCK,
            "{}",
            increment.len()
        );
    }
    assert_eq!(ready(send::data_bytes(&image, Some(1))), 292 * BLOCK);
}

#[test]
fn a_stream_can_be_continued_behind_any_frame() {
    let image = image();
    let whole = parts(&image, Some(1), 0, true);
    let records = decode(&whole.concat()).unwrap().1;
    for (index, (offset, length)) in records.iter().map(Record::range).enumerate() {
        let rest = parts(&image, Some(1), offset + length, true);
        let joined = [&whole[..index + 2], &rest[1..]].concat().concat();
        assert_eq!(
            receive(&joined, Receiver::onto_base(image.base.clone())),
            image.now
        );
    }
}

#[test]
fn missing_repeated_and_foreign_frames_are_refused() {
    let whole = parts(&image(), Some(1), 0, true);
    for index in 1..whole.len() {
        let (mut missing, mut repeated) = (whole.clone(), whole.clone());
        missing.remove(index);
        repeated.insert(index, whole[index].clone());
        assert!(decode(&missing.concat()).is_err(), "without frame {index}");
        assert!(
            decode(&repeated.concat()).is_err(),
            "with frame {index} twice"
        );
    }
    let mut foreign = whole;
    foreign[0] = header(1500, None, 0).encode().to_vec();
    assert!(decode(&foreign.concat()).is_err());
}

#[test]
fn every_cut_and_every_wrong_byte_is_refused() {
    for at in 0..SAMPLE.len() {
        assert_eq!(
            decode(&SAMPLE[..at]),
            Err(StreamError::Truncated(at as u64))
        );
        let mut damaged = SAMPLE.to_vec();
        damaged[at] ^= 1 << (at % 8);
        assert!(decode(&damaged).is_err(), "byte {at}");
    }
}

#[test]
fn a_stream_of_the_first_version_is_still_read() {
    assert_eq!(
        decode(SAMPLE),
        Ok((header(8, Some(1), 0), sample_records().to_vec()))
    );
}

#[test]
fn a_volume_is_unchanged_if_its_content_is_that_of_the_base() {
    let is_equal = |now: &[u8], listed_against: &[u8]| {
        ready(is_unchanged(
            &Blocks::of(now, listed_against),
            (1, &Blocks::of(&[1, 0, 2], &[])),
            || (),
        ))
    };
    assert!(is_equal(&[1, 0, 2, 0], &[1, 0, 2]));
    assert!(
        is_equal(&[1, 0, 2, 0], &[9, 9, 9, 9]),
        "written, and restored again"
    );
    for now in [[1, 0, 3, 0], [0, 0, 2, 0], [1, 5, 2, 0], [1, 0, 2, 5]] {
        assert!(!is_equal(&now, &[1, 0, 2]), "{now:?}");
    }
}

#[test]
fn a_trim_is_compared_without_reading_empty_space() {
    struct NoHoles(Blocks);
    impl Image for NoHoles {
        fn bytes(&self) -> u64 {
            self.0.bytes()
        }

        async fn changes(&self, base: Option<u64>, offset: u64) -> Result<Changes, VolumeError> {
            self.0.changes(base, offset).await
        }

        async fn read(&self, offset: u64, length: u64) -> Result<Bytes, VolumeError> {
            let data = self.0.read(offset, length).await?;
            assert!(!data.contains(&0), "empty space was read at {offset}");
            Ok(data)
        }
    }
    let trimmed = NoHoles(Blocks::of(&[0; 1000], &[9; 1000]));
    for data in [None, Some(0), Some(299), Some(300), Some(999)] {
        let older = Vec::from_iter((0..1000).map(|it| u8::from(Some(it) == data)));
        let is_equal = ready(is_unchanged(
            &trimmed,
            (1, &NoHoles(Blocks::of(&older, &[]))),
            || (),
        ));
        assert_eq!(is_equal, data.is_none(), "{data:?}");
    }
}
