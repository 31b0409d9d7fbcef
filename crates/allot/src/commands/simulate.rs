//! `allot simulate`: runs the scheduler from `allotment_core` on a copy of the platform's objects. It writes nothing.

use std::sync::Arc;

use allotment_api::names;
use allotment_api::requests::Purpose;
use allotment_client::clusters::simulation::{
    CurrentState, NAME_PREFIX, check_lifetime, check_namespace, read, run_admission, validated_spec,
};
use allotment_client::connection::{PlatformClient, Target};
use allotment_client::manifests::{Input, decode_error, display_name};
use allotment_core::requests::{Object, RequestIndex, WhatIf};
use allotment_core::write::ObjectKey;
use allotment_server::env::system_env;
use allotment_system::exit::Outcome;
use allotment_system::progress::Progress;
use allotment_views::simulation::Report;
use anyhow::{Context as _, bail, ensure};

use super::placement::simulate::{self, Changes, KINDS};
use super::request_spec;
use crate::cli::Simulate;
use crate::output;

/// The number of scheduling decisions between progress updates.
const DECISIONS_PER_UPDATE: usize = 100;

/// Runs the simulation and prints its report.
pub(crate) async fn run(target: &Target, arguments: Simulate) -> Outcome {
    let wanted = [[request_spec::KIND].as_slice(), &KINDS].concat();
    let objects = Input::read(arguments.file.as_slice(), arguments.read.recursive, &wanted)?.strict()?;
    if let Some(changes) = Changes::read(&arguments, &objects)? {
        return simulate::run(target, &arguments, changes).await;
    }
    let source = arguments.file.as_deref().map(|path| request_spec::only_request(path, &objects)).transpose()?;
    let manifest = match source {
        Some(source) => Some(source.validated()?),
        None if arguments.spec_args.purposes.is_empty() => None,
        None => Some(request_spec::manifest(None, arguments.read, &arguments.spec_args)?),
    };
    let purposes = purposes(&arguments)?;
    let platform = PlatformClient::connect(target).await?;
    let from_file = manifest.as_ref().and_then(|manifest| manifest["metadata"]["namespace"].as_str());
    let namespace = arguments.namespace.as_deref().or(from_file).unwrap_or(&platform.namespace).to_owned();

    let deadline = i64::try_from(arguments.provisioning_deadline.as_secs()).unwrap_or(i64::MAX);
    let progress = Progress::start();
    let empty =
        RequestIndex::with_provisioning_deadline(deadline).with_shoot_names(allotment_controllers::shoot_name_of);
    let read = read(&platform, empty, &progress).await?;
    let CurrentState { index, terminating } = read;
    if manifest.is_some() {
        check_namespace(&index, &terminating, &namespace)?;
    }
    let spec = match &manifest {
        Some(manifest) => Some(validated_spec(&index, manifest, source, &namespace)?),
        None => None,
    };
    let mut simulation = WhatIf::new(index, system_env().now());
    let waiting: Vec<ObjectKey> = simulation.index().waiting().cloned().collect();
    apply_changes(&mut simulation, &arguments, purposes)?;
    if let Some(spec) = &spec {
        check_lifetime(simulation.index(), spec, &namespace)?;
    }
    let count = usize::try_from(arguments.count).unwrap_or(usize::MAX);
    let keys =
        spec.as_ref().map_or_else(Vec::new, |spec| simulation.add_requests(&namespace, NAME_PREFIX, spec, count));
    let on_progress = |decided: usize, queued: usize| {
        if decided.is_multiple_of(DECISIONS_PER_UPDATE) {
            progress.hint(format!("scheduled {decided} requests, {queued} queued"));
        }
    };
    simulation.run_with_progress(on_progress).context("the simulation did not converge; please report this bug")?;
    progress.end();

    let report = Report::new(&simulation, &keys, &waiting);
    output::report(arguments.output, &report.as_value(&namespace, spec.as_ref()), || {
        report.as_text(&namespace, spec.as_ref())
    })
}

fn purposes(arguments: &Simulate) -> anyhow::Result<Vec<Purpose>> {
    let mut purposes = Vec::new();
    for path in &arguments.purpose_file {
        let sources = Input::read(&[path], arguments.read.recursive, &[(names::GROUP, "Purpose")])?.strict();
        let sources = sources.context("cannot read the Purposes")?;
        ensure!(!sources.is_empty(), "{} contains no Purpose", display_name(path));
        for source in &sources {
            let document = source.validated()?;
            let name = source.text(&["metadata", "name"]);
            ensure!(!name.is_empty(), source.error(&["metadata.name: Required value".to_owned()]));
            run_admission("Purpose", name, "", &document, None).map_err(|errors| source.error(&errors))?;
            let purpose = serde_json::from_value(document);
            purposes.push(purpose.map_err(|error| source.error(&[decode_error(&error)]))?);
        }
    }
    Ok(purposes)
}

fn apply_changes(simulation: &mut WhatIf, arguments: &Simulate, purposes: Vec<Purpose>) -> anyhow::Result<()> {
    for purpose in purposes {
        simulation.put(Object::Purpose(Arc::new(purpose)));
    }
    for cluster in &arguments.drain {
        let exists = ObjectKey::parse(cluster).is_some_and(|key| simulation.drain(&key));
        if !exists {
            bail!("--drain: Cluster {cluster} not found; run `allot tree` to list the Clusters");
        }
    }
    for provider in &arguments.without_provider {
        if !simulation.stop_provider(provider) {
            bail!("--without-provider: ClusterProvider {provider} not found; run `allot top providers` to list them");
        }
    }
    Ok(())
}
