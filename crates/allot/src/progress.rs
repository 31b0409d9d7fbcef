//! Progress reporting on stderr: a spinner on a terminal, and one line per status otherwise.

use std::io::IsTerminal;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use crate::output::{note, sanitize};

/// The spinner's frame interval.
const TICK_INTERVAL: Duration = Duration::from_millis(80);

/// A progress indicator for one operation.
#[derive(Debug)]
pub(crate) struct Progress {
    bar: Option<ProgressBar>,
    last: String,
}

impl Progress {
    pub(crate) fn start() -> Self {
        let bar = std::io::stderr().is_terminal().then(|| {
            let bar = ProgressBar::new_spinner();
            if let Ok(style) = ProgressStyle::with_template("{spinner} {msg}") {
                bar.set_style(style);
            }
            bar.enable_steady_tick(TICK_INTERVAL);
            bar
        });
        Progress { bar, last: String::new() }
    }

    /// Shows a status, unless it equals the previous one.
    pub(crate) fn set_status(&mut self, text: &str) {
        if text == self.last {
            return;
        }
        text.clone_into(&mut self.last);
        match &self.bar {
            Some(bar) => bar.set_message(sanitize(text).into_owned()),
            None => note(text),
        }
    }

    /// Updates the spinner's message. Does nothing without a terminal.
    pub(crate) fn hint(&self, text: String) {
        if let Some(bar) = &self.bar {
            bar.set_message(text);
        }
    }

    /// Clears the spinner.
    pub(crate) fn end(self) {
        if let Some(bar) = self.bar {
            bar.finish_and_clear();
        }
    }
}
