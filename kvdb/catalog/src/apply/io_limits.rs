//! Changes a volume's I/O limits. The admin API checks their ranges; the data path works with any values.

use super::Outcome;
use crate::answer::{Answer, Refusal};
use crate::record::{Catalog, IoLimits};
use isthmus_engine::VolumeId;

impl Catalog {
    pub(super) fn limit_volume(
        &mut self,
        id: VolumeId,
        iops: Option<u64>,
        bytes_per_second: Option<u64>,
        burst_seconds: Option<u64>,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        let (name, before) = (&volume.name, volume.io_limits);
        let mut after = IoLimits {
            iops: iops.unwrap_or(before.iops),
            bytes_per_second: bytes_per_second.unwrap_or(before.bytes_per_second),
            burst_seconds: burst_seconds.unwrap_or(before.burst_seconds),
        };
        if after.iops == 0 && after.bytes_per_second == 0 {
            if burst_seconds.is_some_and(|it| it > 0) {
                return Err(Refusal::Invalid(format!(
                    "volume {name} would have a burst but no limit: also give it a limit on IOPS or bandwidth"
                )));
            }
            after = IoLimits::default();
        }
        if after == before {
            return Ok(Outcome::Unchanged(Answer::Done));
        }
        let rate = |rate: u64| match rate {
            0 => "unlimited".to_owned(),
            rate => rate.to_string(),
        };
        let what = format!(
            "set the limits of volume {name} to {} IOPS and {} bytes a second, with a burst of {} s",
            rate(after.iops),
            rate(after.bytes_per_second),
            after.burst_seconds
        );
        self.volume_mut(id)?.io_limits = after;
        Ok(Outcome::Audited(Answer::Done, what))
    }
}
