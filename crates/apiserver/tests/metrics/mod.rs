//! The values of the server's metrics. The end-to-end suite checks their format with promtool.

use std::collections::BTreeMap;

use allotment_machinery::json::Value;
use http_body_util::BodyExt as _;

use super::fixture::Fixture;
use super::{CONFIG_MAPS, config_map};

async fn series(fixture: &Fixture) -> BTreeMap<String, f64> {
    parse(&fixture.server.render_metrics().await)
}

async fn get(fixture: &Fixture, path: &str) -> String {
    let response = fixture.raw(fixture.request("GET", path, &Value::Null)).await;
    assert_eq!(response.status(), 200, "{path}");
    String::from_utf8_lossy(&response.into_body().collect().await.expect("a body").to_bytes()).into_owned()
}

fn parse(text: &str) -> BTreeMap<String, f64> {
    let samples = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.rsplit_once(' '));
    samples.map(|(name, value)| (name.to_owned(), value.parse().expect("a number"))).collect()
}

#[tokio::test]
async fn counts_requests_and_storage_with_a_fixed_set_of_series() {
    let fixture = Fixture::new().await;
    let before = series(&fixture).await;
    fixture.tenant("a").await;
    fixture.create(&format!("/clusters/a{CONFIG_MAPS}"), config_map("m", &"x".repeat(500_000))).await;
    fixture.get(&format!("{CONFIG_MAPS}/missing")).await;
    let mut anonymous = fixture.request("BREW", "/coffee", &Value::Null);
    anonymous.extensions_mut().clear();
    fixture.execute(anonymous).await;

    let after = series(&fixture).await;
    assert!(after.keys().eq(before.keys()));
    for (name, value) in [
        (r#"apiserver_request_total{verb="create",code="2xx"}"#, 1.0),
        (r#"apiserver_request_total{verb="get",code="4xx"}"#, 1.0),
        (r#"apiserver_request_total{verb="other",code="4xx"}"#, 1.0),
        (r#"apiserver_request_duration_seconds_count{verb="create"}"#, 1.0),
        (r#"apiserver_request_rejections_total{reason="Unauthorized"}"#, 1.0),
        ("apiserver_current_inflight_requests", 0.0),
        ("apiserver_tenants", 2.0),
        ("apiserver_store_writable", 1.0),
    ] {
        assert_eq!(after.get(name), Some(&value), "{name} in {after:#?}");
    }
    let size = |owner: &str| after[&format!("apiserver_store_size_bytes{{owner=\"{owner}\"}}")];
    assert!(size("clusters") > 500_000.0 && size("platform") < 500_000.0, "{after:#?}");
}

#[tokio::test]
async fn logical_cluster_reports_only_its_own_figures() {
    let fixture = Fixture::new().await;
    fixture.tenant("a").await;
    fixture.tenant("b").await;
    fixture.create(&format!("/clusters/a{CONFIG_MAPS}"), config_map("m", &"x".repeat(500_000))).await;
    for (cluster, is_used) in [("a", true), ("b", false)] {
        let series = parse(&get(&fixture, &format!("/clusters/{cluster}/metrics")).await);
        assert_eq!(series[r#"apiserver_request_total{verb="create",code="2xx"}"#], f64::from(u8::from(is_used)));
        assert_eq!(series["apiserver_store_size_bytes"] > 500_000.0, is_used);
        assert_eq!(series.keys().filter(|name| !name.starts_with("apiserver_request_total")).count(), 2, "{series:#?}");
    }
    let checks = parse(&get(&fixture, "/clusters/a/metrics/slis").await);
    assert_eq!(checks[r#"kubernetes_healthcheck{name="store",type="readyz"}"#], 1.0);
    assert_eq!(get(&fixture, "/clusters/a/readyz/etcd").await, "ok");
}
