//! Decodes the catalog's persistent collections in bounded memory.

/// Reads a persistent collection by way of the standard one `S`, because `imbl` allocates whatever length the input claims.
pub(crate) fn collect<'de, S, T, D>(deserializer: D) -> Result<T, D::Error>
where
    S: serde::Deserialize<'de> + IntoIterator,
    T: FromIterator<S::Item>,
    D: serde::Deserializer<'de>,
{
    Ok(S::deserialize(deserializer)?.into_iter().collect())
}
