//! Field validation for ClusterSnapshots and for the objects that name one.

use allotment_api::requests::ClusterSnapshot;
use allotment_core::snapshots::upload::UPLOAD;
use allotment_core::snapshots::volumes::DATA_INDEX;
use allotment_core::write::ObjectKey;
use allotment_fields::Fields as _;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use allotment_machinery::names::{dns1123_label, dns1123_subdomain};

/// A write whose author needs a permission. The names are valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotUse {
    /// A new ClusterSnapshot of this ClusterRequest.
    Take(ObjectKey),
    /// A ClusterRequest that starts to name this snapshot.
    Request(ObjectKey),
    /// A new spec or `generateName` of a Purpose that names this snapshot. Any change can offer it to more users.
    Purpose(ObjectKey),
    /// A new Cluster that is a copy of this snapshot.
    Cluster(ObjectKey),
}

/// Returns the annotations of a kind that no user can change after the object is created.
pub fn protected_annotations(kind: &str) -> &'static [&'static str] {
    match kind {
        "ClusterSnapshot" => {
            &[ClusterSnapshot::SOURCE_UID, ClusterSnapshot::TAKEN, ClusterSnapshot::FAILURE, DATA_INDEX, UPLOAD]
        }
        "Cluster" => &[ClusterSnapshot::COPY_OF, ClusterSnapshot::COPY_OF_UID],
        _ => &[],
    }
}

/// Returns how a write takes or uses a snapshot. `old` is null for a create.
///
/// # Errors
/// Returns the first invalid field.
pub fn snapshot_use(kind: &str, namespace: &str, new: &Value, old: &Value) -> Result<Option<SnapshotUse>, FieldError> {
    let spec = Path::new("spec");
    let is_create = old.is_null();
    let changes = |path: &[&str]| new.at(path) != old.at(path);
    let is_replaced = kind == "ClusterSnapshot"
        && new.int("spec.serial") > old.int("spec.serial")
        && annotation(old, ClusterSnapshot::FAILURE).is_none();
    if !is_create {
        for &key in protected_annotations(kind) {
            // The check of the source covers this annotation.
            if is_replaced && key == ClusterSnapshot::SOURCE_UID {
                continue;
            }
            if annotation(new, key) != annotation(old, key) {
                return Err(FieldError::forbidden(&annotation_path(key), "field is immutable"));
            }
        }
    }
    match kind {
        "ClusterSnapshot" if is_create || is_replaced => {
            check_volume_fields(new, is_create)?;
            let name = new.text("spec.clusterRequestRef.name");
            let source = valid_key(namespace, name, &spec.child("clusterRequestRef"))?;
            if new.flag("spec.fromFile") {
                // The upload of the file checks its user's permissions.
                return check_file_fields(new, is_create).map(|()| None);
            }
            Ok(Some(SnapshotUse::Take(source)))
        }
        "ClusterSnapshot" if changes(&["spec"]) => Err(FieldError::forbidden(
            &spec,
            "field is immutable; create another ClusterSnapshot instead, or raise spec.serial of a ready one",
        )),
        "ClusterRequest" if changes(&["spec"]) => {
            // Every new spec is validated, but only a new reference needs the permission.
            let snapshot = reference(new, namespace)?;
            if !changes(&["spec", "snapshotRef"]) {
                return Ok(None);
            }
            Ok(snapshot.map(SnapshotUse::Request))
        }
        // The signature covers both fields.
        "Purpose" if changes(&["spec"]) || changes(&["metadata", "generateName"]) => {
            Ok(reference(new, "")?.map(SnapshotUse::Purpose))
        }
        "Cluster" if protected_annotations(kind).iter().any(|key| annotation(new, key).is_some()) => {
            check_dedicated(new)?;
            let written = annotation(new, ClusterSnapshot::COPY_OF).unwrap_or_default();
            let (namespace, name) = written.split_once('/').unwrap_or(("", written));
            let key = valid_key(namespace, name, &annotation_path(ClusterSnapshot::COPY_OF))?;
            Ok(is_create.then_some(SnapshotUse::Cluster(key)))
        }
        _ => Ok(None),
    }
}

/// Checks that a new Cluster can be a copy of the snapshot `key`.
///
/// # Errors
/// Returns the first field that prevents it.
pub fn check_copy(cluster: &Value, key: &ObjectKey, snapshot: Option<&ClusterSnapshot>) -> Result<(), FieldError> {
    let Some(content) = snapshot.and_then(ClusterSnapshot::usable_content) else {
        let missing = "the snapshot does not exist; `allot get snapshots` lists those that do";
        let detail = snapshot.map_or(missing, |snapshot| snapshot.state().1);
        return Err(FieldError::invalid(&annotation_path(ClusterSnapshot::COPY_OF), key.to_string().as_str(), detail));
    };
    let fields = [
        ("clusterProviderRef", "name", &content.cluster_provider_ref.name),
        ("kubernetes", "version", &content.version),
    ];
    for (parent, field, expected) in fields {
        let value = cluster.field("spec").field(parent).text(field);
        if value != expected.as_str() {
            let detail = format!("must be {expected:?}, as in the source of ClusterSnapshot {key}");
            return Err(FieldError::invalid(&Path::new("spec").child(parent).child(field), value, detail));
        }
    }
    Ok(())
}

fn check_volume_fields(snapshot: &Value, is_create: bool) -> Result<(), FieldError> {
    if snapshot.flag("spec.interruptJobs") && !snapshot.flag("spec.withVolumes") {
        let detail = "only a snapshot with volumes stops Pods; set spec.withVolumes, or remove the field";
        return Err(FieldError::forbidden(&Path::new("spec").child("interruptJobs"), detail));
    }
    if is_create && annotation(snapshot, DATA_INDEX).is_some() {
        let detail = "only the platform records where a snapshot's data is; remove the annotation";
        return Err(FieldError::forbidden(&annotation_path(DATA_INDEX), detail));
    }
    Ok(())
}

fn check_file_fields(snapshot: &Value, is_create: bool) -> Result<(), FieldError> {
    let spec = Path::new("spec");
    if snapshot.flag("spec.withVolumes") {
        let detail = "with spec.fromFile, the file decides whether the snapshot has volumes; remove the field";
        return Err(FieldError::forbidden(&spec.child("withVolumes"), detail));
    }
    if !is_create {
        let detail = "a file cannot replace the content of a snapshot; create another ClusterSnapshot, or remove the \
                      field to take the new content from a cluster";
        return Err(FieldError::forbidden(&spec.child("fromFile"), detail));
    }
    if annotation(snapshot, UPLOAD).is_some() {
        let detail = "only the platform records the upload of a file; remove the annotation";
        return Err(FieldError::forbidden(&annotation_path(UPLOAD), detail));
    }
    Ok(())
}

/// Returns `spec.snapshotRef`, whose namespace defaults to `namespace`.
fn reference(object: &Value, namespace: &str) -> Result<Option<ObjectKey>, FieldError> {
    let Some(name) = object.field("spec.snapshotRef.name").as_str() else { return Ok(None) };
    check_dedicated(object)?;
    if object.at(&["spec", "nodes"]).is_some() {
        let detail =
            "a copy of a snapshot is a logical or virtual cluster, which has no nodes; remove one of the fields";
        return Err(FieldError::forbidden(&Path::new("spec").child("nodes"), detail));
    }
    let namespace = object.field("spec.snapshotRef.namespace").as_str().unwrap_or(namespace);
    valid_key(namespace, name, &Path::new("spec").child("snapshotRef")).map(Some)
}

fn check_dedicated(object: &Value) -> Result<(), FieldError> {
    if object.field("spec.dedicated").as_bool() == Some(false) {
        let detail = "a copy of a snapshot is always dedicated; remove the field";
        return Err(FieldError::forbidden(&Path::new("spec").child("dedicated"), detail));
    }
    Ok(())
}

fn valid_key(namespace: &str, name: &str, path: &Path) -> Result<ObjectKey, FieldError> {
    if namespace.is_empty() {
        return Err(FieldError::required(path, "the namespace and the name of a ClusterSnapshot"));
    }
    for (value, errors) in [(namespace, dns1123_label(namespace)), (name, dns1123_subdomain(name))] {
        if let Some(error) = errors.into_iter().next() {
            return Err(FieldError::invalid(path, value, error.to_string()));
        }
    }
    Ok(ObjectKey::new(namespace, name))
}

fn annotation<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    object.entry("metadata.annotations", key)
}

fn annotation_path(key: &str) -> Path {
    Path::new("metadata").child("annotations").key(key)
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json::parse;

    use super::*;

    #[track_caller]
    fn check(kind: &str, new: &str, old: &str, expected: &str) {
        let [new, old] = [new, old].map(|text| parse(text.as_bytes()).unwrap());
        let found =
            snapshot_use(kind, "team", &new, &old).map_or_else(|error| error.to_string(), |it| format!("{it:?}"));
        assert!(found.contains(expected), "{found}");
    }

    #[test]
    fn a_new_reference_and_any_change_of_a_purpose_need_permission() {
        let plain = r#"{"spec": {"snapshotRef": {"name": "s", "namespace": "n"}}}"#;
        let edited = r#"{"spec": {"snapshotRef": {"name": "s", "namespace": "n"}, "dedicated": true}}"#;
        check("ClusterRequest", plain, "null", "Some(Request(");
        check("ClusterRequest", plain, r#"{"spec": {}}"#, "Some(Request(");
        check("ClusterRequest", edited, plain, "None");
        check("Purpose", edited, plain, "Some(Purpose(");
        check("Purpose", plain, plain, "None");
        let generated = plain.replacen('{', r#"{"metadata": {"generateName": "p-"}, "#, 1);
        check("Purpose", plain, &generated, "Some(Purpose(");
    }

    #[test]
    fn rejects_invalid_references() {
        check("Purpose", r#"{"spec": {"snapshotRef": {"name": "s"}}}"#, "null", "spec.snapshotRef: Required");
        check("ClusterRequest", r#"{"spec": {"snapshotRef": {"name": "../s"}}}"#, "null", "spec.snapshotRef: Invalid");
        check("ClusterRequest", r#"{"spec": {"snapshotRef": {"name": "s"}, "nodes": 1}}"#, "null", "spec.nodes");
        check("ClusterRequest", r#"{"spec": {"snapshotRef": {"name": "s"}, "dedicated": false}}"#, "null", "always");
        check("ClusterSnapshot", r#"{"spec": {"clusterRequestRef": {"name": "a"}}}"#, r#"{"spec": {}}"#, "immutable");
    }

    #[test]
    fn only_the_platform_says_where_the_data_is() {
        let spec = r#""spec": {"clusterRequestRef": {"name": "a"}, "withVolumes": true, "interruptJobs": true}"#;
        let plain = format!("{{{spec}}}");
        let forged = format!(r#"{{"metadata": {{"annotations": {{"{DATA_INDEX}": "{{}}"}}}}, {spec}}}"#);
        check("ClusterSnapshot", &plain, "null", "Some(Take(");
        check("ClusterSnapshot", &forged, "null", "only the platform");
        check("ClusterSnapshot", &forged, &plain, "immutable");
        check("ClusterSnapshot", &plain.replacen("true", "false", 1), "null", "spec.interruptJobs");
    }

    #[test]
    fn a_cluster_names_its_snapshot_only_at_creation() {
        let named = r#"{"metadata": {"annotations": {"allotment.dev/copy-of": "n/s"}}}"#;
        check("Cluster", named, "null", "Some(Cluster(");
        check("Cluster", named, named, "None");
        check("Cluster", named, "{}", "immutable");
        check("Cluster", r#"{"metadata": {"annotations": {"allotment.dev/copy-of-uid": "u"}}}"#, "null", "Required");
    }
}
