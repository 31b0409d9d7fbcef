//! Public items of `allotment-admission` 0.1.

items! { allotment_admission: Caller Concerns Config Denial Operation Request Reviewed catalog concerns is_watched
review stamp }
items! { allotment_admission::catalog: Case Changes Facts Family Found Lookup Stage Users Write is_judged users_of }
methods! { allotment_admission::catalog::Case: changes is_deletion judge name read read_to_change read_to_complete
status wants }
variants! { allotment_admission::catalog::Stage: Complete Mutate Validate }
fields! { allotment_admission::catalog::Write: caller kind name namespace now object old operation subresource }
methods! { allotment_admission::catalog::Changes: apply is_empty }
fields! { allotment_admission::catalog::Changes: warnings }
methods! { allotment_admission::catalog::Facts: put }
methods! { allotment_admission::catalog::Family: of }
fields! { allotment_admission::catalog::Family: children shoots unread }
variants! { allotment_admission::catalog::Found: Allowed Family Private Profile Unread Users }
variants! { allotment_admission::catalog::Lookup: Allowed AllowedBySource Family Private Profile Users }
fields! { allotment_admission::Caller: groups uid username }
fields! { allotment_admission::Concerns: review stamp }
fields! { allotment_admission::Config: platform_users }
variants! { allotment_admission::Denial: Forbidden Invalid }
variants! { allotment_admission::Operation: Create Delete Update }
fields! { allotment_admission::Request: caller dry_run group kind name namespace now object old_object operation
resource subresource }
fields! { allotment_admission::Reviewed: object warnings }
