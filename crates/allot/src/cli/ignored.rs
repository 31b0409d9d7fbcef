//! The flags of upstream programs that their substitutes accept without effect.

use std::collections::BTreeSet;

use clap::{Arg, ArgGroup, ArgMatches, Args, Command, FromArgMatches, Id};

const GROUP: &str = "ignored";

/// Defines ignored flags for a command that also flattens [`IgnoredFlags`].
pub(super) fn ignored(names: &'static [&'static str]) -> impl Iterator<Item = Arg> {
    names.iter().map(|name| Arg::new(*name).long(*name).num_args(0..=1).hide(true).group(GROUP))
}

/// The names of the ignored flags on a command line.
#[derive(Clone, Debug)]
pub(crate) struct IgnoredFlags(BTreeSet<String>);

impl IgnoredFlags {
    /// Logs the flags, if there are any.
    pub(crate) fn warn(&self) {
        if !self.0.is_empty() {
            tracing::warn!("these flags have no effect: {}", Vec::from_iter(self.0.clone()).join(", "));
        }
    }
}

impl FromArgMatches for IgnoredFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(IgnoredFlags(matches.get_many::<Id>(GROUP).into_iter().flatten().map(|name| format!("--{name}")).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|more| self.0.extend(more.0))
    }
}

impl Args for IgnoredFlags {
    fn augment_args(command: Command) -> Command {
        command.group(ArgGroup::new(GROUP).multiple(true))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}
