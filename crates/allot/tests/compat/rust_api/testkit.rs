//! Public items of `allotment-testkit` 0.1.

items! { allotment_testkit: campaign client compare generate issuer kubernetes ours ports run scenario sequence shrink
target }
items! { allotment_testkit::campaign: Finding Plan Report run }
fields! { allotment_testkit::campaign::Plan: areas count first jobs rules seed shrink }
fields! { allotment_testkit::campaign::Finding: number parting sequence times }
fields! { allotment_testkit::campaign::Report: deliberate findings same unsteady }
items! { allotment_testkit::client: Call Client Reply Watch }
fields! { allotment_testkit::client::Call: body headers method path }
methods! { allotment_testkit::client::Reply: header json value }
fields! { allotment_testkit::client::Reply: body headers status }
methods! { allotment_testkit::client::Client: get new send target watch }
methods! { allotment_testkit::client::Watch: count events }
fields! { allotment_testkit::client::Watch: reply }
items! { allotment_testkit::compare: Difference Rules }
methods! { allotment_testkit::compare::Difference: place }
fields! { allotment_testkit::compare::Difference: ours path theirs }
fields! { allotment_testkit::compare::Rules: managed_fields }
items! { allotment_testkit::generate: AREAS sequence }
items! { allotment_testkit::issuer: Issuer }
methods! { allotment_testkit::issuer::Issuer: apiserver_flags forged start token url }
fields! { allotment_testkit::issuer::Issuer: client_id }
items! { allotment_testkit::kubernetes: Kubernetes Options }
methods! { allotment_testkit::kubernetes::Kubernetes: api_server_id check dir kill_apiserver kubeconfig
restart_apiserver start target }
fields! { allotment_testkit::kubernetes::Options: controllers dir durable flags programs quotas }
items! { allotment_testkit::ours: Ours }
methods! { allotment_testkit::ours::Ours: start stop target }
items! { allotment_testkit::ports: unused }
items! { allotment_testkit::run: Bench Outcome Parting }
variants! { allotment_testkit::run::Outcome: Deliberate Parted Same }
methods! { allotment_testkit::run::Parting: signature }
fields! { allotment_testkit::run::Parting: differences request step }
methods! { allotment_testkit::run::Bench: new run }
items! { allotment_testkit::scenario: describe render }
items! { allotment_testkit::sequence: Body Sequence Step StepKind }
fields! { allotment_testkit::sequence::Sequence: steps }
fields! { allotment_testkit::sequence::Step: body headers id kind method path query }
variants! { allotment_testkit::sequence::StepKind: Request Until Watch }
variants! { allotment_testkit::sequence::Body: Json None Raw }
items! { allotment_testkit::shrink: shrink }
items! { allotment_testkit::target: ADMIN Target }
fields! { allotment_testkit::target::Target: address name tls token }
