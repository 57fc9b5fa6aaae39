//! The one way to show what people typed: on one line, and with nothing in it that a terminal obeys.

use serde_json::Value;

/// The text with each letter that steers written out: `\n`, `\u{1b}`, `\u{202e}`.
#[must_use]
pub fn visible(text: &str) -> String {
    rewritten(text, |letter| letter.escape_default().to_string())
}

/// Makes every text within a value [`visible`].
pub fn make_visible(value: &mut Value) {
    match value {
        Value::String(text) if text.contains(steers) => *text = visible(text),
        Value::Array(items) => items.iter_mut().for_each(make_visible),
        Value::Object(fields) => fields.values_mut().for_each(make_visible),
        _ => {}
    }
}

/// The same JSON, with escapes for the letters that steer and that JSON lets stand.
#[must_use]
pub fn visible_json(json: &str) -> String {
    rewritten(json, |letter| match letter {
        '\n' => letter.to_string(),
        _ => format!("\\u{:04x}", u32::from(letter)),
    })
}

/// Whether a letter ends a line, commands a terminal, or turns the direction of writing (Unicode's `Bidi_Control`).
#[must_use]
pub fn steers(letter: char) -> bool {
    letter.is_control()
        || matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn rewritten(text: &str, escaped: impl Fn(char) -> String) -> String {
    let mut shown = String::with_capacity(text.len());
    for letter in text.chars() {
        match steers(letter) {
            true => shown.push_str(&escaped(letter)),
            false => shown.push(letter),
        }
    }
    shown
}
