//! Writes data to stdout, and everything else to stderr.

use std::cell::RefCell;
use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};

use allotment_machinery::printable::sanitize;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::color;
use crate::exit::Outcome;

static COLORS_STATES: AtomicBool = AtomicBool::new(false);

tokio::task_local! {
    static CAPTURED: RefCell<Captured>;
}

/// The text that a command passed to [`data`] and [`note`].
#[derive(Debug, Default)]
pub struct Captured {
    pub data: Vec<String>,
    pub notes: Vec<String>,
}

/// Runs a command, and collects its output instead of printing it.
pub async fn capture(command: impl Future<Output = Outcome>) -> (Outcome, Captured) {
    CAPTURED.scope(RefCell::default(), async { (command.await, CAPTURED.with(RefCell::take)) }).await
}

/// Declares that stdout gets a report for people, whose states have colors on a terminal.
pub fn color_states() {
    COLORS_STATES.store(color::is_enabled(&std::io::stdout()), Ordering::Relaxed);
}

/// Writes lines to stdout. A closed pipe, as with `| head`, is not an error.
pub fn data(text: &str) -> Outcome {
    if CAPTURED.try_with(|captured| captured.borrow_mut().data.push(text.to_owned())).is_ok() {
        return Ok(());
    }
    Ok(write_stdout(text).map(|_| ())?)
}

/// Writes lines to stdout. Returns `false` if the pipe is closed.
pub fn write_stdout(text: &str) -> std::io::Result<bool> {
    let colored = COLORS_STATES.load(Ordering::Relaxed).then(|| color::states(text));
    let text = colored.as_deref().unwrap_or(text);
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
    let mut lines: Vec<String> = text.split('\n').map(|line| sanitize(line).into_owned()).collect();
    if CAPTURED.try_with(|captured| captured.borrow_mut().notes.append(&mut lines)).is_ok() {
        return;
    }
    if color::is_enabled(&std::io::stderr()) {
        lines = lines.iter().map(|line| color::label(line)).collect();
    }
    let text = lines.join("\n");
    // A failure to write to stderr cannot be reported.
    let _ = writeln!(std::io::stderr().lock(), "{text}");
}
