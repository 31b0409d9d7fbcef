//! Merges a container's `command` and `args` by flag name.

use allotment_machinery::json::{Map, Value};
use k8s_openapi::api::core::v1::Container;

/// The command-line changes in a container's patch.
#[derive(Default)]
pub(super) struct CommandPatch {
    /// The program, with any wrapper in front of it. Empty keeps the current one.
    command: Vec<String>,
    args: Vec<String>,
    removed: Vec<String>,
}

impl CommandPatch {
    /// Moves the command-line fields out of `container`, so that the strategic merge does not replace the lists.
    pub(super) fn take(container: &mut Map) -> Result<CommandPatch, String> {
        let mut take = |field: &str| match container.remove(field) {
            None => Ok(Vec::new()),
            Some(list) => strings(&list).ok_or_else(|| format!("{field} must be a list of strings")),
        };
        let mut command = join_values(take("command")?);
        // Runtimes look for flags in `args`.
        let flags_start = command.iter().rposition(|word| flag_name(word).is_none()).map_or(0, |last| last + 1);
        let args = [command.split_off(flags_start), join_values(take("args")?)].concat();
        let removed = [take("$deleteFromPrimitiveList/command")?, take("$deleteFromPrimitiveList/args")?].concat();
        Ok(CommandPatch { command, args, removed })
    }

    pub(super) fn apply(self, container: &mut Container) {
        let key = |word: &String| flag_name(word).unwrap_or_else(|| word.clone());
        if !self.command.is_empty() {
            container.command = Some(self.command);
        }
        let removed: Vec<_> = self.removed.iter().map(key).collect();
        let mut pending: Vec<_> = self.args.into_iter().map(|word| (key(&word), word)).collect();
        let replaced: Vec<_> = pending.iter().map(|(name, _)| name.clone()).collect();

        // A flag keeps its position, so restating its value does not restart the program.
        let mut args = Vec::new();
        for word in container.args.take().unwrap_or_default() {
            let name = key(&word);
            if replaced.contains(&name) {
                args.extend(pending.extract_if(.., |(other, _)| *other == name).map(|(_, word)| word));
            } else if !removed.contains(&name) {
                args.push(word);
            }
        }
        args.extend(pending.into_iter().map(|(_, word)| word));
        container.args = Some(args);
    }
}

/// Returns the canonical name of a flag. Etcd also accepts `-data-dir`, and Kubernetes accepts `--secure_port`.
pub(super) fn flag_name(word: &str) -> Option<String> {
    let name = word.strip_prefix('-')?.trim_start_matches('-').split('=').next()?;
    // A short option without a value, as in `sh -c`, belongs to a wrapper.
    (word.len() > 2 && name.starts_with(|first: char| first.is_ascii_alphabetic())).then(|| name.replace('_', "-"))
}

/// Rewrites `--name value` as `--name=value`.
fn join_values(words: Vec<String>) -> Vec<String> {
    let mut joined: Vec<String> = Vec::new();
    for word in words {
        match joined.last_mut() {
            Some(last) if flag_name(last).is_some() && !last.contains('=') && !word.starts_with('-') => {
                last.extend(["=", &word]);
            }
            _ => joined.push(word),
        }
    }
    joined
}

fn strings(list: &Value) -> Option<Vec<String>> {
    list.as_array()?.iter().map(|item| item.as_str().map(str::to_owned)).collect()
}
