//! Condition types and Event reasons that several areas use.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

string_enums! {
    /// Values of `status.conditions[].type`, each with the kinds that report it and its meaning when true.
    ConditionType {
        /// ClusterRequest, AccessRequest, Cluster, control plane kinds: the object is usable now.
        Ready,
        /// ClusterRequest: the requested prefix was assigned.
        PrefixHonored,
        /// ClusterRequest: the requested version is deprecated. Present only when true.
        VersionDeprecated,
        /// ClusterRequest: the request overrides a trait requirement of a Purpose. Present only when true.
        TraitsOverridden,
        /// ClusterProvider: the provider is initialized and its heartbeat is current.
        ProviderReady,
        /// ClusterProvider: all of its ProviderConfigs are usable. Present only after one has been unusable.
        ConfigsUsable,
        /// Cluster: the provider reports the Cluster as healthy.
        ClusterHealthy,
        /// Cluster: the Cluster has been healthy at least once. Never reverts to false.
        Provisioned,
        /// Cluster: the provider does not publish the Cluster's profile.
        Withdrawn,
        /// Cluster: the Cluster is being deleted but is still in use.
        DeletionBlocked,
        /// AccessRequest: the platform has approved a request that the provider fulfills.
        Approved,
        /// AccessRequest: the provider has created the approved access.
        Provided,
        /// AccessRequest: a restore has suspended the granted access until `allot confirm-access`. Present only when true.
        Suspended,
        /// Purpose: the number of spare Clusters has reached `spec.warm`.
        SparesReady,
        /// PrivateCloudProfile, NamespacedCloudProfile: the profile was rendered without omitting any entry.
        Rendered,
        /// PrivateCloudProfile, NamespacedCloudProfile: the parent CloudProfile exists.
        ParentFound,
        /// CloudProfile, PrivateCloudProfile, NamespacedCloudProfile: a Shoot or a private profile depends on the profile.
        InUse,
        /// CloudProfile: all of its private profiles can be rendered completely.
        ChildrenValid,
        /// Shoot: the Shoot is bound to a Seed.
        Scheduled,
        /// Shoot, ClusterRequest, Cluster: the placement rule does not allow its location. Present only when true.
        OutOfPolicy,
        /// Shoot: the API server responds. It is `Unknown` while the Seed is unreachable.
        APIServerAvailable,
        /// Shoot: all components of the control plane are ready.
        ControlPlaneHealthy,
        /// Shoot: the Shoot's Seed is reserved for other projects. Present only when true.
        ExclusivityViolated,
        /// NestedControlPlane: the API server responds, regardless of other problems.
        Available,
        /// NestedControlPlane: a CA Secret was deleted. Restore it. Present only when true.
        CAMissing,
        /// NestedControlPlane, NestedEtcd: the data is gone. Restore a backup. Present only when true.
        DataLoss,
        /// NestedControlPlane, NestedEtcd: the storage is at least 95% full. Present only when true.
        QuotaExceeded,
        /// Control plane kinds: a change is held back, and the workload runs as before. Present only when true.
        UpdateBlocked,
        /// Control plane kinds: the channel has a newer version. Present only when true.
        UpdateAvailable,
        /// Control plane kinds: the runtime does not apply a setting. Present only when true.
        NotApplied,
        /// Control plane kinds: reconciliation is paused. Present only when true.
        Paused,
        /// ClusterVersion: a release is being installed or updated. The message reports the progress.
        Progressing,
        /// ClusterVersion: the last pass over the release failed.
        Failing,
        /// ClusterVersion: the requested payload was loaded and may be applied.
        ReleaseAccepted,
        /// ClusterVersion: nothing stands in the way of a complete update.
        Upgradeable,
        /// The requested cluster profile differs from the recorded one, which stays in force.
        ProfileMismatch,
        /// Cluster: the Cluster runs the release of its ProviderConfig. Present only if there is one.
        ReleaseApplied,
        /// SeedBinding: the selector matches at least one Seed.
        SeedsSelected,
        /// SeedBinding: an older binding reserves a Seed that this one would reserve. Present only when true.
        Conflict,
        /// SeedBinding: an older binding has the same name. Present only when true.
        NameTaken,
        /// ProjectGroup: a project has its own object with the name of a shared one. Present only when true.
        NameConflict,
        /// ProjectGroup: another group lists one of its projects too. Present only when true.
        MembershipConflict,
        /// ClusterRequest with `spec.apiGroups`: the tenant owns all API groups that it asks for, and can install their CRDs.
        APIGroupsOwned,
        /// Shoot: the machine image version of a worker pool has expired. Present from 14 days before that.
        MachineImageExpired,
        /// Shoot: the maintenance settings and the operation `maintain` are valid. Present only when false.
        MaintenanceValid,
        /// ClusterVersion: the last update was applied although OpenShift would have rejected it. Present only when true.
        UpdateUnsupported,
        /// ClusterVersion: the spec has fields that have no effect. Present only when true.
        FieldsIgnored,
    }

    /// Reasons for the Events that the platform emits.
    EventReason {
        /// Objects created in a target cluster could not be deleted.
        LeftBehind,
        /// An object was force-deleted while it was in use.
        DeletedByForce,
        /// An object that the platform depends on had drifted and was restored.
        Repaired,
        /// An object in a shared Cluster has a tenant's prefix but does not belong to the tenant.
        PrefixTaken,
        /// A ProviderConfig references a Secret that is not labeled as readable by the provider.
        SecretNotShared,
        /// Expired versions were removed from a profile.
        VersionsRemoved,
        /// A profile, Seed or host is being deleted but still has dependents.
        DeletionBlocked,
        /// The spec of a profile or Shoot cannot be decoded. The object is skipped until it is fixed.
        Unreadable,
        /// A change to a CloudProfile invalidated entries of a private profile. The rendered profile omits them.
        Invalid,
        /// A ClusterRequest or AccessRequest was granted.
        Granted,
        /// A ClusterRequest or AccessRequest was denied.
        Denied,
        /// A granted ClusterRequest or AccessRequest was deleted, expired or is no longer allowed.
        Revoked,
        /// The lifetime of a ClusterRequest ends soon. To keep the cluster, run `allot extend cluster`.
        ExpiringSoon,
        /// The lifetime of a ClusterRequest has ended, and the platform deletes the request and its access.
        LifetimeEnded,
        /// Another Secret has the usual name for an AccessRequest, so the credential is in the Secret that the status names.
        SecretNameTaken,
        /// A token that OpenMCP may have copied expires soon. Reconcile the ControlPlane, or restart the reader.
        SupersededTokenExpiring,
        /// The cluster's address, CA, signing key or identity changed, so the copies in OpenMCP can fail early.
        TokenReplacedEarly,
        /// The cluster or its provider issued a token that is shorter than `--openmcp-token-lifetime`.
        TokenShortened,
    }

    /// Reasons for writes that an external API server stored although admission could not vouch for them.
    AdmissionReason {
        /// A field that needs a special permission was written without the webhooks. Revert the change, or accept it.
        AdmissionBypassed,
    }
}

impl ConditionType {
    /// Returns whether `conditions` contains this type with status `True`.
    pub fn is_true(self, conditions: &[Condition]) -> bool {
        conditions.iter().any(|condition| condition.type_ == self.as_str() && condition.status == "True")
    }
}
