//! Selects the flags of `allot up` that a later restart must repeat.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

use clap::CommandFactory as _;
use clap::parser::ValueSource;

use super::Cli;

/// The flags that apply to one process, and those that the data directory records separately.
const OMITTED: [&str; 6] = ["detach", "daemon", "pid-file", "data-dir", "listen", "url"];

/// Returns the flags of an `allot up` command line as `--NAME[=VALUE]`, without global flags and defaults.
///
/// Paths become absolute, because the restart can have another working directory.
pub(crate) fn restart_flags(line: impl IntoIterator<Item = OsString>) -> anyhow::Result<Vec<String>> {
    let matches = Cli::command().try_get_matches_from(line)?;
    let (command, mut flags) = (Cli::command(), Vec::new());
    let Some((up, matches)) = command.find_subcommand("up").zip(matches.subcommand_matches("up")) else {
        return Ok(flags);
    };
    for argument in up.get_arguments() {
        let id = argument.get_id().as_str();
        let Some(name) = argument.get_long().filter(|name| !OMITTED.contains(name)) else { continue };
        if matches.value_source(id).is_none_or(|source| source == ValueSource::DefaultValue) {
            continue;
        }
        if !argument.get_action().takes_values() {
            flags.push(format!("--{name}"));
            continue;
        }
        let is_path = matches.try_get_one::<PathBuf>(id).is_ok();
        for value in matches.get_raw(id).into_iter().flatten() {
            let value = if is_path && value != OsStr::new("-") { std::path::absolute(value)? } else { value.into() };
            flags.push(format!("--{name}={}", value.display()));
        }
    }
    Ok(flags)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(line: &str) -> String {
        restart_flags(line.split(' ').map(OsString::from)).unwrap().join(" ")
    }

    #[test]
    fn keeps_server_settings_in_a_form_that_parses_again() {
        assert_eq!(flags("allot --kubeconfig k up -d --data-dir d --listen 127.0.0.1:0 --pid-file p"), "");
        let keys = std::path::absolute("keys").unwrap();
        for (given, expect) in [
            ("--simulate-rollouts", "--simulate-rollouts"),
            ("--audit-log-path -", "--audit-log-path=-"),
            ("--controllers -nestedetcd,*", "--controllers=-nestedetcd,*"),
            ("--etcd-servers http://a,http://b", "--etcd-servers=http://a --etcd-servers=http://b"),
            ("--encryption-key-file keys", &format!("--encryption-key-file={}", keys.display())),
        ] {
            assert_eq!(flags(&format!("allot up {given}")), expect);
            assert_eq!(flags(&format!("allot up {expect}")), expect);
        }
    }
}
