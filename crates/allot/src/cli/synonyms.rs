//! The hidden spellings of commands, and the tests that they keep working and that the help teaches none of them.
//!
//! The taught grammar is kubectl's: `allot VERB NOUN NAME`, with the plural after `get`. An action that only one kind
//! has is a subcommand of that kind, as in `allot host drain`.

use std::collections::BTreeSet;

use clap::{Arg, Command, CommandFactory as _};

use super::{Cli, completion, overview};

/// A command line without `allot`, in two spellings.
pub(super) struct Synonym {
    pub(super) hidden: &'static str,
    pub(super) taught: &'static str,
}

/// The synonyms that the reference lists. Singular, plural and short forms of nouns are clap's aliases.
pub(super) const SYNONYMS: [Synonym; 18] = [
    Synonym { hidden: "host add", taught: "create host" },
    Synonym { hidden: "host list", taught: "get hosts" },
    Synonym { hidden: "host remove", taught: "delete host" },
    Synonym { hidden: "node list", taught: "get nodes" },
    Synonym { hidden: "node remove", taught: "delete node" },
    Synonym { hidden: "orphan list", taught: "get orphans" },
    Synonym { hidden: "orphan delete", taught: "delete orphan" },
    Synonym { hidden: "traits", taught: "get traits" },
    Synonym { hidden: "list", taught: "get clusters" },
    Synonym { hidden: "get requests", taught: "get clusters" },
    Synonym { hidden: "explain request", taught: "explain cluster" },
    Synonym { hidden: "delete request", taught: "delete cluster" },
    Synonym { hidden: "get projects", taught: "get teams" },
    Synonym { hidden: "delete project", taught: "delete team" },
    Synonym { hidden: "describe", taught: "explain" },
    Synonym { hidden: "start", taught: "up" },
    Synonym { hidden: "stop", taught: "down" },
    Synonym { hidden: "cp", taught: "controlplane" },
];

/// The hidden commands that programs run. They have no other spelling, so the help can name them.
const INTERNAL_COMMANDS: [&str; 8] = [
    "credential",
    "etcd-stand-in",
    "local-node",
    "local-gateway",
    "local-mounts",
    "complete",
    "provider-guard",
    "relay",
];

/// Returns the command with these names or aliases.
fn find<'a>(root: &'a Command, path: &str) -> &'a Command {
    let mut command = root;
    for word in path.split(' ') {
        command = command.find_subcommand(word).unwrap_or_else(|| panic!("`allot {path}` does not exist"));
    }
    command
}

/// Returns whether the words after `allot` start with an alias or a hidden synonym.
fn is_hidden(root: &Command, words: &str) -> bool {
    let mut command = root;
    for word in words.split_whitespace() {
        let name = word.trim_end_matches(|c: char| c.is_ascii_punctuation());
        let Some(subcommand) = command.find_subcommand(name) else { return false };
        let is_synonym = subcommand.is_hide_set() && !INTERNAL_COMMANDS.contains(&name);
        if is_synonym || subcommand.get_name() != name {
            return true;
        }
        // Punctuation ends the command.
        if name != word {
            return false;
        }
        command = subcommand;
    }
    false
}

/// Returns the command and its visible descendants.
fn visible_commands(command: &Command) -> Vec<&Command> {
    let mut commands = vec![command];
    for subcommand in command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()) {
        commands.extend(visible_commands(subcommand));
    }
    commands
}

/// Returns every line of help that a user can reach without knowing a hidden command. No line is wrapped.
fn visible_help() -> Vec<String> {
    let mut texts =
        vec![overview::root(false).render_long_help().to_string(), include_str!("../../embedded/teams.txt").to_owned()];
    let root = Cli::command();
    for command in visible_commands(&root) {
        let mut styled = vec![command.get_about(), command.get_long_about(), command.get_after_help()];
        for argument in command.get_arguments().filter(|argument| !argument.is_hide_set()) {
            styled.extend([argument.get_help(), argument.get_long_help()]);
        }
        texts.extend(styled.into_iter().flatten().map(ToString::to_string));
    }
    texts.iter().flat_map(|text| text.lines()).map(str::to_owned).collect()
}

#[test]
fn synonyms_are_hidden_and_take_the_same_arguments() {
    let root = Cli::command();
    let arguments = |path: &str| -> BTreeSet<String> {
        find(&root, path).get_arguments().map(Arg::get_id).map(ToString::to_string).collect()
    };
    for Synonym { hidden, taught } in SYNONYMS {
        assert!(is_hidden(&root, hidden), "`allot {hidden}` is visible");
        assert!(!is_hidden(&root, taught), "`allot {taught}` is hidden");
        // `get` adds `--watch` to its subcommands.
        let mut expected = arguments(taught);
        let mut actual = arguments(hidden);
        expected.remove("watch");
        actual.remove("watch");
        assert_eq!(actual, expected, "allot {hidden}");
    }
}

#[test]
fn help_uses_no_hidden_spelling() {
    let root = Cli::command();
    for line in visible_help() {
        for words in line.split("allot ").skip(1) {
            assert!(!is_hidden(&root, words), "this help uses a hidden spelling: {line}");
        }
    }
    for command in visible_commands(&root) {
        assert_eq!(command.get_visible_aliases().next(), None, "{} shows an alias", command.get_name());
    }
}

#[test]
fn completion_offers_no_hidden_command() {
    let offered = completion::visible_root();
    for command in visible_commands(&offered) {
        let hidden = command.get_subcommands().find(|subcommand| subcommand.is_hide_set());
        assert_eq!(hidden.map(Command::get_name), None, "below {}", command.get_name());
    }
    for synonym in SYNONYMS {
        find(&offered, synonym.taught);
    }
}

#[test]
fn help_calls_only_programs_operators() {
    for line in visible_help() {
        // The operators of a release are programs, and a ClusterOperator is the status of one.
        let prose = line.replace("ClusterOperator", "").replace("release whose operators", "");
        assert!(!prose.to_lowercase().contains("operator"), "write \"administrator\" for a person: {line}");
    }
}
