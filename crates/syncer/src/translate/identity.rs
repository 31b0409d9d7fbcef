//! Gives a host Pod a cloud identity. Its token and files are in the Secret that has the Pod's other tokens.

use std::collections::BTreeMap;

use allotment_api::hosts::CloudIdentity;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::Object;

use super::items_mut;
use crate::names::digest;
use crate::views::{Container, Metadata};

/// Annotation on a host Pod: the [`Identity::id`] that it has started with.
pub(crate) const IDENTITY: &str = "virtual.allotment.dev/identity";
/// The name of the volume, and the token's key in the Secret.
pub(crate) const TOKEN_KEY: &str = "allot-identity";

/// An identity that has passed the host's check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) offer: CloudIdentity,
    /// The data of its ConfigMap.
    pub(crate) files: BTreeMap<String, String>,
}

impl Identity {
    /// Returns a digest of the fields without which a running Pod would get another identity than it has asked for.
    pub(crate) fn id(&self) -> String {
        let CloudIdentity { namespace, service_account, audience, annotations, .. } = &self.offer;
        digest(serde_json::json!([namespace, service_account, audience, annotations]).to_string().as_bytes())
    }

    /// Returns a digest that changes when a Pod's Secret must be written again.
    pub(crate) fn version(&self) -> String {
        digest(serde_json::json!([self.id(), self.files]).to_string().as_bytes())
    }

    /// Returns whether a ServiceAccount of the cluster asks for this identity.
    pub(crate) fn selects(&self, account: &Object) -> bool {
        self.offer.annotations.iter().all(|(key, value)| account.annotation(key) == Some(value))
    }

    /// Returns the key in the Secret and the text of each file.
    pub(crate) fn stored_files(&self) -> impl Iterator<Item = (String, &str)> {
        self.files.iter().map(|(name, text)| (file_key(name), text.as_str()))
    }

    /// Adds the volume and the variables to a new host Pod.
    pub(crate) fn attach(&self, copy: &mut Value) {
        let (_, token_name) = self.offer.token_file();
        let mut items = vec![json!({"key": TOKEN_KEY, "path": token_name})];
        for name in self.files.keys().filter(|name| *name != token_name) {
            items.push(json!({"key": (file_key(name)), "path": (name.as_str())}));
        }

        // After a withdrawal, the kubelet removes the files of an optional Secret.
        let secret = json!({"secretName": (Metadata(copy).name()), "items": items, "optional": true});
        let volume = json!({"name": TOKEN_KEY, "secret": secret});
        copy.set("spec.volumes", [copy.list("spec.volumes"), &[volume]].concat());
        copy.set_entry("metadata.annotations", IDENTITY, self.id());

        for list in ["spec.initContainers", "spec.containers"] {
            for container in items_mut(copy, list) {
                self.attach_to_container(container);
            }
        }
    }

    fn attach_to_container(&self, container: &mut Value) {
        let (directory, _) = self.offer.token_file();
        if !Container(container).has_mount_at(directory) {
            let mount = json!({"name": TOKEN_KEY, "mountPath": directory, "readOnly": true});
            container.set("volumeMounts", [Container(container).mounts(), &[mount]].concat());
        }

        let variables = self.offer.variables.iter();
        let variables = variables.map(|(name, value)| json!({"name": (name.as_str()), "value": (value.as_str())}));
        super::environment::prepend_variables(container, &variables.collect::<Vec<_>>());
    }
}

/// Returns the warning for a ServiceAccount that gets no identity, if it asks a cloud for one.
pub(crate) fn describe_unmatched(account: &Object, host: &str) -> Option<String> {
    let key = CloudIdentity::USUAL_ANNOTATIONS.into_iter().find(|key| account.annotation(key).is_some())?;
    Some(format!(
        "the Pod gets no cloud identity, because none that this cluster is offered matches the annotation {key} of \
         ServiceAccount {}; `allot explain cluster NAME` lists the offers, and an administrator can add one with `allot \
         create host {host} --identity`",
        account.name()
    ))
}

fn file_key(name: &str) -> String {
    format!("{TOKEN_KEY}-{}", digest(name.as_bytes()))
}
