//! Finds the webhooks of a new copy whose Pods have not started again. Until then, the writes that they check fail.
//!
//! A copy has its source's Pods from the start. A webhook without any was not served there either, and is ignored.

use std::collections::BTreeSet;

use allotment_machinery::json::Value;
use allotment_store::{ListQuery, Resource, Scope, StoreError, Tenant};
use allotment_workloads::{Fields as _, Kind, Object, is_finished};
use tokio::task::yield_now;

use crate::names::Source;
use crate::replica::{Sources, parse};

/// The resources that configure webhooks. CRDs are last, because they are large.
const RESOURCES: [(&str, &str); 3] = [
    ("mutatingwebhookconfigurations", "admissionregistration.k8s.io"),
    ("validatingwebhookconfigurations", "admissionregistration.k8s.io"),
    ("customresourcedefinitions", "apiextensions.k8s.io"),
];

/// Returns a message about the first webhook that has Pods, but no ready one.
pub(crate) async fn find_unready(sources: &Sources, tenant: &Tenant) -> Result<Option<String>, StoreError> {
    let mut checked = BTreeSet::new();
    for (plural, group) in RESOURCES {
        let scope = Scope { tenant: tenant.clone(), resource: Resource::new(plural, group), namespace: None };
        for entry in sources.0.list(ListQuery { scope, at: None, after: None, limit: 0 }).await?.entries {
            let mut services = services_of(&entry.body());
            services.retain(|service| checked.insert(service.clone()));
            for service in services {
                if let Some(cause) = check_service(sources, tenant, &service).await? {
                    return Ok(Some(format!("waiting for the webhook of {}: {cause}", entry.name)));
                }
                yield_now().await;
            }
            yield_now().await;
        }
    }
    Ok(None)
}

/// Returns the Services that a stored webhook configuration or CRD calls.
fn services_of(body: &[u8]) -> Vec<Source> {
    let may_call = std::str::from_utf8(body).is_ok_and(|text| text.contains("\"clientConfig\""));
    let Some(object) = may_call.then_some(body).and_then(parse) else { return Vec::new() };
    let webhooks = object.list("webhooks").iter().chain([object.field("spec.conversion.webhook")]);
    let services = webhooks.map(|webhook| webhook.field("clientConfig.service")).filter(|service| !service.is_null());
    services.map(|service| Source::new(Kind::Service, service.text("namespace"), service.text("name"))).collect()
}

/// Describes a Pod of the Service, unless one is ready or it has none.
async fn check_service(sources: &Sources, tenant: &Tenant, key: &Source) -> Result<Option<String>, StoreError> {
    let Some(service) = sources.get(tenant, key).await? else { return Ok(None) };
    let Some(selector) = service.map("spec.selector").filter(|selector| !selector.is_empty()) else { return Ok(None) };
    let (entries, mut cause) = (sources.entries(tenant, Kind::Pod, Some(&key.namespace)).await?, None);
    for pod in entries.iter().filter_map(|entry| parse(&entry.body())) {
        let is_selected = selector.iter().all(|(key, value)| pod.field("metadata.labels").get(key) == Some(value));
        if !is_selected || is_finished(&pod) || pod.is_terminating() {
            continue;
        }
        if pod.is("Ready") || (service.flag("spec.publishNotReadyAddresses") && pod.text("status.phase") == "Running") {
            return Ok(None);
        }
        cause.get_or_insert_with(|| format!("Pod {}/{} is not ready ({})", pod.namespace(), pod.name(), reason(&pod)));
    }
    Ok(cause)
}

/// Returns the most specific reason in a Pod's status.
fn reason(pod: &Object) -> &str {
    let containers = pod.list("status.initContainerStatuses").iter().chain(pod.list("status.containerStatuses"));
    let states = containers.map(|status| status.field("state.waiting")).chain(pod.list("status.conditions"));
    states.filter_map(|state| state.get("reason")).find_map(Value::as_str).unwrap_or(pod.text("status.phase"))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use allotment_machinery::json;
    use allotment_machinery::object::Encoded;
    use allotment_store::{Memory, Store as _, Template, TemplateEntry, Write};

    use super::*;

    /// Checks a cluster whose object of `resource` calls a Service, and whose only Pod has this label and status.
    async fn check(resource: (&str, &str), caller: &Value, app: &str, status: &Value) -> Option<String> {
        let objects = [
            (resource, "", caller.clone()),
            (("services", ""), "n", json!({"spec": {"selector": {"app": "hook"}}})),
            (("pods", ""), "n", json!({"metadata": {"labels": {"app": app}}, "status": (status.clone())})),
        ];
        let entries = objects.map(|((plural, group), namespace, mut object)| {
            for (field, value) in [("namespace", namespace), ("name", "a"), ("uid", plural)] {
                object.set_entry("metadata", field, value);
            }
            let body = Encoded::of(object.as_object().unwrap()).unwrap();
            TemplateEntry {
                resource: Resource::new(plural, group),
                namespace: namespace.into(),
                name: "a".into(),
                body,
            }
        });
        let (store, tenant) = (Memory::default(), Tenant::logical("t"));
        let template = Arc::new(Template { id: "t".into(), entries: entries.into() });
        store.commit(Write::Instantiate { tenant: tenant.clone(), template }).await.unwrap();
        find_unready(&Sources(Arc::new(store)), &tenant).await.unwrap()
    }

    #[tokio::test]
    async fn reports_a_webhook_until_one_of_its_pods_is_ready() {
        let webhook = || json!({"clientConfig": {"service": {"namespace": "n", "name": "a"}}});
        let admission = json!({"webhooks": [(webhook())]});
        let conversion = json!({"spec": {"conversion": {"webhook": (webhook())}}});
        let stuck = json!({"containerStatuses": [{"state": {"waiting": {"reason": "ImagePullBackOff"}}}]});
        let ready = json!({"conditions": [{"type": "Ready", "status": "True"}]});
        for (resource, caller) in RESOURCES.into_iter().zip([&admission, &admission, &conversion]) {
            let expected = "waiting for the webhook of a: Pod n/a is not ready (ImagePullBackOff)";
            assert_eq!(check(resource, caller, "hook", &stuck).await.as_deref(), Some(expected));
            assert_eq!(check(resource, caller, "hook", &ready).await, None);
            assert_eq!(check(resource, caller, "other", &stuck).await, None);
        }
    }
}
