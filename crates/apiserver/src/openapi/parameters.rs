//! Path and query parameters of API operations.

use allotment_machinery::json;
use allotment_machinery::json::Value;

use super::names::SpecVersion;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Parameter {
    pub(super) name: &'static str,
    pub(super) location: &'static str,
    kind: &'static str,
    description: &'static str,
}

const fn query(name: &'static str, kind: &'static str, description: &'static str) -> Parameter {
    Parameter { name, location: "query", kind, description }
}

const fn path(name: &'static str, description: &'static str) -> Parameter {
    Parameter { name, location: "path", kind: "string", description }
}

pub(super) const NAME: Parameter = path("name", "The name of the object.");
pub(super) const NAMESPACE: Parameter = path("namespace", "The namespace of the object.");
pub(super) const PRETTY: Parameter = query("pretty", "string", "If true, the response is pretty-printed.");

const CONTINUE: Parameter =
    query("continue", "string", "The metadata.continue token of the previous page. Other options must not change.");
const DRY_RUN: Parameter = query("dryRun", "string", "If All, the request is processed but not persisted.");
const FIELD_MANAGER: Parameter =
    query("fieldManager", "string", "The name of the actor that makes the change, at most 128 characters.");
const FIELD_SELECTOR: Parameter = query("fieldSelector", "string", "Selects objects by their fields.");
const FIELD_VALIDATION: Parameter = query(
    "fieldValidation",
    "string",
    "Handling of unknown and duplicate fields: Strict rejects the request, Warn drops them with a warning, and \
     Ignore drops them silently.",
);
const FORCE: Parameter = query("force", "boolean", "Takes ownership of conflicting fields in an apply request.");
const GRACE_PERIOD: Parameter =
    query("gracePeriodSeconds", "integer", "Seconds before the object is deleted. 0 deletes it immediately.");
const LABEL_SELECTOR: Parameter = query("labelSelector", "string", "Selects objects by their labels.");
const LIMIT: Parameter = query("limit", "integer", "Maximum number of objects per page.");
const ORPHAN: Parameter = query("orphanDependents", "boolean", "Deprecated: use propagationPolicy=Orphan.");
const PROPAGATION: Parameter =
    query("propagationPolicy", "string", "Garbage collection of dependents: Orphan, Background or Foreground.");
pub(super) const RESOURCE_VERSION: Parameter = query(
    "resourceVersion",
    "string",
    "The resource version to read, subject to resourceVersionMatch, or to start a watch from.",
);
const RESOURCE_VERSION_MATCH: Parameter =
    query("resourceVersionMatch", "string", "How resourceVersion applies to a list: Exact or NotOlderThan.");
const INITIAL_EVENTS: Parameter =
    query("sendInitialEvents", "boolean", "Starts a watch with events for existing objects, then a bookmark.");
const TIMEOUT: Parameter = query("timeoutSeconds", "integer", "Timeout for the list or watch request.");
const BOOKMARKS: Parameter = query("allowWatchBookmarks", "boolean", "Requests BOOKMARK events in a watch.");
const WATCH: Parameter = query("watch", "boolean", "Streams changes instead of returning a list.");

/// Parameters of create and update requests.
pub(super) const WRITE: &[Parameter] = &[DRY_RUN, FIELD_MANAGER, FIELD_VALIDATION];
pub(super) const PATCH: &[Parameter] = &[DRY_RUN, FIELD_MANAGER, FIELD_VALIDATION, FORCE];
pub(super) const DELETE: &[Parameter] = &[DRY_RUN, GRACE_PERIOD, ORPHAN, PROPAGATION];
/// Parameters of list and watch requests.
pub(super) const LIST: &[Parameter] = &[
    BOOKMARKS,
    CONTINUE,
    FIELD_SELECTOR,
    LABEL_SELECTOR,
    LIMIT,
    RESOURCE_VERSION,
    RESOURCE_VERSION_MATCH,
    INITIAL_EVENTS,
    TIMEOUT,
    WATCH,
];
pub(super) const DELETE_COLLECTION: &[Parameter] = &[
    CONTINUE,
    DRY_RUN,
    FIELD_SELECTOR,
    GRACE_PERIOD,
    LABEL_SELECTOR,
    LIMIT,
    ORPHAN,
    PROPAGATION,
    RESOURCE_VERSION,
    RESOURCE_VERSION_MATCH,
    INITIAL_EVENTS,
    TIMEOUT,
];

impl Parameter {
    /// Renders the OpenAPI parameter object.
    pub(super) fn render(&self, spec: SpecVersion) -> Value {
        let mut value = json!({"name": (self.name), "in": (self.location), "description": (self.description)});
        if let Some(map) = value.as_object_mut() {
            match spec {
                SpecVersion::V2 => {
                    map.insert("type", self.kind);
                    map.insert("uniqueItems", true);
                }
                SpecVersion::V3 => {
                    map.insert("schema", json!({"type": (self.kind), "uniqueItems": true}));
                }
            }
            if self.location == "path" {
                map.insert("required", true);
            }
        }
        value
    }
}
