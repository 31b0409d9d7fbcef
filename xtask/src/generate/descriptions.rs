//! Renders the descriptions of the built-in types from the OpenAPI document that Kubernetes publishes. The table's
//! header describes the format, and `openapi::descriptions` in `allotment-apiserver` reads it.

use std::collections::BTreeMap;
use std::fmt::Write;

use anyhow::Context;
use serde::Deserialize;

const HEADER: &str = "\
# The descriptions of Kubernetes' built-in types, generated from the OpenAPI document of release VERSION by
# `cargo xtask generate types`; do not edit.
#
# Copyright The Kubernetes Authors. Licensed under the Apache License, Version 2.0; see LICENSE and NOTICE.
#
# =SCHEMA TEXT   starts a schema; schemas are sorted by name
# FIELD TEXT     describes one of its fields; TEXT is a JSON string
";

/// The prefix of the schemas that all API groups share.
const SHARED: &str = "io.k8s.apimachinery.";

#[derive(Deserialize)]
struct Document {
    definitions: BTreeMap<String, Schema>,
}

#[derive(Deserialize)]
struct Schema {
    #[serde(default)]
    description: String,
    #[serde(default)]
    properties: BTreeMap<String, Schema>,
    #[serde(default, rename = "x-kubernetes-group-version-kind")]
    kinds: Vec<serde_json::Value>,
}

/// Renders the table for `packages`, which are short names such as `core/v1`.
pub(super) fn render(swagger: &str, packages: &[&str], version: &str) -> anyhow::Result<String> {
    let document: Document = serde_json::from_str(swagger).context("parse the OpenAPI document")?;
    let infixes: Vec<String> = packages.iter().map(|package| format!(".{}.", package.replace('/', "."))).collect();
    let mut out = HEADER.replace("VERSION", version);
    for (name, schema) in &document.definitions {
        let is_shared = name.starts_with(SHARED);
        if !is_shared && !infixes.iter().any(|infix| name.contains(infix)) {
            continue;
        }
        writeln!(out, "={name} {}", serde_json::to_string(&schema.description)?)?;
        // Every kind repeats the same two descriptions. The server takes them from a shared schema.
        let is_repeated =
            |field: &str| !is_shared && !schema.kinds.is_empty() && matches!(field, "apiVersion" | "kind");
        for (field, property) in &schema.properties {
            if !property.description.is_empty() && !is_repeated(field) {
                writeln!(out, "{field} {}", serde_json::to_string(&property.description)?)?;
            }
        }
    }
    Ok(out)
}
