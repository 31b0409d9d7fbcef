//! `allot get`, `explain` and `delete` for the kinds that have no command of their own.

use allotment_client::connection::{self, Target};
use allotment_system::exit::Outcome;

use crate::cli::{ByNoun, DeleteObjects, ExplainObject, Format, GetObjects};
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
    match arguments.output {
        Some(Format::Json) => output::data(&output::json(&table.objects())?),
        Some(Format::Yaml) => output::data(&output::yaml(&table.objects())?),
        _ if table.objects().is_empty() => {
            note(&format!("No {} found{}.", noun.plural, noun.location(filter)));
            Ok(())
        }
        Some(Format::Name) => output::data(&output::lines(&table.names())),
        format => output::data(&table.render(noun.is_namespaced && filter.is_none(), format.is_some())),
    }
}

pub(super) async fn explain(target: &Target, command: ByNoun<ExplainObject>) -> Outcome {
    let ByNoun { noun, namespace, arguments } = command;
    let platform = connection::discover(target).await?.connect().await?;
    let table = noun.get(&platform, namespace.as_ref().unwrap_or(&platform.namespace), &arguments.name).await?;
    output::data(&output::render(arguments.output, &table.objects().first(), || table.explain())?)
}

pub(super) async fn delete(target: &Target, command: ByNoun<DeleteObjects>) -> Outcome {
    let ByNoun { noun, namespace, arguments } = command;
    let platform = connection::discover_strictly(target).await?.connect().await?;
    let flag = namespace.as_ref().map(|name| format!(" -n {name}")).unwrap_or_default();
    for name in &arguments.names {
        let object = format!("{} {name}", noun.singular);
        if noun.delete(&platform, namespace.as_ref().unwrap_or(&platform.namespace), name).await? {
            note(&format!("Deleted {object}."));
        } else {
            note(&format!("Started to delete {object}. If it remains, run `allot explain {object}{flag}`."));
        }
    }
    Ok(())
}
