//! `allot help`, `allot completion` and `allot complete`.

use std::time::Duration;

use allotment_system::exit::{self, Code, Failure, Outcome};

use crate::cli::{self, Completion, Help};
use crate::output;

/// The longest time for which a platform or a credential plugin can block the shell.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(2);

/// Prints a command's help, or a topic.
pub(crate) fn run(arguments: &Help) -> Outcome {
    if arguments.topic.first().is_some_and(|topic| topic == "exit-codes") {
        return output::data(exit::TABLE);
    }
    if arguments.topic == ["teams"] {
        return output::data(include_str!("../../embedded/teams.txt").trim_end());
    }
    if arguments.topic == ["all"] {
        return output::data(&cli::root(true).render_help().to_string());
    }
    let mut command = cli::root(false);
    command.build();
    let mut found = &mut command;
    for word in &arguments.topic {
        found = found.find_subcommand_mut(word).ok_or_else(|| {
            let message =
                format!("unknown command \"{}\"; run `allot help` to list the commands", arguments.topic.join(" "));
            Failure::new(Code::Usage, message)
        })?;
    }
    output::data(&found.render_long_help().to_string())
}

/// Prints a completion script.
pub(crate) fn completion(arguments: Completion) -> Outcome {
    output::data(&cli::completion::script(arguments.shell))
}

/// Prints the values for the argument at the end of a line. Fails if the script must complete the line instead.
pub(crate) async fn complete(line: String) -> Outcome {
    let query = cli::completion::query(&line).ok_or_else(|| Failure::silent(Code::Failed))?;
    let values = tokio::time::timeout(COMPLETION_TIMEOUT, query.candidates()).await.unwrap_or_default();
    if values.is_empty() { Ok(()) } else { output::data(&values.join("\n")) }
}
