//! Selects the team of one of OpenMCP's namespaces, or explains why it has none.

use std::collections::BTreeMap;

use allotment_core::write::ObjectKey;
use kube::ResourceExt as _;

use super::plan::Input;
use super::status::Problem;
use crate::kind::Kind;
use crate::mapping::{self, Unmapped};
use crate::views::NativeRequest;

/// Returns the namespace of the native requests for the OpenMCP objects in `namespace`.
///
/// `existing` is the request of the Cluster in that namespace to which the objects belong.
pub(super) fn map<'a>(
    input: &Input<'a>,
    namespace: &str,
    existing: Option<NativeRequest<'a>>,
) -> Result<&'a str, Problem> {
    let cached = input.state.get(Kind::Namespace, &ObjectKey::cluster_wide(namespace));
    // Without labels, a rule applies only if no label could change the result.
    let no_labels = BTreeMap::new();
    let labels = cached.map_or(&no_labels, |object| object.labels());
    let selected = mapping::select(&input.settings.namespaces, namespace, labels);
    // A label only chooses the team of a new cluster. Without it, the tokens that OpenMCP has copied must keep working.
    if let Some(request) = existing
        && matches!(selected, Err(Unmapped::MissingLabel(_)))
    {
        return Ok(request.namespace());
    }
    let problem = match selected {
        Ok(to) => return Ok(to),
        Err(Unmapped::MissingLabel(_)) if cached.is_none() => {
            Problem::waiting_for(&format!("the labels of namespace {namespace:?}"))
        }
        Err(Unmapped::MissingLabel(key)) => {
            let message = format!(
                "namespace {namespace:?} does not have the label {key}, which selects its team; wait until \
                 openmcp-operator sets it, or ask an administrator to set it or to pass --openmcp-namespace \
                 {namespace}=TO before the existing mappings"
            );
            Problem::new("NamespaceNotLabeled", message)
        }
        Err(Unmapped::Value(key)) => {
            let value = labels.get(key).map(String::as_str).unwrap_or_default();
            not_mapped(namespace, &format!("'{namespace}[{key}={value}]=TO'"))
        }
        Err(Unmapped::Name) => not_mapped(namespace, &format!("{namespace}=TO")),
    };
    Err(problem)
}

fn not_mapped(namespace: &str, rule: &str) -> Problem {
    let message = format!(
        "the provider does not serve namespace {namespace:?}; ask an administrator to pass --openmcp-namespace {rule} \
         together with the existing mappings"
    );
    Problem::new("NamespaceNotMapped", message)
}
