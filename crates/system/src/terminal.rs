//! Writes data to stdout, and everything else to stderr.

use std::cell::RefCell;
use std::io::Write;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use allotment_machinery::printable::sanitize;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::color;
use crate::exit::Outcome;

/// The suggested commands that do harm on another platform with the same names, such as the original of a restored one.
const HARMFUL_COMMANDS: [&str; 3] = ["delete ", "extend ", "take-over"];

static COLORS_STATES: AtomicBool = AtomicBool::new(false);
static TARGET_FLAGS: OnceLock<String> = OnceLock::new();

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

/// Sets the flags that selected the platform, each with a space before it.
pub fn set_target_flags(flags: &str) {
    TARGET_FLAGS.get_or_init(|| sanitize(flags).into_owned());
}

/// Adds those flags to the harmful commands that a message suggests.
pub fn with_target_flags(text: String) -> String {
    let Some(flags) = TARGET_FLAGS.get().filter(|flags| !flags.is_empty()) else { return text };
    let add = |text: String, command| text.replace(&format!("allot {command}"), &format!("allot{flags} {command}"));
    HARMFUL_COMMANDS.into_iter().fold(text, add)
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
    let text = with_target_flags(lines.join("\n"));
    // A failure to write to stderr cannot be reported.
    let _ = writeln!(std::io::stderr().lock(), "{text}");
}
