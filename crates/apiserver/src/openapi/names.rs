//! Names of OpenAPI schemas, operations and tags.

/// A version of the OpenAPI specification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SpecVersion {
    /// OpenAPI 2.0 (Swagger).
    V2,
    /// OpenAPI 3.0.
    V3,
}

impl SpecVersion {
    /// Returns the `$ref` value for the schema `name`.
    pub(super) fn reference(self, name: &str) -> String {
        match self {
            SpecVersion::V2 => format!("#/definitions/{name}"),
            SpecVersion::V3 => format!("#/components/schemas/{name}"),
        }
    }
}

/// The schema name prefix for `metav1` types.
pub(super) const META: &str = "io.k8s.apimachinery.pkg.apis.meta.v1";

/// Returns the schema name of a built-in message: `core/v1.ConfigMap` → `io.k8s.api.core.v1.ConfigMap`.
pub(super) fn builtin_schema(message: &str) -> String {
    let (package, name) = message.rsplit_once('.').unwrap_or(("", message));
    match package {
        "meta/v1" => format!("{META}.{name}"),
        "apiextensions/v1" => format!("io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.{name}"),
        "apiregistration/v1" => format!("io.k8s.kube-aggregator.pkg.apis.apiregistration.v1.{name}"),
        _ => format!("io.k8s.api.{}.{name}", package.replace('/', ".")),
    }
}

/// Returns the group and version of a built-in message: `rbac/v1.Role` → `rbac.authorization.k8s.io`, `v1`.
pub(super) fn message_group_version(message: &str) -> (String, &str) {
    let package = message.rsplit_once('.').map_or("", |(package, _)| package);
    let (group, version) = package.split_once('/').unwrap_or((package, ""));
    let group = match group {
        "core" | "meta" => String::new(),
        "apps" | "autoscaling" | "batch" | "policy" => group.to_owned(),
        "flowcontrol" => "flowcontrol.apiserver.k8s.io".to_owned(),
        "rbac" => "rbac.authorization.k8s.io".to_owned(),
        _ => format!("{group}.k8s.io"),
    };
    (group, version)
}

/// Returns the schema name of a custom resource: the reversed group, the version and the kind.
pub(super) fn custom_schema(group: &str, version: &str, kind: &str) -> String {
    let reversed: Vec<&str> = group.split('.').rev().filter(|part| !part.is_empty()).collect();
    format!("{}.{version}.{kind}", reversed.join("."))
}

/// The name of a group version in operation IDs and tags.
pub(super) struct GroupVersionName {
    /// `RbacAuthorizationV1`
    pub(super) id: String,
    /// `rbacAuthorization_v1`
    pub(super) tag: String,
}

/// Returns the names for a group version, or for the group alone if `version` is empty.
pub(super) fn group_version(group: &str, version: &str) -> GroupVersionName {
    let group = if group.is_empty() { "core" } else { group.strip_suffix(".k8s.io").unwrap_or(group) };
    let id = format!("{}{}", identifier(group, true), identifier(version, true));
    let tag = identifier(group, false);
    let tag = if version.is_empty() { tag } else { format!("{tag}_{}", identifier(version, false)) };
    GroupVersionName { id, tag }
}

/// Converts `text` to camel case, keeping only letters, digits and underscores.
pub(super) fn identifier(text: &str, mut capitalise: bool) -> String {
    let mut out = String::with_capacity(text.len());
    for (index, letter) in text.chars().enumerate() {
        if !(letter.is_alphabetic() || letter == '_' || index != 0 && letter.is_numeric()) {
            capitalise = true;
        } else if capitalise {
            out.extend(letter.to_uppercase());
            capitalise = false;
        } else {
            out.push(letter);
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builds_schema_names() {
        assert_eq!(builtin_schema("core/v1.ConfigMap"), "io.k8s.api.core.v1.ConfigMap");
        assert_eq!(builtin_schema("meta/v1.ObjectMeta"), "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta");
        assert_eq!(custom_schema("example.com", "v1", "Thing"), "com.example.v1.Thing");
        assert_eq!(message_group_version("rbac/v1.Role"), ("rbac.authorization.k8s.io".to_owned(), "v1"));
        assert_eq!(message_group_version("core/v1.Event"), (String::new(), "v1"));
    }

    #[test]
    fn builds_operation_names() {
        let check = |group: &str, version: &str, id: &str, tag: &str| {
            let name = group_version(group, version);
            assert_eq!((name.id.as_str(), name.tag.as_str()), (id, tag));
        };
        check("", "v1", "CoreV1", "core_v1");
        check("rbac.authorization.k8s.io", "v1", "RbacAuthorizationV1", "rbacAuthorization_v1");
        check("flowcontrol.apiserver.k8s.io", "v1", "FlowcontrolApiserverV1", "flowcontrolApiserver_v1");
        check("a.example.com", "v1alpha1", "AExampleComV1alpha1", "aExampleCom_v1alpha1");
        check("apps", "", "Apps", "apps");
    }
}
