//! The values of the server's metrics. The end-to-end suite checks their format with promtool.

use allotment_machinery::json::Value;

use super::fixture::Fixture;
use super::{CONFIG_MAPS, config_map};

async fn series(fixture: &Fixture) -> std::collections::BTreeMap<String, f64> {
    let text = fixture.server.render_metrics().await;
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
