//! Public items of `allotment-landscape` 0.1.

items! { allotment_landscape: Beside BesideConfig CONTROLLERS Config LEASE Landscape LandscapeError Planes PlanesConfig
client_of webhook }
items! { allotment_landscape::webhook: Authority MUTATE_PATH Stage VALIDATE_PATH WEBHOOK_AUTHORITY Webhook
WebhookAddress is_due }
methods! { allotment_landscape::webhook::Authority: fingerprint issue }
methods! { allotment_landscape::webhook::WebhookAddress: server_name }
variants! { allotment_landscape::webhook::WebhookAddress: Service Url }
variants! { allotment_landscape::webhook::Stage: Mutate Validate }
methods! { allotment_landscape::webhook::Webhook: answer }
methods! { allotment_landscape::Beside: authority candidate check_kinds connect guarded install install_webhooks keep
missing_rights namespaces rest run_controllers stand_by user webhook }
fields! { allotment_landscape::BesideConfig: address client environment identity keys seams settings }
fields! { allotment_landscape::Config: authority created keys programs seams service_account_key store url }
methods! { allotment_landscape::Landscape: client ensure keep_controllers serve server start_controllers with_runner }
variants! { allotment_landscape::LandscapeError: Call Foreign ForeignCatalog Keys Manifest Nobody Serve Wait }
methods! { allotment_landscape::Planes: providers serve server set_controllers }
fields! { allotment_landscape::PlanesConfig: created home keys programs root_ca_pem seams store url }
