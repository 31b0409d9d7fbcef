//! Implements `--watch` by repeating a command.
//!
//! # Guarantees
//! - The command exits when stdout closes, and on Ctrl-C even while a request hangs.
//! - Without a terminal, it prints only when something other than an age has changed.
//! - After the first refresh, it survives connection errors and keeps the last output, with its time. An authentication
//!   error is fatal.

use std::io::IsTerminal;
use std::pin::pin;
use std::time::Duration;

use allotment_machinery::printable::sanitize;
use allotment_system::color::REDRAW;
use allotment_system::exit::Outcome;
use allotment_system::terminal::{self, Captured};
use futures::future::LocalBoxFuture;
use jiff::Timestamp;

use crate::calls::errors;
use crate::calls::listing::{ListError, Unauthorized};
use crate::connection;

/// The minimum ratio of pause to refresh time, which limits the load on a large landscape.
const PAUSE_FACTOR: u32 = 10;
const AGE_UNITS: [char; 5] = ['s', 'm', 'h', 'd', 'y'];
/// The interval between checks for a closed stdout.
const STDOUT_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The kind of output that a command prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    /// Text for people, which replaces the previous text on a terminal.
    Report,
    /// A document that needs a separator.
    Yaml,
    /// Other data for programs.
    Data,
}

/// Repeats a command until Ctrl-C, a closed stdout or an authentication error.
pub async fn run<'a>(interval: Duration, output: Output, command: &dyn Fn() -> LocalBoxFuture<'a, Outcome>) -> Outcome {
    connection::with_one_platform(repeat(interval, output, command)).await
}

async fn repeat<'a>(interval: Duration, output: Output, command: &dyn Fn() -> LocalBoxFuture<'a, Outcome>) -> Outcome {
    // Reuse one listener, so that no signal is lost between iterations.
    let mut stop = pin!(tokio::signal::ctrl_c());
    let mut screen = Screen::new(std::io::stdout().is_terminal() && output == Output::Report);
    loop {
        let started = tokio::time::Instant::now();
        let (result, captured) = tokio::select! {
            biased;
            _ = &mut stop => return Ok(()),
            () = stdout_closed() => return Ok(()),
            result = terminal::capture(command()) => result,
        };
        let update = match result {
            Ok(()) => screen.on_frame(Frame::new(&captured, output, Timestamp::now())),
            Err(failure) if screen.last.is_none() || is_unauthorized(&failure.error) => return Err(failure),
            Err(failure) => screen.on_error(&sanitize(&errors::describe(&failure.error))),
        };
        if let Some(note) = update.note {
            terminal::note(&note);
        }
        if let Some(text) = update.data
            && !terminal::write_stdout(&text)?
        {
            return Ok(());
        }
        let pause = interval.max(started.elapsed() * PAUSE_FACTOR).max(Duration::from_secs(1));
        tokio::select! {
            biased;
            _ = &mut stop => return Ok(()),
            () = stdout_closed() => return Ok(()),
            () = tokio::time::sleep(pause) => {}
        }
    }
}

fn is_unauthorized(error: &anyhow::Error) -> bool {
    error.is::<Unauthorized>()
        || matches!(error.downcast_ref::<ListError>(), Some(ListError::Failed(cause)) if cause.is::<Unauthorized>())
}

/// Waits until the reader of stdout closes it.
async fn stdout_closed() {
    while terminal::is_stdout_open() {
        tokio::time::sleep(STDOUT_POLL_INTERVAL).await;
    }
}

/// The rendered output of one refresh.
struct Frame {
    at: Timestamp,
    text: String,
    notes: String,
    /// The words of the output without ages, for change detection.
    ageless: Vec<String>,
}

impl Frame {
    fn new(captured: &Captured, output: Output, at: Timestamp) -> Self {
        let separator = if output == Output::Yaml { "---\n" } else { "" };
        let text = format!("{separator}{}", captured.data.join("\n"));
        let notes = captured.notes.join("\n");
        let is_age = |word: &str| {
            let number = word.trim_end_matches([',', ')', ';']).strip_suffix(AGE_UNITS);
            number.is_some_and(|number| number.split(AGE_UNITS).all(|part| part.parse::<u64>().is_ok()))
        };
        let words = text.split_whitespace().chain(notes.split_whitespace());
        let ageless = words.filter(|word| output != Output::Report || !is_age(word)).map(str::to_owned).collect();
        Frame { at, text, notes, ageless }
    }
}

/// The text to write to stdout and stderr after a refresh.
#[derive(Debug, Default, PartialEq, Eq)]
struct Update {
    data: Option<String>,
    note: Option<String>,
}

/// The display state between refreshes.
struct Screen {
    /// Whether to redraw the terminal on each refresh.
    redraw: bool,
    last: Option<Frame>,
    error: Option<String>,
}

impl Screen {
    fn new(redraw: bool) -> Self {
        Screen { redraw, last: None, error: None }
    }

    fn on_frame(&mut self, frame: Frame) -> Update {
        let has_recovered = self.error.take().is_some();
        let is_new = self.last.as_ref().is_none_or(|last| last.ageless != frame.ageless);
        let if_new = |text: &String| (is_new && !text.is_empty()).then(|| text.clone());
        let update = if self.redraw {
            let text = format!("{}\n{}", frame.text, frame.notes);
            Update { data: Some(format!("{REDRAW}{}", text.trim_matches('\n'))), note: None }
        } else {
            Update {
                data: if_new(&frame.text),
                note: if_new(&frame.notes).or_else(|| has_recovered.then(|| "up to date again".to_owned())),
            }
        };
        self.last = Some(frame);
        update
    }

    fn on_error(&mut self, cause: &str) -> Update {
        let Some(last) = &self.last else { return Update { data: None, note: Some(cause.to_owned()) } };
        let since = Timestamp::from_second(last.at.as_second()).unwrap_or(last.at);
        let error = format!("as of {since}: {cause}; retrying");
        if self.redraw {
            return Update { data: Some(format!("{REDRAW}{}\n\n{error}", last.text)), note: None };
        }
        // Do not repeat the same error on every refresh.
        let is_new = self.error.as_deref() != Some(cause);
        self.error = Some(cause.to_owned());
        Update { data: None, note: is_new.then_some(error) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(at: i64, text: &str) -> Frame {
        let at = Timestamp::from_second(1_800_000_000 + at).expect("a time");
        Frame::new(&Captured { data: vec![text.to_owned()], notes: Vec::new() }, Output::Report, at)
    }

    fn update(data: Option<&str>, note: Option<&str>) -> Update {
        Update { data: data.map(str::to_owned), note: note.map(str::to_owned) }
    }

    #[test]
    fn pipe_gets_only_changes_and_new_errors() {
        let mut screen = Screen::new(false);
        assert_eq!(screen.on_frame(frame(0, "r 1s")), update(Some("r 1s"), None));
        assert_eq!(screen.on_frame(frame(1, "r 2s")), update(None, None));
        let error = "as of 2027-01-15T08:00:01Z: gone; retrying";
        assert_eq!(screen.on_error("gone"), update(None, Some(error)));
        assert_eq!(screen.on_error("gone"), update(None, None));
        assert_eq!(screen.on_frame(frame(2, "r  2m3s")), update(None, Some("up to date again")));
        assert_eq!(screen.on_error("gone").note.as_deref(), Some("as of 2027-01-15T08:00:02Z: gone; retrying"));
        assert_eq!(screen.on_frame(frame(3, "q 0s")), update(Some("q 0s"), Some("up to date again")));
    }

    #[test]
    fn terminal_keeps_last_frame_on_error() {
        let mut screen = Screen::new(true);
        assert_eq!(screen.on_frame(frame(0, "r 1s")), update(Some(&format!("{REDRAW}r 1s")), None));
        assert_eq!(screen.on_frame(frame(1, "r 2s")), update(Some(&format!("{REDRAW}r 2s")), None));
        let error = format!("{REDRAW}r 2s\n\nas of 2027-01-15T08:00:01Z: gone; retrying");
        assert_eq!(screen.on_error("gone"), update(Some(&error), None));
        assert_eq!(screen.on_error("gone"), update(Some(&error), None));
    }
}
