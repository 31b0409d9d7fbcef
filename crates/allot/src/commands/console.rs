//! `allot console`: serves the web console.

use allotment_client::connection::Target;
use allotment_console::serve;
use allotment_system::exit::Outcome;

use crate::cli::Console;

pub(super) async fn run(target: &Target, arguments: Console) -> Outcome {
    serve::run(target, arguments.listen, arguments.namespaces).await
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
        let Command::Request(parsed) = Cli::try_parse_from(form.request_command()).unwrap().command else {
            panic!("another command");
        };
        assert_eq!(request_spec::spec(&parsed.spec_args), form.spec().unwrap());
        assert_eq!((parsed.object.name.as_str(), parsed.spec_args.traits.len()), ("shop", 2));
    }
}
