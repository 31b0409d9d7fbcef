//! `allot tree`: shows Clusters, their tenants, AccessRequests and control planes as a tree.

use allotment_client::clusters::tree;
use allotment_client::connection::{PlatformClient, Target};
use allotment_system::exit::Outcome;
use allotment_views::tree::{render, resource_names};

use crate::cli::{Format, Tree};
use crate::output;

/// Prints the tree, and reports forbidden lists on stderr.
pub(crate) async fn run(target: &Target, arguments: Tree) -> Outcome {
    let platform = PlatformClient::connect(target).await?;
    let filter = arguments.namespace.as_deref();
    let (tree, is_complete) = tree::read(&platform, filter).await?;
    match arguments.output {
        Some(Format::Json | Format::Yaml) => output::object(&tree, arguments.output, "", String::new),
        Some(Format::Name) => output::data(&resource_names(&tree, filter).join("\n")),
        Some(Format::Wide) | None => {
            let empty_text = if is_complete { "nothing" } else { "nothing visible" };
            output::data(&render(&tree, filter, empty_text))
        }
    }
}
