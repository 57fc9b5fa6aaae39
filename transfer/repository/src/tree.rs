//! Trees: restic's folders, as JSON. One tree lists every chunk of a backup's volumes, so trees pass through scratch files.

mod parser;
pub(crate) mod reader;
pub(crate) mod writer;

pub(crate) use parser::Tree;

#[cfg(test)]
mod tests;
