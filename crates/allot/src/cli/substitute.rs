//! Checks the flags of `allot apiserver` and `allot controller-manager` before the process runtime starts them.

use clap::Parser as _;

use super::Cli;

/// Parses `arguments`, which start with the command's name, and returns the first line of the error.
pub(crate) fn check_substitute_flags(arguments: &[&str]) -> Result<(), String> {
    let parsed = Cli::try_parse_from(["allot"].iter().chain(arguments));
    parsed
        .map(drop)
        .map_err(|error| error.to_string().lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_flags_that_would_disable_a_controller() {
        let check = |flag: &str| check_substitute_flags(&["controller-manager", flag]);
        assert_eq!(check("--controllers=*,tokencleaner"), Ok(()));
        for flag in ["--controllers=*,-garbagecollector", "--controllers=namespace"] {
            assert!(check(flag).unwrap_err().contains("cannot be disabled individually"), "{flag}");
        }
        assert!(check("--enable-garbage-collector=false").unwrap_err().contains("'--enable-garbage-collector'"));
    }
}
