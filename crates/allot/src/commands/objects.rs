//! `allot get`, `explain` and `delete` for the kinds that have no command of their own.

use allotment_api::catalog::DELETION_CONFIRMATION;
use allotment_client::catalog::placement;
use allotment_client::connection::{self, Target};
use allotment_system::exit::Outcome;

use crate::cli::{ByNoun, DeleteObjects, ExplainObject, GetObjects};
use crate::output::{self, note};

pub(super) async fn get(target: &Target, command: ByNoun<GetObjects>) -> Outcome {
    let ByNoun { noun, namespace, arguments } = command;
    let platform = connection::discover(target).await?.connect().await?;
    let namespace = namespace.as_deref().unwrap_or(&platform.namespace);
    let filter = (!arguments.all_namespaces).then_some(namespace);
    let table = match &arguments.name {
        Some(name) => noun.get(&platform, namespace, name).await?,
        None => noun.list(&platform, filter).await?,
    };
    let if_empty = format!("No {} found{}.", noun.plural, noun.location(filter));
    output::list(
        arguments.output,
        &table.objects(),
        |object| object["metadata"]["name"].as_str().unwrap_or_default(),
        &if_empty,
        |is_wide| output::data(&table.render(noun.is_namespaced && filter.is_none(), is_wide)),
    )
}

pub(super) async fn explain(target: &Target, command: ByNoun<ExplainObject>) -> Outcome {
    let ByNoun { noun, namespace, arguments } = command;
    let platform = connection::discover(target).await?.connect().await?;
    let table = noun.get(&platform, namespace.as_ref().unwrap_or(&platform.namespace), &arguments.name).await?;
    let is_terminating = table.objects().iter().any(|object| object["metadata"]["deletionTimestamp"].is_string());
    let dependents = match noun.singular {
        "seed" if is_terminating => placement::describe_remaining_shoots(&platform, &arguments.name).await?,
        _ => None,
    };
    output::report(arguments.output, &table.objects().first(), || table.explain(dependents.as_deref()))
}

pub(super) async fn delete(target: &Target, command: ByNoun<DeleteObjects>) -> Outcome {
    let ByNoun { noun, namespace, arguments } = command;
    let platform = connection::discover_strictly(target).await?.connect().await?;
    if noun.singular == "access" {
        return super::access::delete(platform, namespace.as_deref(), &arguments.names).await;
    }

    let flag = namespace.as_ref().map(|name| format!(" -n {name}")).unwrap_or_default();
    for name in &arguments.names {
        // This command names one Shoot, so it is the confirmation that Gardener asks for.
        if noun.singular == "shoot" {
            noun.annotate(&platform, namespace.as_ref().unwrap_or(&platform.namespace), name, DELETION_CONFIRMATION)
                .await?;
        }
        let object = format!("{} {name}", noun.singular);
        if noun.delete(&platform, namespace.as_ref().unwrap_or(&platform.namespace), name).await? {
            note(&format!("Deleted {object}."));
        } else {
            note(&format!("Started to delete {object}. If it remains, run `allot explain {object}{flag}`."));
        }
    }
    Ok(())
}
