//! Sizes as people write and read them: `10GiB`, `10Gi`, `1.5G`, `512MiB`, plain bytes. All units are powers of 1024.

/// Bytes from a text such as `10GiB`, `10Gi`, `10g`, `1.5G`, `512 MiB`, `4096`.
///
/// # Errors
/// A sentence that says what is wrong with the text, and what would be right.
pub fn parse(text: &str) -> Result<u64, String> {
    let trimmed = text.trim();
    let unit = trimmed.trim_start_matches(|letter| matches!(letter, '0'..='9' | '.' | ','));
    let number = &trimmed[..trimmed.len() - unit.len()];
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    if !is_digits(whole) || !is_digits(fraction) {
        return Err(format!(
            "'{text}' is not a size: use a number with a unit, e.g. 10GiB, 1.5TiB or 4096"
        ));
    }
    let shift = match unit.trim().to_ascii_lowercase().as_str() {
        "" | "b" => 0,
        "k" | "ki" | "kib" => 10,
        "m" | "mi" | "mib" => 20,
        "g" | "gi" | "gib" => 30,
        "t" | "ti" | "tib" => 40,
        "kb" | "mb" | "gb" | "tb" => {
            return Err(format!(
                "the unit of '{text}' is ambiguous: use KiB, MiB, GiB or TiB (powers of 1024)"
            ));
        }
        _ => {
            return Err(format!(
                "'{text}' has an unknown unit: use KiB, MiB, GiB, TiB or none (bytes)"
            ));
        }
    };
    let part = fraction_bytes(fraction, 1 << shift).ok_or_else(|| {
        format!("'{text}' is not a whole number of bytes: use a smaller unit, e.g. 1100MiB")
    })?;
    whole
        .parse::<u64>()
        .ok()
        .and_then(|count| count.checked_mul(1 << shift)?.checked_add(part))
        .filter(|bytes| *bytes > 0)
        .ok_or_else(|| {
            format!("'{text}' is out of range: a size must be more than 0 and less than 16 EiB")
        })
}

/// What the digits behind the point are of a unit; none if that is no whole number of bytes.
fn fraction_bytes(digits: &str, unit_bytes: u64) -> Option<u64> {
    digits.bytes().try_rfold(0, |behind: u64, digit| {
        let tenfold = u64::from(digit - b'0') * unit_bytes + behind;
        tenfold.is_multiple_of(10).then_some(tenfold / 10)
    })
}

pub use isthmus_notation::size::format;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_in_powers_of_1024() {
        assert_eq!(parse("10GiB"), Ok(10 << 30));
        assert_eq!(parse("10G"), Ok(10 << 30));
        assert_eq!(parse("512 mib"), Ok(512 << 20));
        assert_eq!(parse("10Gi"), Ok(10 << 30));
        assert_eq!(parse("1.5G"), Ok(1536 << 20));
        assert_eq!(parse("0.06250 Ti"), Ok(64 << 30));
        assert_eq!(parse("4096"), Ok(4096));
        assert_eq!(parse("16777215T"), Ok(16_777_215 << 40));
    }

    #[test]
    fn what_is_no_size_is_refused_with_a_reason() {
        for (text, word) in [
            ("", "not a size"),
            ("GiB", "not a size"),
            ("-1", "not a size"),
            ("1,5G", "not a size"),
            ("1.G", "not a size"),
            ("1.2.3G", "not a size"),
            ("1.1G", "not a whole number of bytes"),
            ("1.5", "not a whole number of bytes"),
            ("0.0G", "out of range"),
            ("1X", "unknown unit"),
            ("10GB", "ambiguous"),
            ("0", "out of range"),
            ("99999999999999999999", "out of range"),
            ("16777216T", "out of range"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(word), "{text}: {error}");
        }
    }

    #[test]
    fn sizes_are_written_in_the_largest_fitting_unit() {
        assert_eq!(format(0), "0 B");
        assert_eq!(format(1023), "1023 B");
        assert_eq!(format(1 << 30), "1 GiB");
        assert_eq!(format(1536 << 20), "1.5 GiB");
        assert_eq!(format(u64::MAX), "16.0 EiB");
    }
}
