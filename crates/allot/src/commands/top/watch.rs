//! `allot top --watch`: refreshes the overview periodically.
//!
//! # Guarantees
//! - The command exits when stdout closes, and on Ctrl-C even while a request hangs.
//! - Without a terminal, it prints only when something other than an age has changed.
//! - After the first refresh, it survives connection errors and keeps the last output, with its time. An authentication
//!   error is fatal.

use std::io::IsTerminal;
use std::pin::pin;
use std::time::Duration;

use allotment_client::connection::PlatformClient;
use allotment_client::errors;
use allotment_client::listing::Unauthorized;
use allotment_client::overview;
use allotment_server::env::system_env;
use allotment_system::exit::Outcome;
use allotment_views::overview::Overview;
use k8s_openapi::jiff::Timestamp;

use super::render;
use crate::cli::{Top, TopFormat};
use crate::output;

/// The minimum ratio of pause to refresh time, which limits the load on a large landscape.
const PAUSE_FACTOR: u32 = 10;
/// The escape sequence that moves the cursor home and clears the screen below it, without flicker.
const REDRAW: &str = "\x1b[H\x1b[J";
/// The interval between checks for a closed stdout.
const STDOUT_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Refreshes until Ctrl-C, a closed stdout or an authentication error.
pub(super) async fn run(platform: &PlatformClient, arguments: &Top, interval: Duration) -> Outcome {
    // Reuse one listener, so that no signal is lost between iterations.
    let mut stop = pin!(tokio::signal::ctrl_c());
    let mut screen = Screen::new(std::io::stdout().is_terminal() && arguments.output != TopFormat::Json);
    loop {
        let started = tokio::time::Instant::now();
        let result = tokio::select! {
            biased;
            _ = &mut stop => return Ok(()),
            () = stdout_closed() => return Ok(()),
            result = overview::read_overview(platform, arguments.namespace.as_deref()) => result,
        };
        let update = match result {
            Ok(snapshot) => screen.on_frame(Frame::of(&snapshot, arguments, system_env().now())?),
            Err(error) if screen.last.is_none() || error.is::<Unauthorized>() => return Err(error.into()),
            Err(error) => screen.on_error(&errors::describe(&error)),
        };
        if let Some(note) = update.note {
            output::note(&note);
        }
        if let Some(text) = update.data
            && !output::write_stdout(&text)?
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

/// Waits until the reader of stdout closes it.
async fn stdout_closed() {
    while output::is_stdout_open() {
        tokio::time::sleep(STDOUT_POLL_INTERVAL).await;
    }
}

/// The rendered output of one refresh.
struct Frame {
    at: Timestamp,
    text: String,
    /// The output with all ages set to zero, for change detection.
    ageless: String,
}

impl Frame {
    fn of(snapshot: &Overview, arguments: &Top, now: Timestamp) -> anyhow::Result<Self> {
        // Rendering at the minimum time makes all ages zero.
        let mut texts = [now, Timestamp::MIN].map(|now| render(snapshot, arguments, now));
        if arguments.output != TopFormat::Json {
            for text in texts.iter_mut().flatten() {
                for cause in &snapshot.omissions {
                    text.push_str(&format!("\nnot shown: {cause}"));
                }
            }
        }
        let [text, ageless] = texts;
        Ok(Frame { at: now, text: text?, ageless: ageless? })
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
        self.error = None;
        let is_new = self.last.as_ref().is_none_or(|last| last.ageless != frame.ageless);
        let data = match self.redraw {
            true => Some(format!("{REDRAW}{}", frame.text)),
            false => is_new.then(|| frame.text.clone()),
        };
        self.last = Some(frame);
        Update { data, note: None }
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

    fn frame(at: i64, text: &str, ageless: &str) -> Frame {
        let at = Timestamp::from_second(1_800_000_000 + at).expect("a time");
        Frame { at, text: text.to_owned(), ageless: ageless.to_owned() }
    }

    fn update(data: Option<&str>, note: Option<&str>) -> Update {
        Update { data: data.map(str::to_owned), note: note.map(str::to_owned) }
    }

    #[test]
    fn pipe_gets_only_changes_and_new_errors() {
        let mut screen = Screen::new(false);
        assert_eq!(screen.on_frame(frame(0, "r 1s", "r")), update(Some("r 1s"), None));
        assert_eq!(screen.on_frame(frame(1, "r 2s", "r")), update(None, None));
        let error = "as of 2027-01-15T08:00:01Z: gone; retrying";
        assert_eq!(screen.on_error("gone"), update(None, Some(error)));
        assert_eq!(screen.on_error("gone"), update(None, None));
        assert_eq!(screen.on_frame(frame(2, "r 3s", "r")), update(None, None));
        assert_eq!(screen.on_error("gone").note.as_deref(), Some("as of 2027-01-15T08:00:02Z: gone; retrying"));
        assert_eq!(screen.on_frame(frame(3, "q 0s", "q")), update(Some("q 0s"), None));
    }

    #[test]
    fn terminal_keeps_last_frame_on_error() {
        let mut screen = Screen::new(true);
        assert_eq!(screen.on_frame(frame(0, "r 1s", "r")), update(Some(&format!("{REDRAW}r 1s")), None));
        assert_eq!(screen.on_frame(frame(1, "r 2s", "r")), update(Some(&format!("{REDRAW}r 2s")), None));
        let error = format!("{REDRAW}r 2s\n\nas of 2027-01-15T08:00:01Z: gone; retrying");
        assert_eq!(screen.on_error("gone"), update(Some(&error), None));
        assert_eq!(screen.on_error("gone"), update(Some(&error), None));
    }
}
