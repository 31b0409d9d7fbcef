//! Public items of `allotment-apiserver` 0.1.

items! { allotment_apiserver: ReadinessCheck ResponseBody auth builtin crd listener protobuf registry request server
service status tls }
items! { allotment_apiserver::auth: Access AccessConfig Attributes Decision GROUP_AUTHENTICATED GROUP_MASTERS
GROUP_SERVICE_ACCOUNTS GROUP_UNAUTHENTICATED LocalSubjectAccessReview MintedToken PeerCertificates
SelfSubjectAccessReview SelfSubjectReview SelfSubjectRulesReview ServiceAccountIssuer SubjectAccessReview
TokenRequest TokenReview TokenSpec USER_ANONYMOUS UserInfo bootstrap_policy mint_service_account_token
service_account_user }
methods! { allotment_apiserver::auth::Access: client_authorities service_account_issuer set_client_authorities
set_service_account_issuer }
fields! { allotment_apiserver::auth::AccessConfig: anonymous client_authorities service_accounts static_tokens }
methods! { allotment_apiserver::auth::PeerCertificates: new }
methods! { allotment_apiserver::auth::ServiceAccountIssuer: api_audiences }
fields! { allotment_apiserver::auth::ServiceAccountIssuer: audiences issuer keys }
fields! { allotment_apiserver::auth::MintedToken: expires issued token }
fields! { allotment_apiserver::auth::TokenSpec: audiences lifetime_secs name namespace }
methods! { allotment_apiserver::auth::UserInfo: anonymous in_process is_in is_in_process service_account }
fields! { allotment_apiserver::auth::UserInfo: extra groups name uid }
variants! { allotment_apiserver::auth::Decision: Allow NoOpinion }
fields! { allotment_apiserver::auth::Attributes: request user verb }
items! { allotment_apiserver::builtin: kinds }
items! { allotment_apiserver::crd: CLEANUP_FINALIZER CustomStrategy DefinitionStrategy NamesInUse begin_deletion
establish finish_deletion is_established is_terminating kind_from_definition note_deletion }
fields! { allotment_apiserver::crd::NamesInUse: kinds resources }
items! { allotment_apiserver::listener: Answer Limits Visit serve }
fields! { allotment_apiserver::listener::Limits: body connections first_request handshake idle stalled streams unread }
methods! { allotment_apiserver::listener::Visit: known }
items! { allotment_apiserver::protobuf: ProtobufError decode }
variants! { allotment_apiserver::protobuf::ProtobufError: Embedded Encoding Magic Overflow Tag Time TooDeep TooMany
Truncated UnknownKind WireType }
items! { allotment_apiserver::registry: Column Connect DecodeError Decoded Kind MetadataChecks NameRule Operation
PatchError Published Registry Row Scale Schema Strategy Subresource Subresources Version Warnings }
fields! { allotment_apiserver::registry::Column: description format json_path kind name priority }
methods! { allotment_apiserver::registry::Kind: resource served shown_group }
fields! { allotment_apiserver::registry::Kind: categories connect custom group kind list_kind namespaced plural
short_names singular stored_as strategy versions }
fields! { allotment_apiserver::registry::Scale: label_selector spec_replicas status_replicas }
methods! { allotment_apiserver::registry::Subresource: streams }
fields! { allotment_apiserver::registry::Subresource: connect group_version kind name verbs }
fields! { allotment_apiserver::registry::Subresources: others scale status }
methods! { allotment_apiserver::registry::Version: api_version }
fields! { allotment_apiserver::registry::Version: columns deprecation_warning name schema selectable_fields served
storage subresources verbs }
fields! { allotment_apiserver::registry::DecodeError: at_once message }
fields! { allotment_apiserver::registry::Decoded: unknown }
fields! { allotment_apiserver::registry::PatchError: message }
variants! { allotment_apiserver::registry::Published: Message Nothing Structural }
fields! { allotment_apiserver::registry::MetadataChecks: change core whole }
variants! { allotment_apiserver::registry::Operation: Create Update }
methods! { allotment_apiserver::registry::Registry: custom_kinds find has_builtin_group has_group has_group_version
kinds kinds_of }
methods! { allotment_apiserver::registry::Row: api_version version }
fields! { allotment_apiserver::registry::Row: kind }
methods! { allotment_apiserver::registry::Warnings: is_full push }
items! { allotment_apiserver::request: RequestInfo }
methods! { allotment_apiserver::request::RequestInfo: parse }
fields! { allotment_apiserver::request::RequestInfo: group has_surplus is_resource name names_object namespace path
resource subresource verb version }
items! { allotment_apiserver::server: AdmissionOperation AdmissionRequest AdmissionTurn ApiServer Context
InProcessAdmission ServerConfig TenantConfig TenantState WeakApiServer bootstrap_template }
variants! { allotment_apiserver::server::AdmissionOperation: Connect Create Delete Update }
fields! { allotment_apiserver::server::AdmissionRequest: dry_run group kind name namespace object old operation resource
subresource tenant user version }
methods! { allotment_apiserver::server::Context: new }
fields! { allotment_apiserver::server::Context: info manager server tenant user }
fields! { allotment_apiserver::server::TenantConfig: access root_ca_pem server_url template tenant version }
methods! { allotment_apiserver::server::TenantState: registry set_registry }
fields! { allotment_apiserver::server::TenantState: access root_ca_pem server_url tenant version }
fields! { allotment_apiserver::server::ServerConfig: admission builtin clock entropy readiness store }
methods! { allotment_apiserver::server::ApiServer: admission broken clock downgrade ensure_tenant entropy remove_tenant
start stop stopping store tasks tenant tenants }
methods! { allotment_apiserver::server::WeakApiServer: upgrade }
items! { allotment_apiserver::service: ApiService ConnectionTenant }
methods! { allotment_apiserver::service::ApiService: new }
items! { allotment_apiserver::status: About ApiError Cause Details }
methods! { allotment_apiserver::status::ApiError: already_exists conflict forbidden invalid method_not_allowed not_found
to_value unauthorized unknown_resource }
fields! { allotment_apiserver::status::ApiError: code details message reason }
fields! { allotment_apiserver::status::Details: causes continue_token group kind name retry_after_seconds uid }
fields! { allotment_apiserver::status::Cause: field message reason }
fields! { allotment_apiserver::status::About: group name resource }
items! { allotment_apiserver::tls: Peer ServingCertificates TENANT_DOMAIN TlsError server_config tenant_of_server_name }
variants! { allotment_apiserver::tls::TlsError: Certificate Configuration }
methods! { allotment_apiserver::tls::ServingCertificates: new remove_tenant set_platform set_tenant }
methods! { allotment_apiserver::tls::Peer: of }
fields! { allotment_apiserver::tls::Peer: certificates tenant }
methods! { allotment_apiserver::ResponseBody: empty }
