//! Runs this watcher and kube's on the same responses, and compares their requests and events.

use std::sync::{Arc, Mutex};

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::PartialObjectMeta;
use kube::client::Body;
use kube::{ResourceExt, runtime};
use serde_json::{Value, json};

use super::*;

type Responses = Vec<(u16, String)>;

/// Returns a client that gets `responses` in order and then waits forever, and the requests that it sends.
fn server(responses: Responses) -> (Client, Arc<Mutex<Vec<String>>>) {
    let (mut responses, requests) = (VecDeque::from(responses), Arc::new(Mutex::new(Vec::new())));
    let log = requests.clone();
    let service = tower::service_fn(move |request: http::Request<Body>| {
        log.lock().unwrap().push(format!("{} {:?}", request.uri(), request.headers()));
        let response = responses.pop_front();
        async move {
            let Some((code, body)) = response else { return std::future::pending().await };
            http::Response::builder().status(code).body(Body::from(body.into_bytes()))
        }
    });
    (Client::new(service, "default"), requests)
}

async fn describe<K: Resource>(events: BoxStream<'static, Result<Event<K>, Error>>) -> Vec<String> {
    let events = events.take_until(tokio::time::sleep(Duration::from_secs(1))).map(|event| match event {
        Ok(Event::Init) => "init".to_owned(),
        Ok(Event::InitApply(object)) => format!("listed {}", object.name_any()),
        Ok(Event::InitDone) => "done".to_owned(),
        Ok(Event::Apply(object)) => format!("applied {}", object.name_any()),
        Ok(Event::Delete(object)) => format!("deleted {}", object.name_any()),
        Err(error) => format!("{error:?}").split('(').next().unwrap().to_owned(),
    });
    events.collect().await
}

async fn check<K>(responses: Responses, expected: &[&str])
where
    K: Resource<DynamicType = ()> + Clone + std::fmt::Debug + DeserializeOwned + Send + 'static,
{
    let config = Config::default().labels("a=b").fields("c=d").page_size(2);
    let ((client, requests), (peer, peer_requests)) = (server(responses.clone()), server(responses));
    assert_eq!(describe(watch_events(Api::<K>::all(client), config.clone())).await, expected);
    assert_eq!(describe(runtime::watcher(Api::<K>::all(peer), config).boxed()).await, expected);
    assert_eq!(*requests.lock().unwrap(), *peer_requests.lock().unwrap());
}

fn object(name: &str, version: &str) -> Value {
    json!({"metadata": {"name": name, "resourceVersion": version}})
}

fn page(metadata: Value, items: Value) -> (u16, String) {
    (200, json!({"metadata": metadata, "items": items}).to_string())
}

fn empty_list() -> (u16, String) {
    page(json!({"resourceVersion": "1"}), Value::Null)
}

fn events(events: &[(&str, Value)]) -> (u16, String) {
    (200, events.iter().map(|(kind, object)| format!("{}\n", json!({"type": kind, "object": object}))).collect())
}

fn status(code: u16) -> Value {
    json!({"kind": "Status", "status": "Failure", "code": code})
}

#[tokio::test(start_paused = true)]
async fn lists_pages_and_resumes_after_the_last_event_or_bookmark() {
    let bookmark = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"resourceVersion": "9"}});
    let responses = vec![
        page(json!({"resourceVersion": "3", "continue": "next"}), json!([object("a", "1"), object("b", "2")])),
        page(json!({"resourceVersion": "3", "continue": ""}), json!([object("c", "3")])),
        events(&[("ADDED", object("d", "4")), ("MODIFIED", object("d", "5")), ("DELETED", object("a", "6"))]),
        events(&[("BOOKMARK", bookmark)]),
    ];
    let expected = ["init", "listed a", "listed b", "listed c", "done", "applied d", "applied d", "deleted a"];
    check::<ConfigMap>(responses.clone(), &expected).await;
    check::<PartialObjectMeta<ConfigMap>>(responses, &expected).await;
}

#[tokio::test(start_paused = true)]
async fn restarts_a_failed_list_from_its_first_page() {
    let responses = vec![
        page(json!({"resourceVersion": "3", "continue": "next"}), json!([object("a", "1")])),
        (410, status(410).to_string()),
        page(json!({"resourceVersion": "3"}), json!([object("a", "1"), {"data": 5}])),
        page(json!({}), json!([])),
    ];
    let failed = "InitialListFailed";
    check::<ConfigMap>(responses, &["init", "listed a", failed, "init", failed, "init", "NoResourceVersion", "init"])
        .await;
}

#[tokio::test(start_paused = true)]
async fn lists_again_only_when_the_position_is_lost() {
    let responses = vec![
        empty_list(),
        (403, status(403).to_string()),
        events(&[("ERROR", status(500)), ("ADDED", json!({"data": 5})), ("ADDED", object("a", "2"))]),
        events(&[("ERROR", status(410)), ("ADDED", object("unseen", "3"))]),
        empty_list(),
        events(&[("ADDED", object("a", ""))]),
    ];
    let first = ["init", "done", "WatchStartFailed", "WatchError", "WatchFailed", "applied a", "WatchError"];
    check::<ConfigMap>(responses, &[&first[..], &["init", "done", "NoResourceVersion", "init"]].concat()).await;
}

#[tokio::test(start_paused = true)]
async fn ignores_a_truncated_last_event() {
    let (code, mut body) = events(&[("ADDED", object("a", "2")), ("ADDED", object("b", "3"))]);
    body.truncate(body.len() - 20);
    check::<ConfigMap>(vec![empty_list(), (code, body)], &["init", "done", "applied a"]).await;
}

#[tokio::test(start_paused = true)]
async fn finds_an_object_that_follows_the_type() {
    let start = |name, version| format!(r#"{{"type":"ADDED","object":{}"#, object(name, version));
    // The last event is truncated after a brace, so it looks complete.
    let body = format!("{}}}\n{},\"later\":{{}}}}\n{}", start("a", "2"), start("b", "3"), start("c", "4"));
    let body = body.strip_suffix('}').unwrap().to_owned();
    let (client, _) = server(vec![empty_list(), (200, body)]);
    let events = watch_events(Api::<ConfigMap>::all(client), Config::default());
    assert_eq!(describe(events).await, ["init", "done", "applied a", "applied b"]);
}

#[tokio::test(start_paused = true)]
async fn reports_each_state_of_one_object() {
    let changes = events(&[("ADDED", object("a", "2")), ("DELETED", object("a", "3")), ("ERROR", status(410))]);
    let (client, _) =
        server(vec![empty_list(), changes, page(json!({"resourceVersion": "4"}), json!([object("a", "4")]))]);
    let states = watch_object(Api::<ConfigMap>::all(client), "a").take(5);
    let versions: Vec<_> =
        states.map(|state| state.ok().map(|state| state.and_then(|map| map.metadata.resource_version))).collect().await;
    let found = |version: &str| Some(Some(version.to_owned()));
    assert_eq!(versions, [Some(None), found("2"), Some(None), None, found("4")]);
}
