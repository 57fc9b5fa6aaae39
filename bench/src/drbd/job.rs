//! The loads, and what the writer asks of the device in each.

/// A load of `tests/guest/drbd/load.c`.
#[derive(Clone, Copy, Debug)]
pub struct Job {
    /// For people.
    pub name: &'static str,
    /// `random` or `sequential`.
    pub order: &'static str,
    /// `plain`, `dsync` or `flush`.
    pub sync: &'static str,
    /// Bytes of a write.
    pub bytes: u32,
    /// Writes in flight.
    pub depth: u32,
    /// How many writes are counted.
    pub writes: u32,
}

const LONE: Job = Job {
    name: "4 KiB, depth 1, O_DSYNC",
    order: "random",
    sync: "dsync",
    bytes: 4096,
    depth: 1,
    writes: 300,
};

/// The jobs of the comparison.
pub const JOBS: [Job; 5] = [
    LONE,
    Job {
        name: "4 KiB, depth 32, O_DSYNC",
        depth: 32,
        writes: 1024,
        ..LONE
    },
    Job {
        name: "128 KiB sequential, depth 8, O_DSYNC",
        order: "sequential",
        bytes: 131_072,
        depth: 8,
        writes: 64,
        ..LONE
    },
    Job {
        name: "4 KiB, depth 1, then fdatasync",
        sync: "flush",
        ..LONE
    },
    Job {
        name: "4 KiB, depth 1, no sync",
        sync: "plain",
        ..LONE
    },
];

/// Starts and ends like every job, and writes nothing.
pub const EMPTY: Job = Job { writes: 0, ..LONE };

impl Job {
    /// The guest's command for this job on `device`.
    #[must_use]
    pub fn command(&self, device: &str) -> String {
        format!(
            "load {device} {} {} {} {} {}",
            self.order, self.sync, self.bytes, self.depth, self.writes
        )
    }
}
