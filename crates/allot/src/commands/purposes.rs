//! `allot get purposes` and `allot explain purpose`: show the clusters that the user can request.

use allotment_client::connection::{self, Target};
use allotment_client::offers;
use allotment_core::spelling::{intended_name, suggest};
use allotment_system::exit::Outcome;
use allotment_views::offer::{self, PurposeOffer};
use anyhow::bail;

use crate::cli::{ExplainPurpose, GetPurposes};
use crate::output::{self, note};

pub(crate) async fn get(target: &Target, arguments: GetPurposes) -> Outcome {
    let (namespace, mut purposes) = list(target, arguments.namespace).await?;
    if let Some(name) = &arguments.name {
        purposes = vec![find(&purposes, name)?.clone()];
    }
    let if_empty = "No Purposes found. Ask an operator to create one.";
    output::list(
        arguments.output,
        &purposes,
        |purpose| &purpose.name,
        if_empty,
        |is_wide| {
            output::data(&offer::table(&purposes, is_wide))?;
            if let Some(PurposeOffer { name, .. }) = purposes.iter().find(|purpose| purpose.offers.is_empty()) {
                note(&format!(
                    "To see why a Purpose offers no version, run `allot explain purpose {name} -n {namespace}`."
                ));
            }
            Ok(())
        },
    )
}

pub(crate) async fn explain(target: &Target, arguments: ExplainPurpose) -> Outcome {
    let (namespace, purposes) = list(target, arguments.namespace).await?;
    let purpose = find(&purposes, &arguments.name)?;
    output::report(arguments.output, purpose, || purpose.as_text(&namespace))
}

/// Returns the selected namespace and its offers.
async fn list(target: &Target, namespace: Option<String>) -> anyhow::Result<(String, Vec<PurposeOffer>)> {
    let platform = connection::discover(target).await?.connect().await?;
    let namespace = namespace.unwrap_or_else(|| platform.namespace.clone());
    let purposes = offers::list(&platform, &namespace).await?;
    Ok((namespace, purposes))
}

fn find<'a>(purposes: &'a [PurposeOffer], name: &str) -> anyhow::Result<&'a PurposeOffer> {
    let names: Vec<&str> = purposes.iter().map(|purpose| purpose.name.as_str()).collect();
    match (purposes.iter().find(|purpose| purpose.name == name), intended_name(name, &names)) {
        (Some(purpose), _) => Ok(purpose),
        (None, None) => bail!("Purpose {name} does not exist; run `allot get purposes` for the names"),
        (None, intended) => bail!("Purpose {name} does not exist{}", suggest(intended)),
    }
}
