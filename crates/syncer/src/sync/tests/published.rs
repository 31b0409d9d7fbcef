//! Protected objects that admission has not seen, as after an upgrade, a copy or a restore.

use super::*;
use crate::policy::protection::routes;

#[tokio::test(start_paused = true)]
async fn protected_object_is_not_published_and_a_published_one_is_withdrawn() {
    let fixture = Fixture::new(1 << 30).await;
    let busy = fixture.api("v-busy");
    let ingress: fn(i64) -> Value = |number| {
        let backend = json!({"service": {"name": "web", "port": {"number": 80_i64}}});
        let path = json!({"path": "/", "pathType": "Prefix", "backend": backend});
        json!({"rules": [{"host": (format!("a{number}.busy.test")), "http": {"paths": [path]}}]})
    };
    let service: fn(i64) -> Value =
        |port| json!({"type": "LoadBalancer", "selector": {"name": "web"}, "ports": [{"port": port}]});
    for (kind, spec, key) in [
        (Kind::Ingress, ingress, "nginx.ingress.kubernetes.io/auth-type"),
        (Kind::Service, service, "networking.gke.io/load-balancer-type"),
    ] {
        let patch =
            async |name, patch| busy.send(Method::PATCH, &kind.path("default", name), Some(patch)).await.unwrap();
        let copy = async |name| {
            sleep(Duration::from_secs(2)).await;
            fixture.syncer.cache.get(kind, &namespace("v-busy"), &Source::new(kind, "default", name).copy_name())
        };
        let is_published = async |name| copy(name).await.is_some_and(|copy| !routes(&copy).is_empty());
        for (name, annotations) in [("old", json!({})), ("new", json!({key: "x"}))] {
            let metadata = json!({"name": name, "namespace": "default", "annotations": annotations});
            busy.create(kind, json!({"metadata": metadata, "spec": (spec(1))})).await.unwrap();
        }
        assert!(is_published("old").await);
        let before = copy("old").await.unwrap();
        patch("old", json!({"metadata": {"annotations": {key: "x"}}})).await;
        assert!(!is_published("old").await && !is_published("new").await);
        if kind == Kind::Service {
            assert_eq!(copy("old").await.unwrap().uid(), before.uid(), "the cluster IP must keep working");
        }

        let events = busy.send(Method::GET, &Kind::Event.path("default", ""), None).await.unwrap();
        let events = events.list("items").iter().filter(|event| event.text("message").contains(key));
        let reasons: Vec<_> = events.map(|event| (event.text("involvedObject.name"), event.text("reason"))).collect();
        assert_eq!(reasons, [("new", "FailedSync"), ("old", "FailedSync")]);
        patch("new", json!({"metadata": {"annotations": (Value::Null)}})).await;
        assert!(copy("new").await.is_some());
        // Admission activates the copy of a Service, and this fixture has none.
        assert!(kind == Kind::Service || is_published("new").await);
    }
}
