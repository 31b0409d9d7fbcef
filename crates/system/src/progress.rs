//! Progress reporting on stderr: a spinner on a terminal, and one line per status otherwise.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use allotment_machinery::printable::sanitize;
use indicatif::{ProgressBar, ProgressStyle};

use crate::terminal::note;

/// The spinner's frame interval.
const TICK_INTERVAL: Duration = Duration::from_millis(80);
/// The shortest interval between two reports of a bar without a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(1);

/// A progress indicator for one operation.
#[derive(Debug)]
pub struct Progress {
    bar: Option<ProgressBar>,
    last: String,
    advanced: Instant,
}

impl Progress {
    pub fn start() -> Self {
        Progress::with_template("{spinner} {msg}")
    }

    /// Starts a bar, which [`Progress::advance`] moves.
    pub fn start_bar() -> Self {
        Progress::with_template("{spinner} {bar:30} {msg}")
    }

    fn with_template(template: &str) -> Self {
        let bar = std::io::stderr().is_terminal().then(|| {
            let bar = ProgressBar::new_spinner();
            if let Ok(style) = ProgressStyle::with_template(template) {
                bar.set_style(style);
            }
            bar.enable_steady_tick(TICK_INTERVAL);
            bar
        });
        Progress { bar, last: String::new(), advanced: Instant::now() }
    }

    /// Shows a status, unless it equals the previous one.
    pub fn set_status(&mut self, text: &str) {
        if text == self.last {
            return;
        }
        text.clone_into(&mut self.last);
        match &self.bar {
            Some(bar) => bar.set_message(sanitize(text).into_owned()),
            None => note(text),
        }
    }

    /// Moves the bar and shows `text`, which can have several lines.
    pub fn advance(&mut self, done: usize, total: usize, text: &str) {
        if let Some(bar) = &self.bar {
            bar.set_length(total as u64);
            bar.set_position(done as u64);
            bar.set_message(text.lines().map(sanitize).collect::<Vec<_>>().join("\n"));
        } else if self.advanced.elapsed() >= LINE_INTERVAL {
            self.advanced = Instant::now();
            self.set_status(text);
        }
    }

    /// Updates the spinner's message. Does nothing without a terminal.
    pub fn hint(&self, text: String) {
        if let Some(bar) = &self.bar {
            bar.set_message(text);
        }
    }

    /// Clears the spinner.
    pub fn end(self) {
        if let Some(bar) = self.bar {
            bar.finish_and_clear();
        }
    }
}
