//! Generates completion scripts, and finds the argument at the cursor for `allot complete`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::LazyLock;

use allotment_client::calls::nouns::Noun;
use allotment_client::completion::{Query, Source};
use allotment_client::connection::Target;
use allotment_system::shell;
use clap::{Command, CommandFactory as _};
use clap_complete::Shell;

use super::{Cli, Line};

/// Marks the cursor in a line. It is valid in names, so the parser assigns it to an argument.
const CURSOR: &str = "0cursor0";

/// Returns clap's script for commands and flags, with a wrapper that first asks `allot complete` for names.
pub(crate) fn script(shell: Shell) -> String {
    let mut generated = Vec::new();
    clap_complete::generate(shell, &mut visible_root(), "allot", &mut generated);
    let generated = String::from_utf8_lossy(&generated).into_owned();
    match shell {
        Shell::Bash => generated + include_str!("../../embedded/completion/names.bash"),
        Shell::Fish => generated + include_str!("../../embedded/completion/names.fish"),
        Shell::Zsh => {
            // When zsh autoloads the file, it calls the function with the file's name.
            let wrapper = concat!(include_str!("../../embedded/completion/names.zsh"), "\n_allot_flags() {");
            generated.replacen("_allot() {", wrapper, 1)
        }
        _ => generated,
    }
}

/// Returns the root command without the hidden commands, which clap's scripts would also offer.
pub(super) fn visible_root() -> Command {
    // The name of a new `Command` must be static.
    static ROOT: LazyLock<Command> = LazyLock::new(Cli::command);
    without_hidden(&ROOT).version(env!("CARGO_PKG_VERSION")).disable_help_subcommand(true)
}

fn without_hidden(command: &'static Command) -> Command {
    if !command.has_subcommands() {
        return command.clone();
    }
    // clap cannot remove a subcommand, so this builds the parent again.
    let visible = command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set());
    Command::new(command.get_name())
        .about(command.get_about().cloned().unwrap_or_default())
        .args(command.get_arguments())
        .groups(command.get_groups())
        .subcommands(visible.map(without_hidden))
}

/// Returns the query for a line that ends at the cursor, or `None` if the script can complete it alone.
pub(crate) fn query(text: &str) -> Option<Query> {
    let words = shell::split(&format!("{text}{CURSOR}"))?;
    words.last().filter(|word| !word.starts_with('-') || word.contains('='))?;
    let line = Line::partial(&words.iter().map(OsString::from).collect::<Vec<_>>());
    let (id, prefix) = line.arguments().find_map(|(id, value)| Some((id, value.strip_suffix(CURSOR)?)))?;
    let value = |id: &str| line.value(id).map(str::to_owned);
    let expand = |path: &str| path.strip_prefix("~/").and_then(|rest| Some(std::env::home_dir()?.join(rest)));
    let kubeconfig = line.value("kubeconfig").map(|path| expand(path).unwrap_or_else(|| PathBuf::from(path)));
    Some(Query {
        source: source(&line.path(), id)?,
        prefix: prefix.to_owned(),
        target: Target { kubeconfig, context: value("context") },
        namespace: value("namespace").filter(|name| super::namespace(name).is_ok()),
        purposes: line.arguments().filter(|(id, _)| *id == "purposes").map(|(_, name)| name.to_owned()).collect(),
    })
}

/// Returns the values of the argument `id`. An argument `name` takes the objects of its command's noun.
fn source(path: &[&str], id: &str) -> Option<Source> {
    let noun = match (path, id) {
        (_, "context") => return Some(Source::Contexts),
        (["assets", ..], _) | (["create", "host"], "cluster") | (["create", ..], "name") => None,
        (["host", "drain"] | ["move", "cluster"], "to") => Noun::find("host"),
        (_, "version") => return Some(Source::Versions),
        (_, "traits") => return Some(Source::Traits),
        (["get", "kubeconfig"], "name") => Noun::find("cluster"),
        (["create", "cluster"] | ["run"], "from") => Noun::find("snapshot"),
        (["certs"], "name") => Noun::find("controlplane"),
        (_, "name" | "names") => path.iter().find_map(|word| Noun::find(word)),
        _ => Noun::find(id),
    };
    noun.map(|noun| Source::Names(noun.singular))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_argument_at_the_cursor() {
        for (line, expect) in [
            ("delete cluster a d", Some((Source::Names("cluster"), "d"))),
            ("connect cluster ", Some((Source::Names("cluster"), ""))),
            ("share cluster ", Some((Source::Names("cluster"), ""))),
            ("cp kubeconfig ", Some((Source::Names("controlplane"), ""))),
            ("get seeds e", Some((Source::Names("seed"), "e"))),
            ("get nodes --cluster ", Some((Source::Names("cluster"), ""))),
            ("create cluster x --purpose=w", Some((Source::Names("purpose"), "w"))),
            ("create cluster --version 1.", Some((Source::Versions, "1."))),
            ("tree -n team-", Some((Source::Names("namespace"), "team-"))),
            ("run --from g", Some((Source::Names("snapshot"), "g"))),
            ("extend cluster ", Some((Source::Names("cluster"), ""))),
            ("shoot kubeconfig ", Some((Source::Names("shoot"), ""))),
            ("run -- make ", None),
            ("--context ", Some((Source::Contexts, ""))),
            ("create cluster ", None),
            ("delete clu", None),
            ("delete cluster -n", None),
            ("delete cluster --kubeconfig ", None),
            ("delete cluster 'a", None),
        ] {
            let query = query(&format!("allot {line}"));
            assert_eq!(query.as_ref().map(|query| (query.source, query.prefix.as_str())), expect, "{line}");
        }
        let query = query("allot --kubeconfig 'a b' get clusters -n team ").unwrap();
        assert_eq!((query.target.kubeconfig, query.namespace), (Some("a b".into()), Some("team".into())));
    }

    #[test]
    fn scripts_ask_for_names_and_omit_hidden_commands() {
        for script in [Shell::Bash, Shell::Zsh, Shell::Fish].map(script) {
            assert!(script.contains(" complete -- ") && !script.contains("provider-guard"));
        }
    }
}
