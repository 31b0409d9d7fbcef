//! Public items of `allotment-controllers` 0.1.

items! { allotment_controllers: Controllers Settings frame kubeconfig_fault observe providers runtimes start
take_prefixes_out }
items! { allotment_controllers::frame: Acquired Alarm Anew Candidate Change Holdings Kept Lane Mended Mirror Next
ObjectKey Pace Queue Reconcile ReconcileError Seams Synced Tasks Term TermEnded Troubles Whole Writer Written advice
chain execute follow follow_paged is_conflict is_gone keep tell warn_of work }
methods! { allotment_controllers::frame::Alarm: rung why }
methods! { allotment_controllers::frame::Anew: after }
variants! { allotment_controllers::frame::Written: Access Cluster Grant Provider Purpose Request }
variants! { allotment_controllers::frame::Acquired: Elsewhere Stopped Term }
methods! { allotment_controllers::frame::Candidate: acquire holding new not_before }
methods! { allotment_controllers::frame::Pace: new }
methods! { allotment_controllers::frame::Term: guard keep release }
methods! { allotment_controllers::frame::Seams: now until }
fields! { allotment_controllers::frame::Seams: clock entropy }
methods! { allotment_controllers::frame::Tasks: alarm part ringing stop stopping }
methods! { allotment_controllers::frame::Troubles: again }
methods! { allotment_controllers::frame::Synced: reached wait }
methods! { allotment_controllers::frame::Kept: object }
variants! { allotment_controllers::frame::Kept: Made Mended Same }
fields! { allotment_controllers::frame::Mended: after before members }
methods! { allotment_controllers::frame::Whole: differs keep mend }
fields! { allotment_controllers::frame::Whole: manager members object }
variants! { allotment_controllers::frame::Next: After Change }
variants! { allotment_controllers::frame::ReconcileError: Api Behind NoToken Provider Restless Runner Slow Taken }
methods! { allotment_controllers::frame::Writer: new }
items! { allotment_controllers::providers: AdminAccess AsConfig Config ConfigSettings Deployments Directory EXISTING
Endpoint Health KIND KubeconfigFault LOCAL Looked Nowhere OfferedProfile OfferedVersion Offers Order Outside
Provider ProviderError Providers Readiness Removal RunOrder Runner RunnerError Told existing kind local }
items! { allotment_controllers::providers::existing: Existing }
methods! { allotment_controllers::providers::existing::Existing: new }
items! { allotment_controllers::providers::kind: Kind MOST_OUTPUT NoPrograms ProgramError Programs Ran }
variants! { allotment_controllers::providers::kind::ProgramError: NotFound NotRun TooSlow }
fields! { allotment_controllers::providers::kind::Ran: stderr stdout success }
methods! { allotment_controllers::providers::kind::Kind: new }
items! { allotment_controllers::providers::local: Local }
methods! { allotment_controllers::providers::local::Local: new }
fields! { allotment_controllers::providers::Config: name provider settings }
variants! { allotment_controllers::providers::ConfigSettings: Existing Kind Local }
methods! { allotment_controllers::providers::Directory: admin_access by_package keeps_prefixes new of_cluster order
packages with_runner }
variants! { allotment_controllers::providers::KubeconfigFault: NoClient NotInline TooLong Unreadable Wrong }
methods! { allotment_controllers::providers::Deployments: new }
fields! { allotment_controllers::providers::RunOrder: package provider pull_secrets }
fields! { allotment_controllers::providers::RunnerError: provider source what }
methods! { allotment_controllers::providers::Providers: new }
methods! { allotment_controllers::providers::Order: of }
fields! { allotment_controllers::providers::Order: config forced going name namespace profile provider uid version }
fields! { allotment_controllers::providers::Endpoint: certificate_authority server tls_server_name }
fields! { allotment_controllers::providers::AdminAccess: client endpoint shortest_token_secs }
variants! { allotment_controllers::providers::ProviderError: Absent Api Kubeconfig Pki Record Runtime Tool Unanswered
Unreachable }
fields! { allotment_controllers::providers::OfferedVersion: deprecated version }
fields! { allotment_controllers::providers::OfferedProfile: config max_clusters name oidc traits versions }
fields! { allotment_controllers::providers::Offers: profiles settled unusable }
fields! { allotment_controllers::providers::Looked: again changed }
items! { allotment_controllers::runtimes: logical }
items! { allotment_controllers::runtimes::logical: LogicalRuntime PLANES_NAMESPACE Tenant TenantError Tenants }
fields! { allotment_controllers::runtimes::logical::Tenant: authority cluster cluster_uid home id service_account_key
version }
fields! { allotment_controllers::runtimes::logical::TenantError: message }
methods! { allotment_controllers::runtimes::logical::LogicalRuntime: admin_access ensure new observe remove }
methods! { allotment_controllers::Controllers: first_turns_are_done is_idle is_synced panics synced }
fields! { allotment_controllers::Settings: access_token_lifetime provisioning_deadline without_catalog }
