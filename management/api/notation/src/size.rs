//! Sizes for people.

/// Bytes in the largest unit that keeps three figures: `1.0 GiB`, `312 MiB`.
#[must_use]
pub fn format(bytes: u64) -> String {
    const UNITS: [&str; 6] = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    if bytes < 1024 {
        return format!("{bytes} B");
    }
    let power = (63 - bytes.leading_zeros()) / 10;
    let unit = UNITS[power as usize - 1];
    let whole = 1_u64 << (power * 10);
    if bytes.is_multiple_of(whole) {
        return format!("{} {unit}", bytes / whole);
    }
    format!("{:.1} {unit}", bytes as f64 / whole as f64)
}
