//! Finds the Secrets that a pod references and checks them against its ServiceAccount
//! (`k8s.io/kubernetes/plugin/pkg/admission/serviceaccount`).

use std::collections::BTreeSet;

use allotment_machinery::json::Map;
use allotment_machinery::object::metadata_str;

use crate::builtin::rules::accessors::{items, object, object_at, string};

use super::containers::all_containers;

/// Returns the names of all Secrets that a pod references.
pub(crate) fn referenced_secrets(pod: &Map) -> BTreeSet<&str> {
    /// The path of each volume source's Secret reference, and the field that holds the name.
    const VOLUME_SECRET_REFS: [(&[&str], &str); 10] = [
        (&["secret"], "secretName"),
        (&["azureFile"], "secretName"),
        (&["cephfs", "secretRef"], "name"),
        (&["cinder", "secretRef"], "name"),
        (&["flexVolume", "secretRef"], "name"),
        (&["rbd", "secretRef"], "name"),
        (&["scaleIO", "secretRef"], "name"),
        (&["iscsi", "secretRef"], "name"),
        (&["storageos", "secretRef"], "name"),
        (&["csi", "nodePublishSecretRef"], "name"),
    ];
    let Some(spec) = object(pod, "spec") else { return BTreeSet::new() };
    let mut found: BTreeSet<&str> = items(spec, "imagePullSecrets").map(|(_, secret)| string(secret, "name")).collect();
    for (_, container) in all_containers(spec, &allotment_machinery::field::Path::root()) {
        found.extend(env_secrets(container).map(|(_, secret)| secret));
    }
    for (_, volume) in items(spec, "volumes") {
        found.extend(VOLUME_SECRET_REFS.iter().filter_map(|(path, name)| Some(string(object_at(volume, path)?, name))));
        let sources = object(volume, "projected").into_iter().flat_map(|projected| items(projected, "sources"));
        found.extend(sources.filter_map(|(_, source)| Some(string(object(source, "secret")?, "name"))));
    }
    found.remove("");
    found
}

/// Returns the Secrets in a container's environment, each preceded by its location for error messages.
fn env_secrets(container: &Map) -> impl Iterator<Item = (String, &str)> {
    let variables = items(container, "env").filter_map(|(_, variable)| {
        let secret = object_at(variable, &["valueFrom", "secretKeyRef"])?;
        Some((format!("envVar {} referencing", string(variable, "name")), string(secret, "name")))
    });
    let env_from = items(container, "envFrom").filter_map(|(_, source)| {
        Some(("envFrom referencing".to_owned(), string(object(source, "secretRef")?, "name")))
    });
    variables.chain(env_from)
}

/// Checks that a pod references only Secrets that its ServiceAccount lists. The error is the rejection message.
pub(crate) fn check_mountable(account: &Map, pod: &Map) -> Result<(), String> {
    let account_name = metadata_str(account, "name").unwrap_or_default();
    let mountable = listed(account, "secrets");
    let Some(spec) = object(pod, "spec") else { return Ok(()) };
    for (_, volume) in items(spec, "volumes") {
        if let Some(secret) = object(volume, "secret").map(|secret| string(secret, "secretName"))
            && !mountable.contains(secret)
        {
            return Err(not_mountable(account, "volume with", secret));
        }
    }
    check_containers(account, spec, "initContainers", "init container")?;
    check_containers(account, spec, "containers", "container")?;
    let pull_secrets = listed(account, "imagePullSecrets");
    for (index, secret) in items(spec, "imagePullSecrets") {
        let name = string(secret, "name");
        if !pull_secrets.contains(name) {
            return Err(format!(
                "imagePullSecrets[{index}].name=\"{name}\" is not allowed because service account {account_name} does not \
                 reference that imagePullSecret"
            ));
        }
    }
    Ok(())
}

/// Like [`check_mountable`], for ephemeral containers, which are added to an existing pod.
pub(crate) fn check_ephemeral_secrets(account: &Map, pod: &Map) -> Result<(), String> {
    let Some(spec) = object(pod, "spec") else { return Ok(()) };
    check_containers(account, spec, "ephemeralContainers", "ephemeral container")
}

fn check_containers(account: &Map, spec: &Map, list: &'static str, container_type: &str) -> Result<(), String> {
    let mountable = listed(account, "secrets");
    for (_, container) in items(spec, list) {
        if let Some((location, secret)) = env_secrets(container).find(|(_, secret)| !mountable.contains(secret)) {
            let location = format!("{container_type} {} with {location}", string(container, "name"));
            return Err(not_mountable(account, &location, secret));
        }
    }
    Ok(())
}

fn listed<'a>(account: &'a Map, field: &'static str) -> BTreeSet<&'a str> {
    items(account, field).map(|(_, secret)| string(secret, "name")).collect()
}

fn not_mountable(account: &Map, location: &str, secret: &str) -> String {
    let name = metadata_str(account, "name").unwrap_or_default();
    format!(
        "{location} secret.secretName=\"{secret}\" is not allowed because service account {name} does not reference \
         that secret"
    )
}
