//! Tests have a short form, and a long one for `./test --long`.

/// How many rounds or seeds to run. The short form has each kind of round at least once.
pub fn short_or_long<T>(short: T, long: T) -> T {
    match std::env::var_os("ISTHMUS_LONG_TESTS") {
        None => short,
        Some(_) => long,
    }
}
