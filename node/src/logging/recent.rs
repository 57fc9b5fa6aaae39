//! The last lines of the log, kept in memory for a support bundle.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::io::{self, Write};

/// Some 3,000 lines. Similar lines are written once a minute, so that is hours even of a troubled node.
const KEPT_BYTES_MAX: usize = 512 << 10;

static RECENT: Mutex<Recent> = Mutex::new(Recent(VecDeque::new()));

/// What this process has logged lately, oldest first.
pub fn text() -> String {
    let bytes = Vec::from(RECENT.lock().0.clone());
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Standard error, with a copy kept. Each line comes in one `write_all`.
pub struct Kept;

impl Write for Kept {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        // Kept first: it is wanted most when the log's own disk is full.
        RECENT.lock().push(line);
        io::stderr().write_all(line).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

/// Whole lines.
struct Recent(VecDeque<u8>);

impl Recent {
    fn push(&mut self, line: &[u8]) {
        if line.len() > KEPT_BYTES_MAX {
            return;
        }
        while self.0.len() + line.len() > KEPT_BYTES_MAX {
            let end = self.0.iter().position(|byte| *byte == b'\n');
            self.0.drain(..end.map_or(self.0.len(), |end| end + 1));
        }
        self.0.extend(line);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_whole_lines_are_kept_within_the_bound() {
        let mut recent = Recent(VecDeque::new());
        for number in 0..100_000 {
            recent.push(format!("line {number}\n").as_bytes());
        }
        recent.push(&vec![b'x'; KEPT_BYTES_MAX + 1]);
        let text = String::from_utf8(recent.0.into()).unwrap();
        assert!((KEPT_BYTES_MAX - 11..=KEPT_BYTES_MAX).contains(&text.len()));
        assert!(text.starts_with("line ") && text.ends_with("line 99999\n"));
    }
}
