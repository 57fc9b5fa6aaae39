//! The part of a store's page that tells its past (I13). The first release passes over it, and writes zeroes there: then nothing is known.
//!
//! Numbers of 8 bytes, little-endian: the finding (0 without a renewal, 1 life, 2 log, 3 replica, 4 outvoted), its volume, the former incarnation, the seat,
//! the copy's time, whether all were restored; then the earlier lives, oldest first, up to the first 0.

use isthmus_catalog::{Finding, Renewal, Start};
use isthmus_engine::{Incarnation, VolumeId};

const RENEWAL_NUMBERS: usize = 6;
pub(super) const BYTES_MAX: usize = (RENEWAL_NUMBERS + Start::EARLIER_MAX) * 8;

pub(super) fn encode(renewal: Option<Renewal>, earlier: &[u64], page: &mut Vec<u8>) {
    let renewal = renewal.map_or([0; RENEWAL_NUMBERS], |renewal| {
        let (finding, volume) = match renewal.finding {
            Finding::Life => (1, 0),
            Finding::Log => (2, 0),
            Finding::Replica(volume) => (3, volume.0),
            Finding::Outvoted => (4, 0),
        };
        let Renewal {
            former,
            seat,
            copied_ms,
            with_all,
            ..
        } = renewal;
        [
            finding,
            volume,
            former.0,
            seat.0,
            copied_ms,
            with_all.into(),
        ]
    });
    page.extend(
        renewal
            .iter()
            .chain(earlier)
            .flat_map(|it| it.to_le_bytes()),
    );
}

pub(super) fn decode(bytes: &[u8]) -> Option<(Option<Renewal>, Vec<u64>)> {
    let (numbers, _) = bytes.get(..BYTES_MAX)?.as_chunks();
    let (renewal, earlier) = numbers.split_first_chunk::<RENEWAL_NUMBERS>()?;
    let [finding, volume, former, seat, copied_ms, with_all] = renewal.map(u64::from_le_bytes);
    let finding = match finding {
        0 => None,
        1 => Some(Finding::Life),
        2 => Some(Finding::Log),
        3 => Some(Finding::Replica(VolumeId(volume))),
        4 => Some(Finding::Outvoted),
        _ => return None,
    };
    let renewal = finding.map(|finding| Renewal {
        former: Incarnation(former),
        seat: Incarnation(seat),
        finding,
        copied_ms,
        with_all: with_all == 1,
    });
    let earlier = earlier.iter().copied().map(u64::from_le_bytes);
    Some((renewal, earlier.take_while(|life| *life != 0).collect()))
}
