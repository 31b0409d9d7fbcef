//! Reports the age of the last backup as a metric.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::backups::{LAST_SUCCESS, MAX_AGE, RECORD_CONFIG_MAP};
use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_apiserver::server::ApiServer;
use allotment_core::lifetimes;
use allotment_framework::{Tasks, with_timeout};
use allotment_machinery::sync::IgnorePoison as _;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client};
use prometheus_client::encoding::prometheus_text;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

/// The platform may read single ConfigMaps, but not always watch them.
const READ_INTERVAL: Duration = Duration::from_secs(20);
/// A day, and time for the next backup to finish.
const DEFAULT_MAX_AGE: Duration = Duration::from_hours(26);

/// Adds the metric to those of `server`, and keeps it current until `tasks` stop.
pub(crate) fn watch_age(tasks: &Tasks, platform: Client, server: &ApiServer) {
    let deadline = Arc::new(Mutex::new(None));
    let shown = deadline.clone();
    server.add_metrics(move || render(*shown.lock().ignore_poison()));

    let config_maps = Api::<ConfigMap>::namespaced(platform, SYSTEM_NAMESPACE);
    tasks.spawn(async move {
        loop {
            // After a failed read, the last deadline still holds.
            if let Ok(record) = with_timeout(config_maps.get_opt(RECORD_CONFIG_MAP)).await {
                *deadline.lock().ignore_poison() = record.as_ref().map(deadline_of);
            }
            tokio::time::sleep(READ_INTERVAL).await;
        }
    });
}

/// Returns the Unix time at which the last backup is stale. An invalid value makes it so, and never turns the alert off.
pub(super) fn deadline_of(record: &ConfigMap) -> i64 {
    let field = |key: &str| record.data.as_ref()?.get(key);
    let since = match field(LAST_SUCCESS) {
        Some(time) => time.parse::<Timestamp>().ok(),
        None => record.metadata.creation_timestamp.as_ref().map(|time| time.0),
    };
    let max_age = field(MAX_AGE).map_or(Some(DEFAULT_MAX_AGE), |age| lifetimes::parse(age));

    let since = since.map_or(1, |time| time.as_second());
    since.saturating_add_unsigned(max_age.unwrap_or_default().as_secs())
}

fn render(deadline: Option<i64>) -> String {
    let mut registry = Registry::with_prefix("allot");
    let help = "Time at which the last backup reaches its maximum age, or 0 if no backups are expected";
    registry.register("backup_deadline_timestamp_seconds", help, ConstGauge::new(deadline.unwrap_or(0)));

    let mut text = String::new();
    // Writing into a string cannot fail.
    let _ = prometheus_text::encode(&mut text, &registry);
    text
}
