//! `allot get purposes` and `allot explain purpose`: show the clusters that the user can request.

use allotment_client::connection::{self, Target};
use allotment_client::offers;
use allotment_core::spelling::{intended_name, suggest};
use allotment_system::exit::Outcome;
use allotment_views::offer::{self, PurposeOffer};
use anyhow::bail;

use crate::cli::{ExplainPurpose, Format, GetPurposes};
use crate::output::{self, note};

pub(crate) async fn get(target: &Target, arguments: GetPurposes) -> Outcome {
    let (namespace, mut purposes) = list(target, arguments.namespace).await?;
    if let Some(name) = &arguments.name {
        purposes = vec![find(&purposes, name)?.clone()];
    }
    match arguments.output {
        Some(Format::Json) => output::data(&output::json(&purposes)?),
        Some(Format::Yaml) => output::data(&output::yaml(&purposes)?),
        _ if purposes.is_empty() => {
            note("No Purposes found. Ask an operator to create one.");
            Ok(())
        }
        Some(Format::Name) => output::data(&output::lines(purposes.iter().map(|purpose| &purpose.name))),
        Some(Format::Wide) | None => {
            output::data(&offer::table(&purposes, arguments.output.is_some()))?;
            if let Some(PurposeOffer { name, .. }) = purposes.iter().find(|purpose| purpose.offers.is_empty()) {
                note(&format!(
                    "To see why a Purpose offers no version, run `allot explain purpose {name} -n {namespace}`."
                ));
            }
            Ok(())
        }
    }
}

pub(crate) async fn explain(target: &Target, arguments: ExplainPurpose) -> Outcome {
    let (namespace, purposes) = list(target, arguments.namespace).await?;
    let purpose = find(&purposes, &arguments.name)?;
    output::data(&output::render(arguments.output, purpose, || purpose.as_text(&namespace))?)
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
