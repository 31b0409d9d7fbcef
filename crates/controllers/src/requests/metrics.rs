//! The metrics of requests, access and Clusters. They are counted in the cache at each scrape.

use allotment_api::reasons::{AccessReason, ConditionType, RequestReason, Verdict};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;

use super::cache::State;
use crate::area::{Controllers, Labels};

/// The reason of a request that has no status yet, or whose reason this version does not know.
const UNKNOWN: &str = "Unknown";

/// Adds the current values to `registry`. Adds nothing while the cache is incomplete, because it would count too few.
pub(crate) fn observe(controllers: &Controllers, registry: &mut Registry) {
    let cache = controllers.cache::<State>().filter(|cache| cache.barrier.is_open());
    let Some(state) = cache.and_then(|cache| cache.read_consistent()) else { return };

    let requests = state.requests.iter().map(|(_, request)| request.status.as_ref());
    let requests = count(
        RequestReason::ALL.iter().map(|reason| (reason.verdict(), reason.as_str())).collect(),
        requests.map(|status| status.map(|status| status.reason.as_str())),
    );
    registry.register("cluster_requests", "ClusterRequests, by phase and reason", requests);

    let access = state.access.iter().map(|(_, request)| request.status.as_ref());
    let access = count(
        AccessReason::ALL.iter().map(|reason| (reason.verdict(), reason.as_str())).collect(),
        access.map(|status| status.map(|status| status.reason.as_str())),
    );
    registry.register("access_requests", "AccessRequests, by phase and reason", access);

    let pending = state.requests.iter().filter(|(_, request)| {
        request.status.as_ref().and_then(|status| status.status).is_none_or(|verdict| verdict == Verdict::Pending)
    });
    let created = pending.filter_map(|(_, request)| Some(request.metadata.creation_timestamp.as_ref()?.0.as_second()));
    let help = "Creation time of the oldest pending ClusterRequest, or 0";
    registry.register("oldest_pending_request_timestamp_seconds", help, ConstGauge::new(created.min().unwrap_or(0)));

    let clusters = Family::<Labels<1>, Gauge>::default();
    let [ready, unready] = ["true", "false"].map(|ready| clusters.get_or_create_owned(&[("ready", ready)]));
    for (_, cluster) in state.clusters.iter() {
        let is_ready = cluster.status.as_ref().is_some_and(|status| ConditionType::Ready.is_true(&status.conditions));
        let gauge = if is_ready { &ready } else { &unready };
        gauge.inc();
    }
    registry.register("clusters", "Clusters, by their Ready condition", clusters);
    super::outages::observe(&state, registry);

    if let Some(decisions) = &state.decisions {
        registry.register("decisions", "Grants, denials and revocations", decisions.counts());
    }
}

/// Counts objects by their reason, which implies their phase. Only the `known` reasons become labels, and each has a
/// series even if no object has it.
fn count<'a>(
    known: Vec<(Verdict, &'static str)>,
    reasons: impl Iterator<Item = Option<&'a str>>,
) -> Family<Labels<2>, Gauge> {
    let family = Family::<Labels<2>, Gauge>::default();
    let gauge = |phase: Verdict, reason: &'static str| {
        family.get_or_create_owned(&[("phase", phase.as_str()), ("reason", reason)])
    };
    let unknown = gauge(Verdict::Pending, UNKNOWN);
    let known: Vec<_> = known.into_iter().map(|(phase, reason)| (reason, gauge(phase, reason))).collect();
    for reason in reasons {
        known.iter().find(|(name, _)| Some(*name) == reason).map_or(&unknown, |(_, gauge)| gauge).inc();
    }
    family
}
