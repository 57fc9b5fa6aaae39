//! Questions to the person at the terminal. Without one, standard input is read and nothing is asked.

use std::io::{self, BufRead, IsTerminal, Read, Write};

const LINE_BYTES_MAX: u64 = 4096;

/// Whether there is somebody to ask.
pub fn is_possible() -> bool {
    io::stdin().is_terminal()
}

/// One line, trimmed.
pub fn line(question: &str) -> Result<String, String> {
    if is_possible() {
        let _ = io::stderr().write_all(question.as_bytes());
    }
    let mut line = String::new();
    let read = io::stdin().lock().take(LINE_BYTES_MAX).read_line(&mut line);
    read.map_err(|error| format!("can't read standard input: {error}"))?;
    Ok(line.trim().to_owned())
}

/// The same, without showing what is typed.
pub fn secret(question: &str) -> Result<String, String> {
    // SAFETY: `termios` is plain numbers, and the call writes only into it.
    let (outcome, usual) = unsafe {
        let mut usual: libc::termios = std::mem::zeroed();
        (libc::tcgetattr(libc::STDIN_FILENO, &raw mut usual), usual)
    };
    if outcome != 0 {
        return line(question);
    }
    let mut hidden = usual;
    hidden.c_lflag = (usual.c_lflag & !libc::ECHO) | libc::ECHONL;
    set(&hidden)?;
    let answer = line(question);
    set(&usual).and(answer)
}

fn set(modes: &libc::termios) -> Result<(), String> {
    // SAFETY: the call only reads `modes`.
    match unsafe { libc::tcsetattr(libc::STDIN_FILENO, libc::TCSANOW, modes) } {
        0 => Ok(()),
        _ => Err(format!(
            "can't set the terminal's echo: {}",
            io::Error::last_os_error()
        )),
    }
}
