//! Public items of `allotment-store` 0.1.

items! { allotment_store: EVENT_COST Embedded Entry Event EventKind Expect Faults FileWriter Files HistoryLimits Key
ListQuery Losses Memory Observer OpenError Options Outcome Page Repair Report Resource Revision Scope Seen
SegmentReport Store StoreError Template TemplateEntry Tenant Watch WatchScope Write check plan_repair repair }
methods! { allotment_store::Embedded: close compact ended open open_on read_only report }
fields! { allotment_store::Losses: bytes gaps objects }
variants! { allotment_store::OpenError: Damaged Foreign Format Io Locked Newer TooWide }
fields! { allotment_store::Options: history log_reserve_bytes rest_after snapshot_after_bytes }
fields! { allotment_store::Repair: aside damage jumps_to lost_bytes lost_writes objects revision snapshot }
fields! { allotment_store::Report: history_after objects revision segments snapshot tenants }
fields! { allotment_store::SegmentReport: bytes frames name records torn }
fields! { allotment_store::HistoryLimits: bytes events }
fields! { allotment_store::Key: name namespace resource tenant }
methods! { allotment_store::Resource: as_str new }
fields! { allotment_store::Scope: namespace resource tenant }
methods! { allotment_store::Tenant: as_str is_platform logical platform }
fields! { allotment_store::Faults: compactions delay lost_replies lost_requests stale unavailable }
methods! { allotment_store::Memory: compact new observe set_faults }
variants! { allotment_store::Seen: Dropped Instantiated Object }
methods! { allotment_store::Entry: body body_at body_len has_body has_uid key of plain_body splice }
fields! { allotment_store::Entry: name namespace resource revision }
fields! { allotment_store::Event: entry kind previous revision tenant }
variants! { allotment_store::EventKind: Added Deleted Modified }
variants! { allotment_store::Expect: Absent Revision }
fields! { allotment_store::ListQuery: after at limit scope }
fields! { allotment_store::Outcome: entry revision }
fields! { allotment_store::Page: entries remaining revision }
fields! { allotment_store::Template: entries id }
fields! { allotment_store::TemplateEntry: body name namespace resource }
variants! { allotment_store::WatchScope: All Scope Tenant }
variants! { allotment_store::Write: Delete DropTenant Instantiate Put }
variants! { allotment_store::StoreError: Compacted Conflict Full Future NoTenant ReadOnly Unavailable Unknown }
