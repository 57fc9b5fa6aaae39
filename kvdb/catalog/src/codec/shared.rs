//! Shared collections are read by way of the standard ones: their own decoders allocate whatever length the input claims.

use imbl::OrdMap;
use isthmus_engine::VolumeId;
use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;

pub(crate) fn map<'de, D, V>(from: D) -> Result<OrdMap<VolumeId, V>, D::Error>
where
    D: Deserializer<'de>,
    V: Deserialize<'de> + Clone,
{
    BTreeMap::<VolumeId, V>::deserialize(from).map(OrdMap::from_iter)
}

pub(crate) fn list<'de, D, T, L>(from: D) -> Result<L, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
    L: IntoIterator<Item = T> + FromIterator<T>,
{
    Vec::<T>::deserialize(from).map(L::from_iter)
}
