//! Condition types and machine-readable reasons. The doc comments become `docs/reference/reasons.md`.
//!
//! Status fields store reasons as strings, so older clients tolerate new reasons. Code matches only on the enums.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The doc comments of one enum, for the reference page.
pub(crate) struct EnumDoc {
    pub(crate) name: &'static str,
    pub(crate) doc: &'static str,
    /// The name and doc comment of each variant.
    pub(crate) variants: &'static [(&'static str, &'static str)],
}

/// Declares enums whose variant names are their API strings, and collects their doc comments in `ENUM_DOCS`.
macro_rules! string_enums {
    ($($(#[doc = $doc:literal])+ $name:ident { $($(#[doc = $variant_doc:literal])+ $variant:ident,)+ })+) => {
        $(
            $(#[doc = $doc])+
            #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
            pub enum $name { $($(#[doc = $variant_doc])+ $variant,)+ }

            impl $name {
                /// All values, in declaration order.
                pub const ALL: &'static [$name] = &[$($name::$variant,)+];

                /// Returns the string used in the API.
                pub const fn as_str(self) -> &'static str {
                    match self { $($name::$variant => stringify!($variant),)+ }
                }

                /// Parses the string used in the API. Returns `None` for an unknown value.
                pub fn from_text(text: &str) -> Option<Self> {
                    Self::ALL.iter().copied().find(|value| value.as_str() == text)
                }
            }

            impl std::fmt::Display for $name {
                fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                    f.write_str(self.as_str())
                }
            }
        )+

        pub(crate) const ENUM_DOCS: &[EnumDoc] = &[$(EnumDoc {
            name: stringify!($name),
            doc: concat!($($doc),+),
            variants: &[$((stringify!($variant), concat!($($variant_doc),+)),)+],
        },)+];
    };
}

string_enums! {
    /// The decision on a ClusterRequest or AccessRequest.
    Verdict {
        /// The request is bound to a Cluster.
        Granted,
        /// The request cannot be satisfied now. It is reevaluated when its inputs change.
        Denied,
        /// The request is waiting for a change that the platform expects.
        Pending,
    }

    /// Values of `status.reason` in a ClusterRequest.
    RequestReason {
        /// Granted: the request is bound to a Cluster. The `Ready` condition reports whether the Cluster is usable.
        Success,
        /// Denied: a requested Purpose does not exist. List the Purposes with `kubectl get purposes`.
        UnknownPurpose,
        /// Denied: a Purpose's `allowedNamespaces` does not select the request's namespace. Ask an operator to label
        /// the namespace.
        NamespaceNotAllowed,
        /// Denied: with TraitEquivalences applied, the request both requires and excludes a trait. Fix `spec.traits`.
        ConflictingTraits,
        /// Denied: with TraitEquivalences applied, a trait expression can never be true. Fix `spec.traits`.
        ImpossibleTraits,
        /// Denied: no ready provider publishes a profile. The request is reevaluated when one does.
        NoReadyProvider,
        /// Denied: no profile has the required traits. Remove the traits listed in `status.findings` or make them
        /// optional.
        NoProfileWithTrait,
        /// Denied: no profile with the required traits supports the version. The message lists the supported versions.
        VersionNotOffered,
        /// Denied: all matching versions are deprecated. Request another version, or specify the full version.
        OnlyDeprecatedVersions,
        /// Pending: the scheduler has not processed the request yet.
        Scheduling,
        /// Pending: no Cluster has capacity, and a Purpose or every matching profile has reached its `maxClusters`. The
        /// request is granted when capacity becomes available.
        MaxClustersReached,
    }

    /// Values of `status.findings[].reason` in a ClusterRequest. Each explains why a profile or Cluster was ruled out.
    FindingReason {
        /// The Purpose does not exist.
        UnknownPurpose,
        /// The Purpose does not allow the request's namespace.
        NamespaceNotAllowed,
        /// The provider is not ready.
        NoReadyProvider,
        /// A required trait is missing, or an excluded trait is present.
        NoProfileWithTrait,
        /// No version matches the requested version.
        VersionNotOffered,
        /// All matching versions are deprecated.
        OnlyDeprecatedVersions,
        /// The Cluster does not list all requested Purposes.
        PurposesNotCovered,
        /// The Cluster is or was dedicated to another request.
        Dedicated,
        /// The Cluster was created manually and accepts no requests because `spec.dedicated` is unset.
        NotOpened,
        /// The Cluster has no capacity for another tenant.
        Full,
        /// The Cluster accepts no new requests and is about to be deleted.
        Draining,
        /// The Cluster is being deleted.
        Deleting,
        /// The Cluster is not healthy, or was not provisioned in time.
        Unhealthy,
        /// The provider no longer publishes the Cluster's profile.
        Withdrawn,
        /// A Purpose or the profile has reached its `maxClusters`.
        MaxClustersReached,
    }

    /// Reasons for the control plane conditions of a Shoot, and for the seed agent's Events.
    AgentReason {
        /// The control plane runs.
        Running,
        /// A component is starting or has failed.
        ControlPlaneNotReady,
        /// The Seed has no control plane for the Shoot.
        ControlPlaneMissing,
        /// The API server is stopped while its data moves to another Seed.
        Migrating,
        /// The Seed cannot be reached. The agent changes nothing there.
        SeedUnreachable,
        /// A Shoot was deleted without its control plane. Delete the NestedControlPlane on the Seed.
        ControlPlaneLeftBehind,
    }

    /// Values of `status.lastOperation.type` in a Shoot.
    OperationType {
        /// The first start.
        Create,
        /// A change of the spec, or a recovery.
        Reconcile,
        /// A move to another Seed.
        Migrate,
        /// The removal of the control plane.
        Delete,
    }

    /// Values of `status.lastOperation.state` in a Shoot.
    OperationState {
        /// The Shoot has no Seed yet.
        Pending,
        /// The operation is in progress.
        Processing,
        /// The operation is complete.
        Succeeded,
        /// The operation is blocked and is retried. The description gives the cause.
        Error,
    }

    /// Reasons for the placement conditions of a Shoot and for a rejected `spec.seedName`.
    PlacementReason {
        /// The Shoot is bound to a Seed.
        Scheduled,
        /// The Shoot's profile, or the parent of that profile, does not exist or cannot be decoded.
        ProfileNotFound,
        /// There is no Seed, or the Seed is being deleted.
        NoReadySeed,
        /// The Seed in `spec.seedName` does not exist.
        SeedNotFound,
        /// The Seed's `spec.settings.scheduling.visible` is false.
        SeedNotVisible,
        /// The Seed's `Ready` condition is not true.
        SeedNotReady,
        /// The project or its group has SeedBindings, and none of them selects the Seed.
        BindingSelectsNoSeed,
        /// A tainting SeedBinding reserves the Seed for other projects.
        SeedReserved,
        /// The `seedSelector` of the profile or of the Shoot does not match.
        SelectorMismatch,
        /// The Seed has another provider type, which the profile does not allow.
        ProviderMismatch,
        /// The Seed does not support one of the Shoot's access restrictions.
        AccessRestrictionMissing,
        /// The control plane must survive the failure of a zone, and the Seed has fewer than three.
        TooFewZones,
        /// The Shoot does not tolerate one of the Seed's taints.
        TaintNotTolerated,
        /// The Seed has reached `status.allocatable.shoots`.
        CapacityExhausted,
        /// The strategy is `SameRegion`, and the Seed is in another region.
        RegionMismatch,
        /// The control plane's data cannot be moved to the Seed.
        DataNotMovable,
    }

    /// Values of `status.reason` in an AccessRequest.
    AccessReason {
        /// Granted: the Secret in `status.access.secretRef` contains working credentials.
        Success,
        /// Denied: the target is in another namespace, and no AccessPolicy there covers all requested rules. Ask the
        /// owner of that namespace for an AccessPolicy.
        NotAllowed,
        /// Denied: a rule exceeds the permission ceiling of the Cluster's Purposes. The message names the rule.
        ExceedsCeiling,
        /// Denied: the Cluster's profile does not support `spec.type`. The message lists the supported types.
        AccessTypeNotSupported,
        /// Denied: `spec.ttl` has elapsed. Change the spec or recreate the AccessRequest.
        Expired,
        /// Pending: the referenced ClusterRequest does not exist.
        RequestNotFound,
        /// Pending: the referenced ClusterRequest has not been granted.
        RequestNotGranted,
        /// Pending: the referenced Cluster does not exist.
        ClusterNotFound,
        /// Pending: the Cluster has not become ready yet.
        ClusterNotReady,
        /// Pending: the granted Cluster no longer exists. Recreate the ClusterRequest.
        ClusterLost,
        /// Pending: a namespace in `spec.permissions` does not exist and cannot be created. On a shared Cluster, the
        /// platform creates only namespaces with the tenant's prefix.
        NamespaceNotFound,
        /// Pending: the provider has not supplied admin access to the Cluster. The platform retries.
        NoAdminAccess,
        /// Pending: the API server of the shared Cluster does not enforce the name prefix policy. The platform retries.
        PrefixNotEnforced,
        /// Pending: the name prefix policy of the shared Cluster has reached its limit of identities, in total or for
        /// this tenant. Delete unused AccessRequests.
        PrefixTableFull,
        /// Pending: the objects in the shared Cluster could not be listed to check the prefix. The platform retries.
        PrefixNotKnown,
        /// Pending: an object in the shared Cluster has the tenant's prefix but does not belong to the tenant. Recreate
        /// the ClusterRequest to get another prefix, or ask an operator to delete the object.
        PrefixTaken,
        /// Pending: the request is approved, but the provider has not created the identity yet.
        NotProvided,
    }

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
        /// Purpose: the number of spare Clusters has reached `spec.warm`.
        SparesReady,
        /// PrivateCloudProfile: the profile was rendered without omitting any entry.
        Rendered,
        /// PrivateCloudProfile: the parent CloudProfile exists.
        ParentFound,
        /// CloudProfile, PrivateCloudProfile: a Shoot or a private profile depends on the profile.
        InUse,
        /// CloudProfile: all of its private profiles can be rendered completely.
        ChildrenValid,
        /// Shoot: the Shoot is bound to a Seed.
        Scheduled,
        /// Shoot: the placement rule no longer allows the Shoot's Seed. Present only when true.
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
    }

    /// Reasons for the `Ready` condition of a ClusterRequest.
    RequestReadyReason {
        /// The Cluster is usable.
        ClusterReady,
        /// The Cluster has not become usable yet.
        ClusterCreating,
        /// The Cluster was usable but is now unhealthy.
        ClusterUnhealthy,
        /// The Cluster will be deleted once it is unused. Existing grants keep working, but nothing new is granted.
        ClusterDeleting,
        /// The Cluster no longer exists. Recreate the request to get another one.
        ClusterLost,
        /// The Cluster is getting its release. The message says what it waits for.
        WaitingForRelease,
    }

    /// Reasons for the `PrefixHonored` condition of a ClusterRequest.
    PrefixReason {
        /// The requested prefix was assigned.
        Honored,
        /// The prefix has fewer than three characters before the hyphen.
        TooShort,
        /// The prefix is reserved or belongs to another tenant of the Cluster.
        Taken,
        /// A former tenant of the Cluster left objects with this prefix.
        Quarantined,
        /// Dedicated Clusters do not use prefixes.
        Dedicated,
    }

    /// Reasons for the conditions of a Cluster.
    ClusterConditionReason {
        /// The condition is satisfied.
        AllGood,
        /// The provider has not reported the Cluster's health yet.
        NotReported,
        /// The provider reports the Cluster as unhealthy.
        NotHealthy,
        /// The Cluster has been healthy at least once.
        WasHealthy,
        /// The provider publishes the Cluster's profile.
        Published,
        /// The provider does not publish the Cluster's profile.
        ProfileNotPublished,
        /// The ClusterProvider does not exist.
        ProviderNotFound,
        /// Tenants or live access block the deletion.
        InUse,
        /// The Cluster is no longer in use.
        NotInUse,
        /// The Cluster is not being deleted.
        NotDeleting,
        /// The Cluster's control plane is not being served.
        NotServed,
        /// The provider does not support the Cluster's Kubernetes version.
        VersionNotOffered,
        /// The Cluster is being deleted.
        Deleting,
        /// The ProviderConfig, or an object that it references, is missing or unusable.
        ConfigNotUsable,
        /// The Cluster's API server does not respond.
        Unreachable,
        /// The Cluster's API server rejects the platform's credentials or does not grant them all permissions.
        AccessRefused,
        /// Another Cluster has already claimed the cluster that the ProviderConfig points to.
        Taken,
        /// The ProviderConfig now points to a different cluster.
        AnotherCluster,
        /// Provisioning failed.
        Failed,
        /// The Cluster is healthy but lacks its release. See the `ReleaseApplied` condition.
        WaitingForRelease,
    }

    /// Reasons for the `ReleaseApplied` condition of a Cluster, and for its Events.
    FleetReason {
        /// The Cluster runs the release.
        UpToDate,
        /// The Cluster is getting its first release.
        Installing,
        /// The Cluster is being updated.
        Updating,
        /// The Cluster is updated in a later wave.
        WaitingForWave,
        /// The Cluster is not healthy, so the release cannot be applied yet.
        WaitingForCluster,
        /// The release could not be applied. The platform retries, and starts no further wave.
        ReleaseFailed,
        /// The release failed on another Cluster. Repair or skip that Cluster, or change the payload.
        RolloutStopped,
        /// The payload cannot be loaded, or does not have the release profile. Correct `spec.release`.
        PayloadNotUsable,
        /// The Cluster has another release profile and gets no updates. Restore the profile or replace the Cluster.
        ProfileMismatch,
        /// The annotation `release.allotment.dev/skip` excludes the Cluster from rollouts.
        Skipped,
    }

    /// Reasons for the `SparesReady` condition of a Purpose.
    SparesReason {
        /// The number of spare Clusters has reached `spec.warm`.
        AllGood,
        /// Spare Clusters are being created.
        Making,
        /// No profile of a ready provider matches the Purpose.
        NoProfileFits,
        /// The Purpose has reached its `maxClusters`.
        MaxClustersReached,
        /// Too many spare Clusters are unusable. No more are created until they are repaired or deleted.
        Unhealthy,
        /// The namespace in `spec.namespace` does not exist.
        NamespaceNotFound,
        /// The Purpose's requirements contradict each other, so no Cluster can be created for it alone.
        Contradiction,
    }

    /// Reasons in the status and conditions of a ClusterProvider.
    ProviderReason {
        /// The provider is ready.
        AllGood,
        /// The provider has not renewed its heartbeat Lease in time.
        HeartbeatMissed,
        /// The package is an OCI image, but the platform is not running on Kubernetes.
        PackageNeedsKubernetes,
        /// The package is not allowed to run in this installation.
        PackageNotAllowed,
        /// The provider's `init` command failed.
        InitFailed,
        /// The provider has not reported its status yet.
        Starting,
        /// The provider is terminating and waits for its Clusters to be deleted.
        Deleting,
        /// A program that the provider needs is missing or does not work.
        ToolNotUsable,
        /// `ConfigsUsable`: a ProviderConfig, or the cluster that it points to, is unusable.
        ConfigNotUsable,
    }

    /// Reasons for the conditions of a CloudProfile or PrivateCloudProfile.
    CatalogReason {
        /// The condition is satisfied.
        AllGood,
        /// `Rendered` is true, but the private profile and its parent define some entries differently. The parent's
        /// definitions apply. See `status.conflicts`.
        Conflicts,
        /// `Rendered`: some entries are invalid for the current parent and were omitted. Fix or remove them.
        /// `ChildrenValid`: some private profiles are invalid, undecodable or too large. List them with `kubectl get
        /// pcp -A`.
        Invalid,
        /// `Rendered`: `status.cloudProfile` is omitted because the object would exceed the size limit. Shoots can
        /// still use the profile. Remove entries from the profile or its parent.
        TooLarge,
        /// The parent CloudProfile does not exist. Create it, or delete the private profile.
        ParentNotFound,
        /// The parent CloudProfile will be deleted once it has no dependents.
        ParentDeleting,
        /// `spec.parent` refers to a kind other than CloudProfile.
        ParentNotSupported,
        /// The parent CloudProfile exists but cannot be decoded. Ask an operator to fix it.
        ParentUnreadable,
        /// The spec cannot be decoded and is ignored. Fix the field that the message names.
        Unreadable,
        /// A Shoot or a private profile depends on the profile.
        InUse,
        /// The profile is being deleted but still has dependents.
        DeletionBlocked,
        /// The profile has no dependents.
        NotInUse,
    }

    /// Values of `status.phase` in a NestedControlPlane or one of its components.
    ControlPlanePhase {
        /// Nothing runs yet. The `Ready` condition says what is missing.
        Pending,
        /// The workload is starting for the first time.
        Provisioning,
        /// The object is usable.
        Ready,
        /// The control plane was usable, but the object now has a problem.
        NotReady,
        /// The component, or a component of the control plane, has 0 replicas.
        Sleeping,
        /// The object is being deleted.
        Deleting,
    }

    /// Reasons for the conditions and Events of a NestedControlPlane or one of its components.
    ControlPlaneReason {
        /// The object is usable.
        Ready,
        /// The control plane lacks a reference to a component. Set the field that the message names.
        RefMissing,
        /// A referenced component does not exist. Create it.
        RefNotFound,
        /// A referenced component has another controller. Refer to a different component.
        ComponentAlreadyOwned,
        /// Another control plane uses the cluster name or an object that this one needs. Use a different name.
        NameConflict,
        /// The cluster name is not a DNS label of at most 33 characters that begins with a letter.
        NameInvalid,
        /// A supplied certificate is expired, does not match its key or is not a CA. Correct the Secret.
        CAInvalid,
        /// A supplied CA has no key. Supply the key or the leaf certificates.
        CAKeyMissing,
        /// A CA Secret was deleted. Restore it.
        CAMissing,
        /// At least one component is not ready.
        ComponentsNotReady,
        /// A component has 0 replicas.
        ComponentSleeping,
        /// No control plane owns the component, or its control plane cannot start.
        WaitingForControlPlane,
        /// The API server waits for etcd to become ready.
        WaitingForEtcd,
        /// The API server needs a client certificate for an external etcd. Supply it or the key of the etcd CA.
        WaitingForEtcdClientCert,
        /// The controller manager waits for the API server to become ready or to reach a compatible version.
        WaitingForAPIServer,
        /// The API server's update would leave the controller manager two minor versions behind. Update that first.
        WaitingForControllerManager,
        /// The version or channel has no template. List the templates with `allot cp templates`.
        TemplateNotFound,
        /// A patch matches nothing or changes a protected setting. Correct `spec.patches`.
        PatchInvalid,
        /// A program is not installed. Run `allot assets install`.
        ProgramNotFound,
        /// Another process listens on one of the component's ports. Stop that process.
        PortInUse,
        /// The runtime is unavailable or cannot work with an external component.
        RuntimeMismatch,
        /// A call to the runtime failed. The controller retries.
        RuntimeFailed,
        /// The workload is starting or being updated.
        Starting,
        /// The workload has exited or fails its readiness probe.
        ProbeFailed,
        /// The component has 0 replicas. Set `spec.replicas` to wake it.
        Sleeping,
        /// The object is being deleted.
        Deleting,
        /// All etcd members have lost their data. Restore a backup.
        DataLoss,
        /// The storage is at least 95% full. Delete objects or raise the limit.
        QuotaExceeded,
        /// The requested version is older than the running one.
        Downgrade,
        /// The requested version skips a minor version. Update one minor version at a time.
        SkippedMinor,
        /// The channel has a newer version. Set `spec.version` or `spec.updatePolicy` to use it.
        NewChannelHead,
        /// The runtime does not apply the fields that the message names.
        UnsupportedByRuntime,
        /// An annotation or the owning Cluster pauses reconciliation.
        Paused,
    }

    /// Reasons for the conditions of a ClusterVersion.
    UpdaterReason {
        /// Nothing needs attention.
        AsExpected,
        /// The release has not been applied completely yet.
        Applying,
        /// The payload cannot be read, has errors or selects no manifest. Run `allot release lint` on it.
        PayloadInvalid,
        /// The requested profile differs from the recorded one. Request the recorded profile.
        ProfileMismatch,
        /// The payload lacks the updater's Deployment under this profile. Add it, or pass `--external-updater`.
        UpdaterNotInPayload,
        /// Neither the cluster nor the payload has a CRD or Namespace that a manifest needs. Create it.
        PrerequisiteMissing,
        /// A request failed, or an object reported a failure. The message names the manifest.
        ApplyFailed,
        /// The pass ran out of time. The message names the objects that are not ready.
        TimedOut,
        /// The inventory cannot be decoded, or another updater has changed it.
        InventoryConflict,
        /// An update would skip the unmanaged objects in `spec.overrides`.
        ClusterVersionOverridesSet,
        /// Deleted objects still exist. Check their finalizers.
        ResourceDeletesInProgress,
    }

    /// Values of `status.phase` in a Project or ProjectGroup.
    ProjectPhase {
        /// The namespace is not usable. The `Ready` condition says why.
        Pending,
        /// The namespace and the roles exist.
        Ready,
        /// The object is being deleted.
        Terminating,
    }

    /// Values of `status.projects[].state` in a ProjectGroup.
    MembershipState {
        /// The project has a copy of each shared object.
        Ready,
        /// Copies are missing, or the project belongs to another group.
        Pending,
        /// The project was deleted. A manifest that still lists it gets a warning.
        Gone,
    }

    /// Reasons for the conditions and Events of Projects, ProjectGroups and SeedBindings.
    TenancyReason {
        /// The object is in effect.
        Reconciled,
        /// The namespace lacks the labels for adoption, or belongs to an older Project or ProjectGroup.
        NamespaceConflict,
        /// The namespace is being deleted.
        NamespaceTerminating,
        /// The deletion of the Project waits for its Shoots. Delete them.
        ShootsRemain,
        /// The deletion of the group waits for its tainting bindings. Ask an operator to delete them.
        TaintingBindingsRemain,
        /// The group's copies, tolerations and taints are being removed.
        Unsharing,
        /// Two groups list a project. The older membership applies. Remove the project from one group.
        ProjectInTwoGroups,
        /// Another object has the name. Recreate one of them with a different name.
        NameTaken,
        /// The selector matches Seeds.
        SeedsSelected,
        /// The selector matches no Seed. Correct it, or ask an operator to label a Seed.
        BindingSelectsNoSeed,
        /// An older binding reserves a selected Seed.
        SeedReserved,
        /// Shoots run on Seeds that the bindings no longer select. An operator can migrate them.
        OutOfPolicy,
        /// Other projects' Shoots run on the reserved Seeds. An operator can migrate them.
        ExclusivityViolated,
        /// Event: the binding now applies to another project.
        ProjectJoined,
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
        /// A profile is being deleted but still has dependents.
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
    }
}

impl RequestReason {
    /// Returns the decision that this reason implies.
    pub const fn verdict(self) -> Verdict {
        match self {
            RequestReason::Success => Verdict::Granted,
            RequestReason::UnknownPurpose
            | RequestReason::NamespaceNotAllowed
            | RequestReason::ConflictingTraits
            | RequestReason::ImpossibleTraits
            | RequestReason::NoReadyProvider
            | RequestReason::NoProfileWithTrait
            | RequestReason::VersionNotOffered
            | RequestReason::OnlyDeprecatedVersions => Verdict::Denied,
            RequestReason::Scheduling | RequestReason::MaxClustersReached => Verdict::Pending,
        }
    }
}

impl AccessReason {
    /// Returns the decision that this reason implies.
    pub const fn verdict(self) -> Verdict {
        match self {
            AccessReason::Success => Verdict::Granted,
            AccessReason::NotAllowed
            | AccessReason::ExceedsCeiling
            | AccessReason::AccessTypeNotSupported
            | AccessReason::Expired => Verdict::Denied,
            AccessReason::RequestNotFound
            | AccessReason::RequestNotGranted
            | AccessReason::ClusterNotFound
            | AccessReason::ClusterNotReady
            | AccessReason::ClusterLost
            | AccessReason::NamespaceNotFound
            | AccessReason::NoAdminAccess
            | AccessReason::PrefixNotEnforced
            | AccessReason::PrefixTableFull
            | AccessReason::PrefixNotKnown
            | AccessReason::PrefixTaken
            | AccessReason::NotProvided => Verdict::Pending,
        }
    }
}

impl ConditionType {
    /// Returns whether `conditions` contains this type with status `True`.
    pub fn is_true(self, conditions: &[Condition]) -> bool {
        conditions.iter().any(|condition| condition.type_ == self.as_str() && condition.status == "True")
    }
}
