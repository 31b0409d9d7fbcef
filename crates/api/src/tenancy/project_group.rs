//! ProjectGroup, which shares the SeedBindings in its namespace with several Projects.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, MicroTime};
use kube::{CustomResource, ResourceExt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::member::MAX_MEMBERS;
use super::project::MAX_TEXT_LENGTH;
use super::{Member, Subject, names};
use crate::requests::conditions_schema;

/// Maximum projects per group. Their membership records must fit into 256 KiB of annotations.
const MAX_PROJECTS: u32 = 1500;

/// The namespace, members and projects of a group.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "core.gardener.cloud",
    version = "v1beta1",
    kind = "ProjectGroup",
    status = "ProjectGroupStatus",
    derive = "PartialEq",
    doc = "A ProjectGroup applies the SeedBindings in its namespace to all of its Projects.",
    printcolumn(name = "Namespace", type_ = "string", json_path = ".spec.namespace"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Owner", type_ = "string", json_path = ".spec.owner.name"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct ProjectGroupSpec {
    /// The namespace. It must start with `gardenprojectgroup-` and defaults to `gardenprojectgroup-<name>`. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The owner. Defaults to the first member with the role `owner`, or else to the creator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Subject>,
    /// The creator. Admission sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_by: Option<Subject>,
    /// A description for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = MAX_TEXT_LENGTH))]
    pub description: Option<String>,
    /// The members and their roles.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_MEMBERS))]
    pub members: Vec<Member>,
    /// Names of the Projects. A change requires the role `project-group-assigner` in the group and in the project.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_PROJECTS))]
    pub projects: Vec<String>,
    /// Names of the Projects that may join. If unset, all may. A change requires the verb `taint-seeds`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = MAX_PROJECTS))]
    pub allowed_projects: Option<Vec<String>>,
}

/// The observed state of a group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProjectGroupStatus {
    /// `Pending`, `Ready` or `Terminating`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// The generation that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// `Ready`, and one condition for each current problem.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions_schema")]
    pub conditions: Vec<Condition>,
    /// The current projects, and those that left because they were deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub projects: Vec<GroupProject>,
}

/// The state of one project in a group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct GroupProject {
    /// Name of the Project.
    pub name: String,
    /// UID of the Project.
    pub uid: String,
    /// `Ready`, `Pending` or `Gone`.
    pub state: String,
}

/// The record that admission stores when a project joins a group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Membership {
    /// UID of the Project. A new Project with the same name is not a member.
    pub uid: String,
    /// Time at which the project joined.
    pub since: MicroTime,
}

impl ProjectGroup {
    /// Returns `spec.namespace` or its default.
    pub fn namespace_name(&self) -> String {
        self.spec.namespace.clone().unwrap_or_else(|| format!("{}{}", names::GROUP_NAMESPACE_PREFIX, self.name_any()))
    }

    /// Parses the membership records, by project name. Records that `spec.projects` omits are of deleted projects.
    pub fn memberships(&self) -> BTreeMap<String, Membership> {
        self.annotations().get(names::PROJECT_UIDS).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }
}
