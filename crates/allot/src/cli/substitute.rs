//! Checks the flags of `allot apiserver` and `allot controller-manager` before the process runtime starts them.

use clap::Parser as _;

use super::{Cli, Command};

/// Parses `arguments`, which start with the command's name, and returns the cause of a rejection.
pub(crate) fn check_substitute_flags(arguments: &[&str]) -> Result<(), String> {
    match Cli::try_parse_from(["allot"].iter().chain(arguments)).map_err(|error| cause(&error))?.command {
        Command::Apiserver(flags) => flags.check().map(drop),
        _ => Ok(()),
    }
}

/// Returns the error's first paragraph on one line. The other paragraphs are tips and the usage.
fn cause(error: &clap::Error) -> String {
    let text = error.to_string();
    let lines = text.trim_start_matches("error: ").lines().map(str::trim).take_while(|line| !line.is_empty());
    lines.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_the_whole_cause_on_one_line() {
        let valid = "apiserver --etcd-servers=e --cert-dir=c --service-account-issuer=i --v=2 \
                     --service-account-signing-key-file=k";
        for (flag, expected) in [
            ("--oidc-username-prefix=staff:", "--oidc-issuer-url"),
            ("--audit-log-format=legacy", "[possible values: json]"),
            ("--authorization-mode=Node", "must include RBAC"),
            ("--enable-admission-plugins=AlwaysDeny", "AlwaysDeny is not implemented"),
        ] {
            let cause = check_substitute_flags(&Vec::from_iter(valid.split(' ').chain([flag]))).unwrap_err();
            assert!(cause.contains(expected) && !cause.contains('\n') && !cause.contains("Usage"), "{cause}");
        }
    }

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
