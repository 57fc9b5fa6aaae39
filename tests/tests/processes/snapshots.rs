//! Points in time, with real clients: through [`failures`], under [`postgres`], what is made of them ([`uses`]), and the [`drill`].

mod drill;
mod failures;
mod flattening;
mod keeping;
mod ledger;
mod postgres;
mod taker;
mod twin;
mod uses;
