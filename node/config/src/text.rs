//! A file as editors save it and people paste it: its encoding, and characters that only look like TOML's.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Bytes of a configuration file at most.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The text of a configuration file in UTF-8 or UTF-16.
///
/// # Errors
/// What the file system said; `InvalidData` if the file is too long or has another encoding.
pub fn read_text(path: &Path) -> io::Result<String> {
    let invalid = |why: String| io::Error::new(io::ErrorKind::InvalidData, why);
    let mut bytes = Vec::new();
    File::open(path)?
        .take(FILE_BYTES_MAX + 1)
        .read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(invalid(format!(
            "it has more than {FILE_BYTES_MAX} bytes; is it a configuration file?"
        )));
    }
    decode(&bytes).map_err(invalid)
}

fn decode(bytes: &[u8]) -> Result<String, String> {
    // TOML begins with an ASCII character, so a zero tells the byte order where no mark does.
    let unit = match bytes {
        [0xff, 0xfe, ..] | [_, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, _, ..] => u16::from_be_bytes,
        _ => {
            return std::str::from_utf8(bytes)
                .map(str::to_owned)
                .map_err(|error| {
                    let line = bytes[..error.valid_up_to()]
                        .split(|byte| *byte == b'\n')
                        .count();
                    format!("line {line} is not UTF-8: save the file as UTF-8")
                });
        }
    };
    let (pairs, rest) = bytes.as_chunks::<2>();
    let units: Vec<u16> = pairs.iter().copied().map(unit).collect();
    let text = String::from_utf16(&units).ok();
    text.filter(|text| rest.is_empty() && !text.contains('\0'))
        .ok_or_else(|| "it is neither UTF-8 nor UTF-16: save the file as UTF-8".to_owned())
}

/// The first character before a line's comment that is not what it looks like, and what to do about it.
pub(crate) fn lookalike(line: &str) -> Option<String> {
    let letters = line.chars().take_while(|letter| *letter != '#');
    letters.zip(1_usize..).find_map(|(letter, column)| {
        let (what, next) = match letter {
            '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a no-break space", "write a plain space"),
            '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => {
                ("an invisible character", "remove it")
            }
            '\u{2018}'..='\u{201f}' => ("a typographic quote", "write \""),
            _ if letter.is_whitespace() && !letter.is_ascii() => {
                ("a typographic space", "write a plain space")
            }
            _ => return None,
        };
        let code = u32::from(letter);
        Some(format!("column {column} is {what} (U+{code:04X}): {next}"))
    })
}
