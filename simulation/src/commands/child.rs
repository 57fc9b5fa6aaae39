//! Runs the simulator in a process of its own: a broken rule may be a panic, or a run that never ends.

use std::io::{self, Read};
use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;

/// How a process ended.
pub struct Ended {
    /// Whether its exit code was 0.
    pub is_success: bool,
    /// Its standard output and error.
    pub output: String,
}

/// Runs the command, and kills it after `time_max`.
///
/// # Errors
/// `TimedOut`, or the error of starting the process or of reading its output.
pub fn run(mut command: Command, time_max: Duration) -> io::Result<Ended> {
    let (mut reader, writer) = io::pipe()?;
    let mut process = command.stdout(writer.try_clone()?).stderr(writer).spawn()?;
    // The command keeps the pipe open.
    drop(command);
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        let mut output = Vec::new();
        sender.send(reader.read_to_end(&mut output).map(|_| output))
    });
    let Ok(output) = receiver.recv_timeout(time_max) else {
        process.kill()?;
        process.wait()?;
        let why = format!("the run did not end within {time_max:?}");
        return Err(io::Error::new(io::ErrorKind::TimedOut, why));
    };
    Ok(Ended {
        is_success: process.wait()?.success(),
        output: String::from_utf8_lossy(&output?).into_owned(),
    })
}
