//! Comparing sizes as Kubernetes writes them.

use serde_json::Value;

/// Whether both are sizes, and the first is the larger.
pub(super) fn exceeds(one: &Value, other: &Value) -> bool {
    bytes(one)
        .zip(bytes(other))
        .is_some_and(|(one, other)| one > other)
}

pub(super) fn bytes(size: &Value) -> Option<f64> {
    let Some(text) = size.as_str() else {
        return size.as_f64();
    };
    if let Ok(plain) = text.parse() {
        return Some(plain);
    }
    let (number, unit) = text.split_at(text.find(|letter: char| letter.is_ascii_alphabetic())?);
    let power = |units: [&'static str; 6]| (1..).zip(units).find(|(_, name)| *name == unit);
    let binary = power(["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"]).map(|(power, _)| 1024_f64.powi(power));
    let decimal = power(["k", "M", "G", "T", "P", "E"]).map(|(power, _)| 1000_f64.powi(power));
    let factor = binary.or(decimal).or((unit == "m").then_some(0.001))?;
    Some(number.parse::<f64>().ok()? * factor)
}
