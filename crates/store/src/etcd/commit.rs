//! Writes. Each one is a single etcd transaction that checks the tenant, the object and the server's locks.

use std::sync::Arc;

use super::barrier::set_passed;
use super::client::CallError;
use super::engine::{Engine, Link, unavailable};
use super::layout::{TOMBSTONE, range};
use super::mirror::Mirror;
use super::proto::{Compare, RequestOp, TxnRequest, TxnResponse};
use crate::history::Change;
use crate::key::is_base;
use crate::shared::Proposal;
use crate::{Entry, Expect, Key, Outcome, Revision, StoreError, Template, Tenant};

/// The comparisons for etcd, the current object, and whether the tenant's template has an object of this name.
type Precondition = (Vec<Compare>, Option<Arc<Entry>>, bool);

/// Maximum number of times that a write is planned. Another attempt is needed only if its precondition fails in etcd
/// and then holds again.
const MAX_ATTEMPTS: usize = 8;

/// The transaction for a write whose precondition holds in the mirror.
struct Plan {
    transaction: TxnRequest,
    /// The object that the write replaces or deletes.
    previous: Option<Arc<Entry>>,
}

impl Engine {
    pub(super) async fn commit(&self, proposal: Proposal) -> Result<Outcome, StoreError> {
        let mut is_current = false;
        for _ in 0..MAX_ATTEMPTS {
            let link = self.link().await?;
            let planned_at = self.shared.revision();
            match self.plan(&proposal) {
                Ok(Some(Plan { transaction, previous })) => {
                    let response = self.submit(&link, transaction, &proposal, planned_at).await?;
                    let caught_up = self.catch_up(&link, response.header.revision).await;
                    if response.succeeded {
                        caught_up.map_err(|_| unknown("etcd applied the write, but this server has not seen it"))?;
                        return Ok(outcome(proposal, previous, link.meta.revision(response.header.revision)));
                    }
                    caught_up?;
                }
                // Only a current mirror can reject a write or find it unnecessary.
                Ok(None) if is_current => return Ok(Outcome { revision: self.shared.revision(), entry: None }),
                Err(error) if is_current => return Err(error),
                Ok(None) | Err(_) => self.read_barrier().await?,
            }
            is_current = true;
        }
        Err(unavailable("the object changes too often"))
    }

    /// Sends a transaction, which also requires this server to still hold its locks.
    async fn submit(
        &self,
        link: &Link,
        mut transaction: TxnRequest,
        proposal: &Proposal,
        planned_at: Revision,
    ) -> Result<TxnResponse, StoreError> {
        let fence = self.fence();
        if let Some(fence) = &fence {
            transaction.compare.push(Compare::exists(fence.key()));
            transaction.failure.push(RequestOp::count(fence.key()));
        }
        let result = link.client.call(transaction).await;
        let is_fenced_off = result.as_ref().is_ok_and(|response| {
            response.responses.iter().filter_map(|response| response.range.as_ref()).any(|range| range.count == 0)
        });
        if is_fenced_off {
            return Err(unavailable("this server lost a lock, for example because it was paused"));
        }
        if let Some(fence) = fence.filter(|_| !matches!(result, Err(CallError::Interrupted(_)))) {
            fence.complete();
        }
        match result {
            Ok(response) => Ok(response),
            Err(CallError::Interrupted(error)) => {
                tracing::warn!(%error, "a write to etcd was interrupted");
                Err(unknown("etcd did not confirm the write"))
            }
            Err(error @ CallError::NoSpace) => {
                // etcd reports this error even for the write that it applied when it reached the quota.
                set_passed(false);
                let error = self.not_written(&error);
                let is_rejected = self.read_barrier().await.is_ok() && !self.may_have_changed(proposal, planned_at);
                Err(if is_rejected { error } else { unknown("etcd reached its quota during the write") })
            }
            Err(error) => Err(self.not_written(&error)),
        }
    }

    /// Returns whether any write after `revision` may have changed the target of `proposal`.
    fn may_have_changed(&self, proposal: &Proposal, revision: Revision) -> bool {
        let (tenant, key) = match proposal {
            Proposal::Put { key, .. } | Proposal::Delete { key, .. } => (&key.tenant, Some(key)),
            Proposal::Instantiate { tenant, .. } | Proposal::DropTenant { tenant } => (tenant, None),
        };
        let state = self.shared.read();
        state.history.compact_revision() > revision.0
            || state.history.since(revision.0).filter_map(|(_, change)| change).any(|change| match change {
                Change::Object(event) => key == Some(&event.entry.key(&event.tenant)),
                Change::Instantiated(changed, _) | Change::Dropped(changed) => changed == tenant,
            })
    }

    /// Checks a write against the mirror. Returns `None` for a no-op.
    fn plan(&self, proposal: &Proposal) -> Result<Option<Plan>, StoreError> {
        let (compare, success) = self.guard_bases(proposal)?;
        let mut plan = self.plan_write(proposal)?;
        if let Some(Plan { transaction, .. }) = &mut plan {
            transaction.compare.extend(compare);
            transaction.success.extend(success);
        }
        Ok(plan)
    }

    /// Checks the rules of bases against the mirror. Returns what a transaction needs so that they hold in etcd too.
    fn guard_bases(&self, proposal: &Proposal) -> Result<(Option<Compare>, Option<RequestOp>), StoreError> {
        let mirror = self.mirror();
        self.shared.read().check_bases(proposal)?;
        Ok(match proposal {
            Proposal::Put { key: Key { tenant, .. }, .. } | Proposal::DropTenant { tenant } if tenant.is_base() => {
                let copied_at = mirror.tenants.get(tenant).map_or(0, |base| base.copied_at);
                (Some(Compare::modified_at(self.layout.copied(tenant), copied_at)), None)
            }
            Proposal::Instantiate { template, .. } if is_base(&template.id) => {
                let base = Tenant::logical(&template.id);
                (Some(Compare::exists(self.layout.tenant(&base))), Some(RequestOp::put(self.layout.copied(&base), "")))
            }
            _ => (None, None),
        })
    }

    fn plan_write(&self, proposal: &Proposal) -> Result<Option<Plan>, StoreError> {
        let tenant_wide = |transaction| Plan { transaction, previous: None };
        match proposal {
            Proposal::Put { key, expect, body } => {
                let (compare, previous, _) = self.precondition(key, *expect)?;
                let object = self.layout.object(key);
                let value = self.layout.encode_object(&object, &key.resource, body);
                Ok(Some(Plan { transaction: TxnRequest::new(compare, vec![RequestOp::put(object, value)]), previous }))
            }
            Proposal::Delete { key, expect, last } => {
                let (compare, previous, in_template) = self.precondition(key, Expect::Revision(*expect))?;
                let object = self.layout.object(key);
                let final_state = last.as_ref().map(|last| {
                    let value = self.layout.encode_object(&self.layout.final_state(), &key.resource, last);
                    RequestOp::put(self.layout.final_state(), value)
                });
                let removal = if in_template { RequestOp::put(object, TOMBSTONE) } else { RequestOp::delete(object) };
                let operations = final_state.into_iter().chain([removal]).collect();
                Ok(Some(Plan { transaction: TxnRequest::new(compare, operations), previous }))
            }
            Proposal::Instantiate { tenant, template } => {
                let mirror = self.mirror();
                Ok((!mirror.tenants.contains_key(tenant)).then(|| tenant_wide(self.create(&mirror, tenant, template))))
            }
            Proposal::DropTenant { tenant } => {
                let (start, end) = range(self.layout.tenant(tenant));
                let transaction =
                    TxnRequest::new(vec![Compare::exists(start.clone())], vec![RequestOp::delete_range(start, end)]);
                Ok(self.mirror().tenants.contains_key(tenant).then(|| tenant_wide(transaction)))
            }
        }
    }

    /// Checks `expect` against the mirror. Returns the same check for etcd.
    fn precondition(&self, key: &Key, expect: Expect) -> Result<Precondition, StoreError> {
        let tenant = self.layout.tenant(&key.tenant);
        let object = self.layout.object(key);
        let mirror = self.mirror();
        let record =
            mirror.tenants.get(&key.tenant).ok_or_else(|| StoreError::NoTenant { tenant: key.tenant.clone() })?;
        let original = record.template.objects(&key.resource).and_then(|all| all.get((&key.namespace, &key.name)));
        let current = self.shared.get(key);
        if expect != current.as_ref().map_or(Expect::Absent, |entry| Expect::Revision(entry.revision)) {
            return Err(StoreError::Conflict { current });
        }
        // An object of the template has no key until it is changed or deleted.
        let unchanged = match (expect, original) {
            (Expect::Absent, None) => Compare::absent(object),
            (Expect::Absent, Some(_)) => Compare::has_value(object, TOMBSTONE),
            (Expect::Revision(revision), Some(original)) if original.revision == revision => Compare::absent(object),
            (Expect::Revision(revision), _) => Compare::modified_at(object, mirror.meta.etcd_revision(revision)),
        };
        Ok((vec![Compare::modified_at(tenant, record.created_at), unchanged], current, original.is_some()))
    }

    /// Returns the transaction that creates a tenant, and stores its template on first use.
    fn create(&self, mirror: &Mirror, tenant: &Tenant, template: &Template) -> TxnRequest {
        let tenant = self.layout.tenant(tenant);
        let key = self.layout.template(&template.id);
        let mut transaction = TxnRequest::new(vec![Compare::absent(tenant.clone())], Vec::new());
        if !is_base(&template.id) && !mirror.templates.contains_key(&template.id) {
            transaction.compare.push(Compare::absent(key.clone()));
            transaction.success.push(RequestOp::put(key.clone(), self.layout.encode_template(&key, template)));
        }
        transaction.success.push(RequestOp::put(tenant, template.id.clone()));
        transaction
    }
}

fn outcome(proposal: Proposal, previous: Option<Arc<Entry>>, revision: Revision) -> Outcome {
    let written = match proposal {
        Proposal::Put { key, body, .. } => Some((key, body)),
        Proposal::Delete { key, last, .. } => {
            last.or_else(|| previous.map(|entry| entry.body.content(entry.revision))).map(|body| (key, body))
        }
        Proposal::Instantiate { .. } | Proposal::DropTenant { .. } => None,
    };
    let entry = written.map(|(Key { resource, namespace, name, .. }, body)| {
        Arc::new(Entry { resource, namespace, name, revision, body: body.at(revision) })
    });
    Outcome { revision, entry }
}

/// Returns [`StoreError::Unknown`]. The caller's next read must contact etcd to learn the outcome.
fn unknown(reason: &str) -> StoreError {
    set_passed(false);
    StoreError::Unknown { reason: reason.into() }
}
