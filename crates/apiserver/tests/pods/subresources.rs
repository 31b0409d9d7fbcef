//! The subresources of workloads in a tenant that runs no Pods.

use allotment_machinery::json;

use super::{PODS, pod, start};

const CORE: &str = "/api/v1/namespaces/default";

#[tokio::test]
async fn logs_and_service_proxies_check_their_requests() {
    let fixture = start(|_| {}).await;
    fixture.create(PODS, pod(json!({"name": "a"}), "")).await;
    let service = json!({"metadata": {"name": "web"}, "spec": {"ports": [{"port": 80}]}});
    fixture.create(&format!("{CORE}/services"), service).await;
    for (path, code) in [
        ("pods/a/log?sinceTime=yesterday", 400),
        ("pods/a/log?stream=Stdout", 422),
        ("services/https:web:80/proxy/a", 503),
        ("services/missing/proxy/", 404),
    ] {
        assert_eq!(fixture.get(&format!("{CORE}/{path}")).await.code, code, "{path}");
    }
    assert!(fixture.get("/api/v1").await.body.to_string().contains("services/proxy"));
}

#[tokio::test]
async fn scale_has_table_columns() {
    let fixture = start(|_| {}).await;
    let spec = json!({"replicas": 3, "template": (pod(json!({"labels": {"app": "web"}}), ""))});
    fixture.create(&format!("{CORE}/replicationcontrollers"), json!({"metadata": {"name": "web"}, "spec": spec})).await;
    let mut request = fixture.request("GET", &format!("{CORE}/replicationcontrollers/web/scale"), &json::Value::Null);
    request.headers_mut().insert("accept", "application/json;as=Table;v=v1;g=meta.k8s.io".parse().expect("a header"));
    let table = fixture.execute(request).await.body.to_string();
    assert!(table.contains(r#""cells":["web",3,0,"0s"]"#) && table.contains("Desired"), "{table}");
}
