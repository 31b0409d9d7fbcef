//! Public items of `allotment-core` 0.1.

items! { allotment_core: access catalog providers requests write }
items! { allotment_core::access: AccessObserved AccessPlan Change Inside InsideState Left LeftBehind Looked NamesAllowed
PrefixSeen SecretFacts TargetCluster Writing decide_access guard is_accessed_by_provider kept_prefixes labelled
living names_allowed other_secret_name removal_of_leftovers secret_rights strike_leftovers why }
items! { allotment_core::access::guard: GUARD MOST_BYTES MOST_OF_TENANT Neighbours NoRoom Policy Table in_force probe
stamp_of table }
methods! { allotment_core::access::guard::Neighbours: table }
variants! { allotment_core::access::guard::Neighbours: By None Unknown }
variants! { allotment_core::access::guard::NoRoom: OfAll OfTenant }
methods! { allotment_core::access::guard::Table: bytes is_empty judges_as len room_for }
methods! { allotment_core::access::guard::Policy: objects }
fields! { allotment_core::access::guard::Policy: holder stamp table }
items! { allotment_core::access::why: answer }
variants! { allotment_core::access::NamesAllowed: Any Prefix Unknown }
fields! { allotment_core::access::AccessObserved: inside looked now request secret token_lifetime_secs }
variants! { allotment_core::access::AccessPlan: Approve Change DeleteSecret Describe Done Forget LeaveBehind
LookForNames MakeSecret Mint Observe Record RemoveFinalizer WriteStatus }
variants! { allotment_core::access::Change: Apply Create Delete }
variants! { allotment_core::access::Inside: Gone NotRead Read Unguarded Unreachable }
fields! { allotment_core::access::InsideState: endpoint namespaces objects prefix }
variants! { allotment_core::access::Left: Bindings OfProvider ServiceAccount }
fields! { allotment_core::access::LeftBehind: cluster not_after what }
fields! { allotment_core::access::Looked: at generation }
variants! { allotment_core::access::PrefixSeen: Borne Free NotLooked }
fields! { allotment_core::access::SecretFacts: cluster_uid endpoint expires_at extra_scopes fault holds issued_at issuer
name opaque owned service_account_uid uid }
fields! { allotment_core::access::TargetCluster: key uid }
methods! { allotment_core::access::Writing: refusal }
fields! { allotment_core::access::Writing: group object resource subresource }
items! { allotment_core::catalog: Candidate Catalog Change Dates Difference Effect Expiring Expiry Found Going KeptShoot
NoParent Offer Offered Parent ParentView Part PrivateView PrivateWrite ProfileKey ProfileKind ProfileName
ProfilePlan ProfileWrite Reference Rendered Slip StatusBody StatusWrite SwitchError Told Unclear UnreadProfile Used
Verb Verdict VersionKey candidates check_switch check_switch_usage check_usage correct corrected_date decide_profile
denial diff dropped_in_use dropped_versions effects expire_cloud_profile expire_private_profile expiring
explain_usage faults_of_change gone_with lacks_room last_meant later listed needed offers over private_status
recorded reference removed_versions render says settled stands_alone used_kubernetes used_profile used_versions
validate_cloud_profile validate_private_profile why_no_parent written }
variants! { allotment_core::catalog::Change: Added Changed Removed }
fields! { allotment_core::catalog::Difference: change path }
variants! { allotment_core::catalog::Effect: GivesLonger Goes Overruled StandsAlone }
fields! { allotment_core::catalog::Found: errors unkept warnings }
fields! { allotment_core::catalog::Expiring: cloud_profile expired expires image path profiles shoots version }
fields! { allotment_core::catalog::ProfileName: kind name namespace }
fields! { allotment_core::catalog::Candidate: allowed kind lacks name refused }
fields! { allotment_core::catalog::Dates: holds parent private }
fields! { allotment_core::catalog::Offered: name parent private rendered }
fields! { allotment_core::catalog::Used: dates path value verdict why }
variants! { allotment_core::catalog::Verdict: Expired Mismatch Ok Unavailable Unknown Unusable }
methods! { allotment_core::catalog::Catalog: children open_to private profile profile_names set_private set_profile
set_shoot set_unread_private set_unread_profile shoot shoots_of_family shoots_on unread unread_children
used_and_unknown }
methods! { allotment_core::catalog::KeptShoot: is_live keeps_image may_use parts read shown unread uses uses_the_same
versions }
fields! { allotment_core::catalog::KeptShoot: metadata profile unclear }
methods! { allotment_core::catalog::Offer: is_going new says }
fields! { allotment_core::catalog::Offer: metadata parent status }
methods! { allotment_core::catalog::ProfileKey: of }
variants! { allotment_core::catalog::ProfileKey: Cloud Private }
variants! { allotment_core::catalog::NoParent: Missing Private }
methods! { allotment_core::catalog::Parent: bytes date effective name spec }
variants! { allotment_core::catalog::Part: MachineType Region VolumeType }
methods! { allotment_core::catalog::ProfilePlan: repeats }
variants! { allotment_core::catalog::ProfilePlan: AddFinalizer Done Release TakeOut WriteStatus }
fields! { allotment_core::catalog::ProfileWrite: patch profile }
variants! { allotment_core::catalog::StatusBody: AllButRendered Whole }
fields! { allotment_core::catalog::StatusWrite: body kept profile }
fields! { allotment_core::catalog::Told: message reason }
fields! { allotment_core::catalog::PrivateWrite: in_use now old parent removed }
methods! { allotment_core::catalog::Going: of }
variants! { allotment_core::catalog::Going: Itself Parent }
methods! { allotment_core::catalog::ProfileKind: as_str }
variants! { allotment_core::catalog::ProfileKind: CloudProfile PrivateCloudProfile }
fields! { allotment_core::catalog::Reference: kind name }
fields! { allotment_core::catalog::SwitchError: from new_root old_root to }
fields! { allotment_core::catalog::Rendered: conflicts faults spec }
methods! { allotment_core::catalog::Slip: corrected error }
fields! { allotment_core::catalog::ParentView: is_going parent }
fields! { allotment_core::catalog::PrivateView: conditions generation is_parent_unread metadata now parent shoots spec }
fields! { allotment_core::catalog::Unclear: profile why }
methods! { allotment_core::catalog::UnreadProfile: read }
fields! { allotment_core::catalog::UnreadProfile: metadata parent status why }
methods! { allotment_core::catalog::Verb: as_str field }
variants! { allotment_core::catalog::Verb: Kubernetes MachineImages }
methods! { allotment_core::catalog::VersionKey: version }
variants! { allotment_core::catalog::VersionKey: Image Kubernetes }
items! { allotment_core::providers: ANSWER_LIMIT Answer BEAT_SECS Claim Deployed DeskStep ExistingLeaving
ExistingObserved ExistingPlan ExistingRemoval FORCED_WAIT Health Heartbeat Job KindObserved KindPlan KindRemoval
MOST_ASKED OutsideIdentity Package PackageRef PlaneObserved PlanePlan ProviderObserved ProviderPlan Readiness
Refusal Removal Run Seen Sight Sitting complaint create_arguments decide_desk decide_existing
decide_existing_removal decide_kind decide_kind_removal decide_plane decide_provider delete_arguments
deployment_objects is_served kind_definition kind_image kind_traits kind_versions kubeconfig_arguments
list_arguments listed make_again most_kind_clusters named_secrets one_line outside_group served_version }
fields! { allotment_core::providers::Deployed: environment image provider pull_secrets }
variants! { allotment_core::providers::DeskStep: Ask Dead Full GiveUp Later Use Wait }
variants! { allotment_core::providers::Sitting: Answered Asked Nothing Silent }
variants! { allotment_core::providers::Claim: Free NotRead Others Ours }
fields! { allotment_core::providers::ExistingLeaving: failed forced sight taken }
fields! { allotment_core::providers::ExistingObserved: asked claim going sight taken }
variants! { allotment_core::providers::ExistingPlan: Claim ReadClaim Say Take }
variants! { allotment_core::providers::ExistingRemoval: LeaveBehind Say TakeOut Wait }
fields! { allotment_core::providers::Seen: has_nodes identity version }
methods! { allotment_core::providers::Sight: look_again traits trouble }
variants! { allotment_core::providers::Sight: NotLooked NotUsable Refused Seen Unreachable }
methods! { allotment_core::providers::Heartbeat: is_alive look_again read }
variants! { allotment_core::providers::Heartbeat: Ahead Alive Missed Never }
methods! { allotment_core::providers::OutsideIdentity: objects }
fields! { allotment_core::providers::OutsideIdentity: fulfils_access group provider secrets }
variants! { allotment_core::providers::Job: Failed None Running }
fields! { allotment_core::providers::KindObserved: going job listed not_offered recorded sight }
variants! { allotment_core::providers::KindPlan: Make Record Say }
variants! { allotment_core::providers::KindRemoval: Delete EndJob LeaveBehind Say Wait }
methods! { allotment_core::providers::PackageRef: group parse provider }
variants! { allotment_core::providers::PackageRef: BuiltIn Executable Image }
methods! { allotment_core::providers::Refusal: keeps needs_kubernetes no_folder }
fields! { allotment_core::providers::Refusal: may_pass message reason }
variants! { allotment_core::providers::Answer: None Removed Served }
variants! { allotment_core::providers::Health: Healthy Progressing Unhealthy }
fields! { allotment_core::providers::PlaneObserved: answer cluster finalizer now published remote }
variants! { allotment_core::providers::PlanePlan: AddFinalizer Done Remove RemoveFinalizer Serve WriteStatus }
variants! { allotment_core::providers::Removal: Going Gone Waiting }
variants! { allotment_core::providers::Package: BuiltIn Outside Refused }
fields! { allotment_core::providers::ProviderObserved: clusters now package provider }
methods! { allotment_core::providers::ProviderPlan: write }
variants! { allotment_core::providers::ProviderPlan: AddFinalizer Done RemoveFinalizer WriteStatus }
variants! { allotment_core::providers::Readiness: NotReady Ready }
variants! { allotment_core::providers::Run: Failed Running }
items! { allotment_core::requests: Aggregated Chosen ClusterPlan ConfirmAbsent Constancy Contradiction
DEFAULT_PROVISIONING_DEADLINE_SECS Demand Due Equivalences Expression Fate Findings Forecast MAX_FINDINGS
MAX_TENANT_RECORDS NotCarriedOut Object ObjectKind Offer Placement Plan PurposePlan QueueOrder Rank Refusal Said
Snapshot Step Trial Unending Version aggregate choose_together counts_against decide_cluster decide_purpose
decide_request end_quarantine find_condition forecast is_canonical is_forced is_provisioned is_well_formed
live_tenants owns proposals quarantined same_for_provider selects tenant_of written }
methods! { allotment_core::requests::Aggregated: resolved }
fields! { allotment_core::requests::Aggregated: dedicated deletion_policy demands idle_grace namespace overridden
profiles strategy version version_text wishes_lost }
variants! { allotment_core::requests::Contradiction: Conflicting Impossible }
fields! { allotment_core::requests::Demand: expression optional resolved weight written }
methods! { allotment_core::requests::Said: written }
fields! { allotment_core::requests::Said: kind message reason status }
variants! { allotment_core::requests::Constancy: Always Depends Never }
methods! { allotment_core::requests::Equivalences: canonical }
methods! { allotment_core::requests::Expression: constancy holds of }
variants! { allotment_core::requests::Expression: And Not Or Trait Xor }
methods! { allotment_core::requests::Findings: is_empty listed omitted }
variants! { allotment_core::requests::Forecast: Granted Kept Lost NewCluster Refused Waiting }
methods! { allotment_core::requests::ClusterPlan: write }
variants! { allotment_core::requests::ClusterPlan: AddFinalizer Delete Done FollowPurposes MarkDraining MarkIdle
MarkUsed NoteLost ReleaseOrphan RemoveFinalizer WriteStatus }
fields! { allotment_core::requests::ConfirmAbsent: request uid }
methods! { allotment_core::requests::Plan: chooses write }
variants! { allotment_core::requests::Plan: AddFinalizer CreateCluster CreateGrant DeleteGrant Done RecordBinding
RecordClusterName ReleaseRoom RemoveFinalizer TakeRoom WriteGrantStatus WriteStatus }
methods! { allotment_core::requests::PurposePlan: write }
variants! { allotment_core::requests::PurposePlan: CreateSpare Done RecordSpareName WriteStatus }
methods! { allotment_core::requests::QueueOrder: key of }
methods! { allotment_core::requests::Rank: new_ones of waiting_before }
variants! { allotment_core::requests::Placement: Existing New None }
fields! { allotment_core::requests::Refusal: findings message reason }
methods! { allotment_core::requests::Step: requests write }
variants! { allotment_core::requests::Step: Alone TakeOver TakeRoom }
fields! { allotment_core::requests::Due: access clusters purposes requests }
variants! { allotment_core::requests::Object: Access Cluster Equivalence Grant Namespace Policy Provider Purpose Request
}
variants! { allotment_core::requests::ObjectKind: Access Cluster Equivalence Grant Namespace Policy Provider Purpose
Request }
methods! { allotment_core::requests::Snapshot: apply cluster clusters_of_provider delete equivalences grant
has_namespace new offers_deprecated place provider publishes publishes_profile_of purpose rank request reset resolve
take_due turn waiting was_refused with_provisioning_deadline with_standing_for_all }
variants! { allotment_core::requests::Fate: Granted Refused Undecided }
variants! { allotment_core::requests::NotCarriedOut: Changed Unreadable }
methods! { allotment_core::requests::Trial: ask carry_out drain fate made new put run snapshot stop_provider }
variants! { allotment_core::requests::Unending: Steps Write }
fields! { allotment_core::requests::Chosen: deprecated text version }
methods! { allotment_core::requests::Offer: choose is_deprecated of }
methods! { allotment_core::requests::Version: components has_suffix is_full matches parse }
items! { allotment_core::write: Body Kind ObjectKey Write merge_apply merge_diff }
methods! { allotment_core::write::ObjectKey: of parse }
fields! { allotment_core::write::ObjectKey: name namespace }
methods! { allotment_core::write::Kind: api_version as_str plural }
variants! { allotment_core::write::Kind: AccessRequest Cluster ClusterProvider ClusterRequest ClusterRequestGrant
Purpose }
methods! { allotment_core::write::Body: as_str to_value }
variants! { allotment_core::write::Write: Apply ApplyStatus Create Delete Patch PatchStatus }
