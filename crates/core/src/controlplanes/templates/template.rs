//! A component's manifests, and the expansion of their `${NAME}` variables.
//!
//! Variables are expanded in parsed strings, so a value cannot change the structure of a manifest.

use std::collections::BTreeMap;

use allotment_api::controlplanes::ComponentKind;
use allotment_machinery::json::{self, Value};
use allotment_machinery::yaml;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Container, Service};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The manifests of one package.
#[derive(Debug)]
pub(super) struct Template {
    files: BTreeMap<String, String>,
    stateful_set: Value,
    service: Option<Value>,
}

/// The values of a template's variables.
#[derive(Default)]
pub(super) struct Variables<'a> {
    pub(super) cluster_name: &'a str,
    pub(super) namespace: &'a str,
    pub(super) version: &'a str,
    pub(super) registry: &'a str,
    pub(super) etcd_servers: &'a str,
    pub(super) leader_elect: bool,
}

impl Template {
    /// Parses and validates a package's files, given by name.
    pub(super) fn parse(role: ComponentKind, files: BTreeMap<String, String>) -> Result<Template, String> {
        let mut stateful_set = None;
        let mut service = None;
        for (name, text) in &files {
            for document in yaml::parse_stream(text).map_err(|error| format!("{name}: {error}"))? {
                let invalid = |problem: String| format!("{name}, document {}: {problem}", document.number);
                match document.value.get("kind").and_then(Value::as_str) {
                    Some("StatefulSet") if stateful_set.is_none() => {
                        decode_strict::<StatefulSet>(&document.value).map_err(invalid)?;
                        stateful_set = Some(document.value);
                    }
                    Some("Service") if service.is_none() => {
                        decode_strict::<Service>(&document.value).map_err(invalid)?;
                        service = Some(document.value);
                    }
                    _ => return Err(invalid("a package can contain only one StatefulSet and one Service".to_owned())),
                }
            }
        }
        if service.is_none() && matches!(role, ComponentKind::Etcd | ComponentKind::ApiServer) {
            return Err("the package needs a Service".to_owned());
        }
        let template =
            Template { files, stateful_set: stateful_set.ok_or("the package needs a StatefulSet")?, service };
        let (mut expanded, _) = template.expand(&Variables::default())?;
        if containers_mut(&mut expanded).first().is_none_or(|container| container.name != role.program()) {
            return Err(format!("the first container must be named {}", role.program()));
        }
        Ok(template)
    }

    pub(super) fn files(&self) -> &BTreeMap<String, String> {
        &self.files
    }

    pub(super) fn expand(&self, variables: &Variables<'_>) -> Result<(StatefulSet, Option<Service>), String> {
        let service = self.service.as_ref().map(|service| variables.instantiate(service)).transpose()?;
        Ok((variables.instantiate(&self.stateful_set)?, service))
    }
}

impl Variables<'_> {
    fn get(&self, name: &str) -> Result<&str, String> {
        let all = [
            ("CLUSTER_NAME", self.cluster_name),
            ("NAMESPACE", self.namespace),
            ("VERSION", self.version),
            ("REGISTRY", self.registry),
            ("ETCD_SERVERS", self.etcd_servers),
            ("LEADER_ELECT", if self.leader_elect { "true" } else { "false" }),
        ];
        let found = all.iter().find(|(known, _)| *known == name).map(|(_, value)| *value);
        found.ok_or_else(|| format!("unknown variable ${{{name}}}; use {}", all.map(|(known, _)| known).join(", ")))
    }

    fn instantiate<T: DeserializeOwned>(&self, manifest: &Value) -> Result<T, String> {
        let mut object = manifest.clone();
        self.substitute(&mut object)?;
        decode(&object)
    }

    fn substitute(&self, value: &mut Value) -> Result<(), String> {
        match value {
            Value::Object(fields) => fields.iter_mut().try_for_each(|(_, field)| self.substitute(field)),
            Value::Array(items) => items.iter_mut().try_for_each(|item| self.substitute(item)),
            Value::String(text) if text.contains('$') => {
                let mut expanded = String::new();
                let mut rest = text.as_str();
                while let Some((before, after)) = rest.split_once("${") {
                    let (name, after) =
                        after.split_once('}').ok_or_else(|| format!("{text:?} lacks a closing brace"))?;
                    expanded.extend([before, self.get(name)?]);
                    rest = after;
                }
                *text = expanded + rest;
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

pub(super) fn containers_mut(stateful_set: &mut StatefulSet) -> &mut [Container] {
    let pod = stateful_set.spec.as_mut().and_then(|spec| spec.template.spec.as_mut());
    pod.map(|pod| pod.containers.as_mut_slice()).unwrap_or_default()
}

pub(super) fn encode(object: &impl Serialize) -> Result<Value, String> {
    let text = serde_json::to_vec(object).map_err(|error| error.to_string())?;
    json::parse(&text).map_err(|error| error.to_string())
}

pub(super) fn decode<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    // Watches also decode from `&str`, so they share this code.
    serde_json::from_str(&value.to_string()).map_err(|error| allotment_machinery::text::without_position(&error))
}

/// Decodes `value`, and rejects fields that decoding would silently drop.
pub(super) fn decode_strict<T: DeserializeOwned + Serialize>(value: &Value) -> Result<T, String> {
    let object = decode(value)?;
    match dropped_field(value, &encode(&object)?) {
        Some(path) => Err(format!("unknown field {}", path.trim_start_matches('.'))),
        None => Ok(object),
    }
}

fn dropped_field(input: &Value, output: &Value) -> Option<String> {
    match (input, output) {
        (Value::Object(input), Value::Object(output)) => {
            input.iter().filter(|(_, value)| !value.is_null()).find_map(|(name, value)| match output.get(name) {
                Some(kept) => dropped_field(value, kept).map(|path| format!(".{name}{path}")),
                None => Some(format!(".{name}")),
            })
        }
        (Value::Array(input), Value::Array(output)) => (0..)
            .zip(input.iter().zip(output))
            .find_map(|(index, (item, kept))| dropped_field(item, kept).map(|path| format!("[{index}]{path}"))),
        _ => None,
    }
}
