//! Writes data to stdout, and everything else to stderr.

use std::io::Write;

use allotment_machinery::printable::sanitize;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::exit::Outcome;

/// Writes lines to stdout. A closed pipe, as with `| head`, is not an error.
pub fn data(text: &str) -> Outcome {
    Ok(write_stdout(text).map(|_| ())?)
}

/// Writes lines to stdout. Returns `false` if the pipe is closed.
pub fn write_stdout(text: &str) -> std::io::Result<bool> {
    let mut out = std::io::stdout().lock();
    let written =
        out.write_all(text.as_bytes()).and_then(|()| if text.ends_with('\n') { Ok(()) } else { out.write_all(b"\n") });
    match written.and_then(|()| out.flush()) {
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(false),
        written => written.map(|()| true),
    }
}

/// Returns whether stdout still has a reader, without writing to it. Assumes that it does if polling fails.
pub fn is_stdout_open() -> bool {
    let out = std::io::stdout();
    let mut fds = [PollFd::new(&out, PollFlags::empty())];
    let now = Timespec { tv_sec: 0, tv_nsec: 0 };
    match poll(&mut fds, Some(&now)) {
        Ok(_) => !fds[0].revents().intersects(PollFlags::ERR | PollFlags::NVAL),
        Err(_) => true,
    }
}

/// Writes lines to stderr, escaping terminal control characters.
pub fn note(text: &str) {
    let text = text.split('\n').map(sanitize).collect::<Vec<_>>().join("\n");
    // A failure to write to stderr cannot be reported.
    let _ = writeln!(std::io::stderr().lock(), "{text}");
}
