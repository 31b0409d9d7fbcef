//! `allot console`: serves the web console.

use allotment_client::connection::Target;
use allotment_console::{serve, shared};
use allotment_system::exit::{Code, Failure, Outcome};

use crate::cli::Console;

pub(super) async fn run(target: &Target, arguments: Console) -> Outcome {
    match arguments.shared_options() {
        None => serve::run(target, arguments.listen, arguments.namespaces, arguments.clusters_url).await,
        Some(_) if target.kubeconfig.is_some() || target.context.is_some() => {
            let message = "a shared console acts only with its users' tokens; remove --kubeconfig and --context";
            Err(Failure::new(Code::Usage, message))
        }
        Some(options) => shared::run(options).await,
    }
}

#[cfg(test)]
mod tests {
    use allotment_console::actions::Form;
    use clap::Parser as _;
    use serde_json::json;

    use super::super::request_spec;
    use crate::cli::{Cli, Command};

    #[test]
    fn shown_command_creates_the_same_request() {
        let fields = json!({
            "name": "shop", "namespace": "team", "purpose": "workload", "version": "1.36", "trait": "a/b, ?not:c/d",
            "dedicated": "false", "prefix": "shop-", "priority": "-3",
        });
        let form: Form = serde_json::from_value(fields).unwrap();
        let Command::Request(parsed) = Cli::try_parse_from(form.request_command().unwrap()).unwrap().command else {
            panic!("another command");
        };
        assert_eq!(request_spec::spec(&parsed.spec_args), form.spec().unwrap());
        assert_eq!((parsed.object.name.as_str(), parsed.spec_args.traits.len()), ("shop", 2));
    }

    #[test]
    fn shows_no_command_for_an_invalid_name_or_a_control_character() {
        for (field, value) in [("name", "--kubeconfig=x"), ("name", "a\x1b"), ("namespace", "-A"), ("prefix", "\u{9b}")]
        {
            let form: Form = serde_json::from_value(json!({field: value})).unwrap();
            assert_eq!(form.request_command(), None, "{field}: {value:?}");
        }
    }
}
