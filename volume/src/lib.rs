//! One replica on disk, and the maps of what a replica misses.
//!
//! Reading order: [`store`] (thin extents, checksums, checkpoints), [`region_map`].

pub mod region_map;
pub mod store;

pub use region_map::{BLOCKS_MAX, RegionMap, RegionMapError};
pub use store::{
    EXTENT_BLOCKS, HEADER_BYTES, HeaderPolicy, Layers, Measure, Pattern, Place, Progress,
    STEP_BLOCKS, Staged, Steps, StoreError, StoreEvent, StoreOp, TRANSFER_BLOCKS_MAX, VolumeSpec,
    VolumeStore, are_pieces, ballast_for, unknown_checksum,
};
