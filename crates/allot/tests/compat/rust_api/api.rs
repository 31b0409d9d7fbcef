//! Public items of `allotment-api` 0.1.

items! { allotment_api: catalog catalog_crds crds crds_yaml names reasons request_crds requests traits }
items! { allotment_api::catalog: ACCEPT_CHILD_ERRORS API_VERSION AccessRestriction Amount Bastion BastionImage
CloudProfile CloudProfileReference CloudProfileSpec CloudProfileStatus Conflict ContainerRuntime Date Digest
ExpiredInUse FINALIZER GROUP ImageVersion KeptProfile KeptStatus Kubernetes KubernetesVersion Lenient Limits Machine
MachineImage MachineType Named Other ParentRef Parts PrivateCloudProfile PrivateCloudProfileSpec
PrivateCloudProfileStatus REMOVED_VERSIONS REMOVE_EXPIRED_VERSIONS Region RemovedVersion RenderedMetadata
RenderedProfile SPECIAL_FIELDS_ROLE SeedSelector Shared Shoot ShootImage ShootKubernetes ShootProvider ShootSpec
Storage Stored Unread Volume VolumeType Worker Zone }
methods! { allotment_api::catalog::Amount: is_zero quantity text }
fields! { allotment_api::catalog::AccessRestriction: name other }
fields! { allotment_api::catalog::Bastion: machine_image machine_type other }
fields! { allotment_api::catalog::BastionImage: name version }
methods! { allotment_api::catalog::CloudProfile: new }
fields! { allotment_api::catalog::CloudProfile: metadata spec status }
fields! { allotment_api::catalog::CloudProfileSpec: bastion ca_bundle kubernetes limits machine_images machine_types
other provider_config regions seed_selector type_ volume_types }
fields! { allotment_api::catalog::CloudProfileStatus: conditions observed_generation }
fields! { allotment_api::catalog::ContainerRuntime: name other }
fields! { allotment_api::catalog::ImageVersion: architectures classification cri expiration_date
kubelet_version_constraint other version }
fields! { allotment_api::catalog::Kubernetes: other versions }
fields! { allotment_api::catalog::KubernetesVersion: classification expiration_date other version }
fields! { allotment_api::catalog::Limits: max_nodes_total other }
fields! { allotment_api::catalog::MachineImage: name other update_strategy versions }
fields! { allotment_api::catalog::MachineType: architecture cpu gpu memory name other storage usable }
fields! { allotment_api::catalog::Named: name }
fields! { allotment_api::catalog::Region: access_restrictions labels name other zones }
fields! { allotment_api::catalog::SeedSelector: match_expressions match_labels other provider_types }
fields! { allotment_api::catalog::Storage: class min_size other size type_ }
fields! { allotment_api::catalog::VolumeType: class min_size name other usable }
fields! { allotment_api::catalog::Zone: name other unavailable_machine_types unavailable_volume_types }
methods! { allotment_api::catalog::Date: at of text }
methods! { allotment_api::catalog::Digest: of_json }
fields! { allotment_api::catalog::KeptProfile: metadata spec status }
fields! { allotment_api::catalog::KeptStatus: cloud_profile conditions conflicts expired_in_use observed_generation
removed }
fields! { allotment_api::catalog::Conflict: child_value parent_value path reason }
fields! { allotment_api::catalog::ExpiredInUse: expired_at more_shoots path shoots version }
fields! { allotment_api::catalog::ParentRef: is_object kind name }
methods! { allotment_api::catalog::PrivateCloudProfile: new }
fields! { allotment_api::catalog::PrivateCloudProfile: metadata spec status }
fields! { allotment_api::catalog::PrivateCloudProfileSpec: ca_bundle kubernetes limits machine_images machine_types
other parent regions volume_types }
fields! { allotment_api::catalog::PrivateCloudProfileStatus: cloud_profile conditions conflicts expired_in_use
observed_generation removed }
fields! { allotment_api::catalog::RemovedVersion: expired_at own_date path removed_at version }
fields! { allotment_api::catalog::RenderedMetadata: name }
fields! { allotment_api::catalog::RenderedProfile: api_version kind metadata spec }
fields! { allotment_api::catalog::CloudProfileReference: kind name }
fields! { allotment_api::catalog::Machine: architecture image other type_ }
methods! { allotment_api::catalog::Shoot: new }
fields! { allotment_api::catalog::Shoot: metadata spec }
fields! { allotment_api::catalog::ShootImage: name other version }
fields! { allotment_api::catalog::ShootKubernetes: other version }
fields! { allotment_api::catalog::ShootProvider: other type_ workers }
fields! { allotment_api::catalog::ShootSpec: cloud_profile cloud_profile_name kubernetes other provider region }
fields! { allotment_api::catalog::Volume: other size type_ }
fields! { allotment_api::catalog::Worker: data_volumes kubernetes machine name other volume zones }
fields! { allotment_api::catalog::Unread: metadata spec status why }
items! { allotment_api::names: ACCESS_BY ACCESS_FINALIZER ACCESS_NAMESPACE ACCESS_REQUEST ACCESS_SECRET ADMIN_DESK
ADMIN_PREFIX API_VERSION BUILT_IN_GROUPS CLUSTERS_NAMESPACE CLUSTER_FINALIZER CLUSTER_NAME CLUSTER_UID DRAINING
ENDPOINT EXISTING_GROUP EXPIRED FORCE_DELETE GRANTED_AT GROUP HEARTBEAT HOLDINGS IDLE_SINCE KIND_GROUP LIVE_IN
LIVE_IN_NAME LOCAL_GROUP LOST_CLUSTER NEW_CLUSTER_NAME OIDC_SCOPES OUTSIDE_FINALIZER_PREFIX PLANES_NAMESPACE
PLATFORM_PREFIX PREFIXES_BY PROVIDER_ACCESS_FINALIZER PROVIDER_FINALIZER PROVIDER_USER_PREFIX READ_BY
REQUEST_FINALIZER SPARE SPARE_NAME SUBGROUP SYSTEM_NAMESPACE TENANT VERSION access_secret admin_desk is_judged_group
is_platform_finalizer provider_access_finalizer provider_object provider_of_user provider_user }
items! { allotment_api::names::access_secret: CA_CRT CLIENT_ID EXPIRATION HOST ISSUER KUBECONFIG TOKEN }
items! { allotment_api::reasons: AccessReason CatalogReason ClusterConditionReason ConditionType EventReason
FindingReason PrefixReason ProviderReason RequestReadyReason RequestReason SparesReason Verdict }
methods! { allotment_api::reasons::Verdict: ALL as_str from_text }
variants! { allotment_api::reasons::Verdict: Denied Granted Pending }
methods! { allotment_api::reasons::RequestReason: ALL as_str from_text verdict }
variants! { allotment_api::reasons::RequestReason: ConflictingTraits ImpossibleTraits MaxClustersReached
NamespaceNotAllowed NoProfileWithTrait NoReadyProvider OnlyDeprecatedVersions Scheduling Success UnknownPurpose
VersionNotOffered }
methods! { allotment_api::reasons::FindingReason: ALL as_str from_text }
variants! { allotment_api::reasons::FindingReason: Dedicated Deleting Draining Full MaxClustersReached
NamespaceNotAllowed NoProfileWithTrait NoReadyProvider NotOpened OnlyDeprecatedVersions PurposesNotCovered Unhealthy
UnknownPurpose VersionNotOffered Withdrawn }
methods! { allotment_api::reasons::AccessReason: ALL as_str from_text verdict }
variants! { allotment_api::reasons::AccessReason: AccessTypeNotSupported ClusterLost ClusterNotFound ClusterNotReady
ExceedsCeiling Expired NamespaceNotFound NoAdminAccess NotAllowed NotProvided PrefixNotEnforced PrefixNotKnown
PrefixTableFull PrefixTaken RequestNotFound RequestNotGranted Success }
methods! { allotment_api::reasons::ConditionType: ALL as_str from_text is_true }
variants! { allotment_api::reasons::ConditionType: Approved ChildrenValid ClusterHealthy ConfigsUsable DeletionBlocked
InUse ParentFound PrefixHonored Provided ProviderReady Provisioned Ready Rendered SparesReady TraitsOverridden
VersionDeprecated Withdrawn }
methods! { allotment_api::reasons::RequestReadyReason: ALL as_str from_text }
variants! { allotment_api::reasons::RequestReadyReason: ClusterCreating ClusterDeleting ClusterLost ClusterReady
ClusterUnhealthy }
methods! { allotment_api::reasons::PrefixReason: ALL as_str from_text }
variants! { allotment_api::reasons::PrefixReason: Dedicated Honored Quarantined Taken TooShort }
methods! { allotment_api::reasons::ClusterConditionReason: ALL as_str from_text }
variants! { allotment_api::reasons::ClusterConditionReason: AccessRefused AllGood AnotherCluster ConfigNotUsable
Deleting Failed InUse NotDeleting NotHealthy NotInUse NotReported NotServed ProfileNotPublished ProviderNotFound
Published Taken Unreachable VersionNotOffered WasHealthy }
methods! { allotment_api::reasons::SparesReason: ALL as_str from_text }
variants! { allotment_api::reasons::SparesReason: AllGood Contradiction Making MaxClustersReached NamespaceNotFound
NoProfileFits Unhealthy }
methods! { allotment_api::reasons::ProviderReason: ALL as_str from_text }
variants! { allotment_api::reasons::ProviderReason: AllGood ConfigNotUsable Deleting HeartbeatMissed InitFailed
PackageNeedsKubernetes PackageNotAllowed Starting ToolNotUsable }
methods! { allotment_api::reasons::CatalogReason: ALL as_str from_text }
variants! { allotment_api::reasons::CatalogReason: AllGood Conflicts DeletionBlocked InUse Invalid NotInUse
ParentDeleting ParentNotFound ParentNotSupported ParentUnreadable TooLarge Unreadable }
methods! { allotment_api::reasons::EventReason: ALL as_str from_text }
variants! { allotment_api::reasons::EventReason: DeletedByForce DeletionBlocked Invalid LeftBehind PrefixTaken Repaired
SecretNotShared Unreadable VersionsRemoved }
items! { allotment_api::requests: AccessBy AccessInfo AccessPolicy AccessPolicySpec AccessRequest AccessRequestSpec
AccessRequestStatus AccessType BoundClusterRef CeilingRule CeilingScope Cluster ClusterCeiling ClusterConfigRef
ClusterPhase ClusterProvider ClusterProviderRef ClusterProviderSpec ClusterProviderStatus ClusterRequest
ClusterRequestGrant ClusterRequestGrantSpec ClusterRequestGrantStatus ClusterRequestSpec ClusterRequestStatus
ClusterSpec ClusterStatus DeletionPolicy ExistingConfig ExistingConfigSpec Finding GrantPhase KindConfig
KindConfigSpec KindVersion KubeconfigRef KubeconfigRefType KubernetesVersion Leftover MirroredMetadata
MirroredRequest NameRef ObjectRef OidcIssuer Permission PolicyPeer Profile ProviderConfig ProviderConfigSpec Purpose
PurposeSpec PurposeStatus RequestedBy ResolvedRequest ResolvedTrait SecretRef Strategy SupportedTrait
SupportedVersion Tenant TraitEquivalence TraitEquivalenceSpec }
methods! { allotment_api::requests::AccessPolicy: new }
fields! { allotment_api::requests::AccessPolicy: metadata spec }
fields! { allotment_api::requests::AccessPolicySpec: from names permissions }
fields! { allotment_api::requests::PolicyPeer: namespace namespace_selector }
fields! { allotment_api::requests::AccessInfo: cluster_uid not_after renew_after secret_ref type_ }
methods! { allotment_api::requests::AccessRequest: new }
fields! { allotment_api::requests::AccessRequest: metadata spec status }
fields! { allotment_api::requests::AccessRequestSpec: cluster_ref permissions request_ref requested_by ttl type_ }
fields! { allotment_api::requests::AccessRequestStatus: access conditions last_reconcile_time message
observed_generation reason status }
methods! { allotment_api::requests::AccessType: as_str }
variants! { allotment_api::requests::AccessType: Oidc Token }
fields! { allotment_api::requests::Permission: namespace rules }
fields! { allotment_api::requests::RequestedBy: groups uid username }
fields! { allotment_api::requests::SecretRef: name }
methods! { allotment_api::requests::Cluster: new }
fields! { allotment_api::requests::Cluster: metadata spec status }
fields! { allotment_api::requests::ClusterCeiling: purpose rules }
fields! { allotment_api::requests::ClusterConfigRef: api_group kind name }
variants! { allotment_api::requests::ClusterPhase: Deleting Failed Progressing Succeeded }
fields! { allotment_api::requests::ClusterProviderRef: name profile }
fields! { allotment_api::requests::ClusterSpec: ceilings cluster_config_ref cluster_provider_ref dedicated
deletion_policy idle_grace kubernetes purposes tenants }
fields! { allotment_api::requests::ClusterStatus: conditions kubernetes last_reconcile_time leftovers
observed_generation phase provider_status }
fields! { allotment_api::requests::Leftover: access_request not_after uid }
fields! { allotment_api::requests::Tenant: name namespace prefix released request_uid unseen }
variants! { allotment_api::requests::AccessBy: Platform Provider }
methods! { allotment_api::requests::ClusterProvider: new }
fields! { allotment_api::requests::ClusterProvider: metadata spec status }
fields! { allotment_api::requests::ClusterProviderSpec: package package_pull_secret }
fields! { allotment_api::requests::ClusterProviderStatus: conditions last_reconcile_time message observed_generation
profiles ready reason }
fields! { allotment_api::requests::OidcIssuer: client_id extra_scopes issuer requester_prefix username_prefix }
fields! { allotment_api::requests::Profile: access_by access_types max_clusters name oidc provider_config_ref
supported_traits supported_versions }
methods! { allotment_api::requests::SupportedTrait: key }
fields! { allotment_api::requests::SupportedTrait: name trait_ }
fields! { allotment_api::requests::SupportedVersion: deprecated version }
methods! { allotment_api::requests::ClusterRequest: new }
fields! { allotment_api::requests::ClusterRequest: metadata spec status }
fields! { allotment_api::requests::ClusterRequestSpec: dedicated kubernetes prefix priority purposes traits }
fields! { allotment_api::requests::ClusterRequestStatus: cluster_ref conditions findings findings_omitted
last_reconcile_time message observed_generation reason status }
fields! { allotment_api::requests::Finding: cluster detail profile provider reason }
methods! { allotment_api::requests::TraitEquivalence: new }
fields! { allotment_api::requests::TraitEquivalence: metadata spec }
fields! { allotment_api::requests::TraitEquivalenceSpec: traits }
methods! { allotment_api::requests::ExistingConfig: new }
fields! { allotment_api::requests::ExistingConfig: metadata spec }
fields! { allotment_api::requests::ExistingConfigSpec: kubeconfig_ref oidc provider_ref traits }
fields! { allotment_api::requests::KubeconfigRef: key name namespace type_ }
variants! { allotment_api::requests::KubeconfigRefType: Secret }
fields! { allotment_api::requests::BoundClusterRef: name namespace uid }
methods! { allotment_api::requests::ClusterRequestGrant: new }
fields! { allotment_api::requests::ClusterRequestGrant: metadata spec status }
fields! { allotment_api::requests::ClusterRequestGrantSpec: cluster_ref prefix request_uid resolved }
fields! { allotment_api::requests::ClusterRequestGrantStatus: phase request }
variants! { allotment_api::requests::GrantPhase: Bound Lost }
fields! { allotment_api::requests::MirroredMetadata: name namespace }
fields! { allotment_api::requests::MirroredRequest: metadata spec }
fields! { allotment_api::requests::ResolvedRequest: dedicated deletion_policy idle_grace purposes traits version }
fields! { allotment_api::requests::ResolvedTrait: expression negated optional trait_ weight }
methods! { allotment_api::requests::KindConfig: new }
fields! { allotment_api::requests::KindConfig: metadata spec }
fields! { allotment_api::requests::KindConfigSpec: max_clusters provider_ref traits versions workers }
fields! { allotment_api::requests::KindVersion: deprecated image version }
methods! { allotment_api::requests::ProviderConfig: new }
fields! { allotment_api::requests::ProviderConfig: metadata spec }
fields! { allotment_api::requests::ProviderConfigSpec: provider_ref }
fields! { allotment_api::requests::CeilingRule: api_groups non_resource_urls resource_names resources scope verbs }
variants! { allotment_api::requests::CeilingScope: Any PrefixedNamespaces }
variants! { allotment_api::requests::DeletionPolicy: Retain WhenIdle }
methods! { allotment_api::requests::Purpose: new }
fields! { allotment_api::requests::Purpose: metadata spec status }
fields! { allotment_api::requests::PurposeSpec: allowed_namespaces dedicated deletion_policy idle_grace max_clusters
max_tenants namespace permission_ceiling profiles strategy traits warm }
fields! { allotment_api::requests::PurposeStatus: clusters conditions last_reconcile_time observed_generation spares }
variants! { allotment_api::requests::Strategy: Balanced Pack }
fields! { allotment_api::requests::NameRef: name }
fields! { allotment_api::requests::ObjectRef: name namespace }
fields! { allotment_api::requests::KubernetesVersion: version }
items! { allotment_api::traits: KNOWN_TRAITS KnownTrait MAX_DEPTH MAX_ENTRIES MAX_LEAVES MAX_TRAIT_BYTES TraitEntry
is_known known_traits_markdown }
methods! { allotment_api::traits::TraitEntry: is_expression is_negated is_optional key }
fields! { allotment_api::traits::TraitEntry: and name negated not optional or trait_ weight xor }
fields! { allotment_api::traits::KnownTrait: meaning name }
