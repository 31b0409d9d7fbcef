//! The list of the access that a restore brings back, from a backup or from the restored platform.

use allotment_api::names::{ACCESS_NAMESPACE, GROUP, HOLDER_LEFT, LIVE_IN_NAME};
use allotment_api::tenancy::names::LOGIN_NAMESPACE;
use allotment_fields::Fields;
use allotment_machinery::json;
use allotment_store::{Entry, Tenant};

use crate::output::table;

/// The next step after a restore.
pub(super) const SUSPENSION_HINT: &str = "\
All access is suspended, except for the admin kubeconfig and the clusters' Pods. Once the server runs, review the list with \
`allot confirm-access --dry-run`, and then run `allot confirm-access`.";
/// The content of a cell that does not apply.
const NONE: &str = "-";

#[derive(Default)]
pub(super) struct ReturningAccess {
    pub(super) entries: Vec<AccessEntry>,
    /// Whether the backup has the platform's own objects.
    has_platform: bool,
}

/// An object or a member that gives access. The order of the fields is that of the list.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AccessEntry {
    pub(super) kind: EntryKind,
    /// The Cluster of a granted AccessRequest, or the storage tenant of a ServiceAccount.
    cluster: Option<String>,
    /// The namespace of an object, or the team of a member.
    pub(super) namespace: String,
    pub(super) name: String,
    requester: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum EntryKind {
    AccessRequest,
    AccessPolicy,
    Member,
    ServiceAccount,
}

impl ReturningAccess {
    /// Records one object of a backup.
    pub(super) fn observe(&mut self, tenant: &Tenant, entry: &Entry) {
        self.has_platform |= tenant.is_platform();
        let object = || json::parse(&entry.body()).unwrap_or_default();

        match entry.resource.as_str().split_once('.') {
            Some(("accessrequests", GROUP)) if tenant.is_platform() => self.add_request(&object()),
            Some(("accesspolicies", GROUP)) if tenant.is_platform() => self.add_policy(&object()),
            _ if is_project(tenant, entry) => self.add_members(&object()),
            None if entry.resource.as_str() == "serviceaccounts" => self.add_account(tenant, &object()),
            _ => {}
        }
    }

    /// Adds an AccessRequest, also one that is not granted now, unless it never can be again.
    pub(super) fn add_request(&mut self, request: &impl Fields) {
        if request.entry("metadata.annotations", HOLDER_LEFT).is_some() {
            return;
        }

        let requester = request.text("spec.requestedBy.username");
        self.entries.push(AccessEntry {
            cluster: request.entry("metadata.annotations", LIVE_IN_NAME).map(str::to_owned),
            requester: (!requester.is_empty()).then(|| requester.to_owned()),
            ..AccessEntry::of(EntryKind::AccessRequest, request)
        });
    }

    pub(super) fn add_policy(&mut self, policy: &impl Fields) {
        self.entries.push(AccessEntry::of(EntryKind::AccessPolicy, policy));
    }

    pub(super) fn add_members(&mut self, project: &impl Fields) {
        for member in project.list("spec.members") {
            self.entries.push(AccessEntry::new(EntryKind::Member, project.text("metadata.name"), member.text("name")));
        }
    }

    pub(super) fn add_account(&mut self, tenant: &Tenant, account: &impl Fields) {
        self.has_platform |= tenant.is_platform();
        let cluster = Some(tenant.as_str().to_owned());
        self.entries.push(AccessEntry { cluster, ..AccessEntry::of(EntryKind::ServiceAccount, account) });
    }

    /// Drops the entries that add nothing to the others, and sorts the rest.
    pub(super) fn tidy(&mut self) {
        let has_platform = self.has_platform;
        self.entries.retain(|entry| {
            // A backup of only the store in external mode has no AccessRequests, so their ServiceAccounts are listed instead.
            let has_own_entry = has_platform && [ACCESS_NAMESPACE, LOGIN_NAMESPACE].contains(&entry.namespace.as_str());
            entry.kind != EntryKind::ServiceAccount || !(has_own_entry || entry.name == "default")
        });
        self.entries.sort();
        self.entries.dedup();
    }

    pub(super) fn table(&self) -> String {
        let rows: Vec<_> = self.entries.iter().map(AccessEntry::row).collect();
        table(&["KIND", "NAME", "CLUSTER", "REQUESTED BY"], &rows)
    }
}

impl AccessEntry {
    fn new(kind: EntryKind, namespace: &str, name: &str) -> Self {
        AccessEntry { kind, cluster: None, namespace: namespace.to_owned(), name: name.to_owned(), requester: None }
    }

    fn of(kind: EntryKind, object: &impl Fields) -> Self {
        AccessEntry::new(kind, object.text("metadata.namespace"), object.text("metadata.name"))
    }

    /// Returns whether `id` is the entry's `KIND/NAME`. The kind can be in any case.
    pub(super) fn has_id(&self, id: &str) -> bool {
        let Some((kind, name)) = id.split_once('/') else { return false };
        kind.eq_ignore_ascii_case(self.kind.as_str()) && name == self.full_name()
    }

    fn full_name(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }

    fn row(&self) -> Vec<String> {
        let [cluster, requester] = [&self.cluster, &self.requester].map(|cell| cell.as_deref().unwrap_or(NONE));
        [self.kind.as_str(), &self.full_name(), cluster, requester].map(str::to_owned).into()
    }
}

impl EntryKind {
    fn as_str(self) -> &'static str {
        match self {
            EntryKind::AccessRequest => "AccessRequest",
            EntryKind::AccessPolicy => "AccessPolicy",
            EntryKind::Member => "Member",
            EntryKind::ServiceAccount => "ServiceAccount",
        }
    }
}

pub(super) fn is_project(tenant: &Tenant, entry: &Entry) -> bool {
    tenant.is_platform() && entry.resource.as_str() == "projects.core.gardener.cloud"
}
