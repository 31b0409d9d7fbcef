//! Runs a sequence against both servers and finds the first step where they diverge.

use std::time::Duration;

use allotment_machinery::json::Value;
use anyhow::{Context, Result};

use crate::client::{Client, Request, Response, Watch};
use crate::compare::{Difference, Pairs, Rules, compare_events, compare_responses, is_uuid};
use crate::known_differences;
use crate::sequence::{Sequence, Step, StepKind, Variables, substitute};

const CRDS_PATH: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
/// Timeout for polling until a request returns the expected status.
const POLL_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Maximum time that one watch may lag behind the other.
const EVENTS_TIMEOUT: Duration = Duration::from_secs(4);
/// A watch counts as idle after this long without an event.
const QUIET_PERIOD: Duration = Duration::from_millis(60);

/// The result of running a sequence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// All responses match.
    Same,
    /// The responses differ intentionally. If only one server performed the request, later steps are skipped.
    Deliberate(&'static str),
    /// The responses differ unexpectedly.
    Parted(Divergence),
}

/// A step for which the servers returned different responses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Divergence {
    /// The step ID.
    pub step: usize,
    /// Method and path of the request.
    pub request: String,
    /// All differences between the responses.
    pub differences: Vec<Difference>,
}

impl Divergence {
    /// Returns a key that groups divergences by cause: the request type and the first difference.
    pub fn signature(&self) -> String {
        let Some(first) = self.differences.first() else { return self.request.clone() };
        let path = first.generic_path();
        let detail = match path.as_str() {
            "status" => format!("{} {}", first.theirs, first.ours),
            "$.message" | "body" | "header warning" => format!("{} | {}", summary(&first.theirs), summary(&first.ours)),
            _ => String::new(),
        };
        format!("{} {path} {detail}", self.request).trim_end().to_owned()
    }
}

/// One worker's clients for the two servers.
#[derive(Debug)]
pub struct Runner {
    upstream: Client,
    ours: Client,
    rules: Rules,
}

enum StepResult {
    Response(Response),
    Watch(Watch),
}

impl StepResult {
    fn response(&self) -> &Response {
        match self {
            StepResult::Response(response) => response,
            StepResult::Watch(watch) => &watch.reply,
        }
    }
}

impl Runner {
    /// Creates a runner from clients for kube-apiserver and Allotment.
    pub fn new(upstream: Client, ours: Client, rules: Rules) -> Runner {
        Runner { upstream, ours, rules }
    }

    /// Runs a sequence against both servers. `run_id` becomes part of object names and must be unique.
    ///
    /// # Errors
    /// Fails if a server does not respond.
    pub async fn run(&mut self, sequence: &Sequence, run_id: &str) -> Result<Outcome> {
        let mut variables = Variables::new();
        variables.insert("r".to_owned(), run_id.to_owned());
        variables.insert("ns".to_owned(), format!("g-{run_id}"));
        variables.insert("g".to_owned(), format!("{run_id}.example.com"));
        if sequence.needs_namespace() {
            let (upstream, ours) =
                tokio::join!(create_namespace(&mut self.upstream, run_id), create_namespace(&mut self.ours, run_id));
            upstream.and(ours)?;
        }
        let mut upstream_variables = variables.clone();
        let mut our_variables = variables;
        let outcome = self.steps(sequence, &mut upstream_variables, &mut our_variables).await;
        self.delete_crds(sequence, &upstream_variables).await?;
        outcome
    }

    async fn steps(&mut self, sequence: &Sequence, upstream: &mut Variables, ours: &mut Variables) -> Result<Outcome> {
        let mut pairs = Pairs::default();
        let mut watches = Vec::new();
        let mut known_reason = None;
        let mut last_succeeded = true;
        for step in &sequence.steps {
            if matches!(step.kind, StepKind::Until(_)) && !last_succeeded {
                // Both servers rejected the previous step, so there is nothing to wait for.
                break;
            }
            let (left, right) =
                tokio::join!(send_step(&mut self.upstream, step, upstream), send_step(&mut self.ours, step, ours));
            let context = || format!("{} {}", step.method, step.target(upstream));
            let left = left.with_context(context)?;
            let right = right.with_context(context)?;
            let differences = match step.kind {
                StepKind::Until(status) => until_differences(status, left.response(), right.response()),
                StepKind::Request | StepKind::Watch => {
                    compare_responses(&mut pairs, self.rules, left.response(), right.response())
                }
            };
            if !differences.is_empty() {
                let versions_match = differences.iter().all(|difference| difference.path != known_differences::VERSION);
                match classify(step, left.response(), right.response(), differences) {
                    // The servers are still in the same state, so later steps remain comparable.
                    Outcome::Deliberate(reason)
                        if versions_match && is_success(left.response()) == is_success(right.response()) =>
                    {
                        known_reason = Some(reason);
                    }
                    other => return Ok(other),
                }
            }
            if has_random_name(left.response()) {
                return Ok(Outcome::Deliberate("an unnamed LimitRange gets a random name, which reorders later lists"));
            }
            last_succeeded = is_success(left.response()) || is_success(right.response());
            capture(step.id, left.response(), upstream);
            capture(step.id, right.response(), ours);
            if let (StepResult::Watch(left), StepResult::Watch(right)) = (left, right) {
                watches.push((step, left, right));
            }
        }
        for (step, left, right) in watches {
            settle(&left, &right).await;
            let differences = compare_events(&mut pairs, self.rules, &left.events(), &right.events());
            if !differences.is_empty() {
                return Ok(classify(step, &left.reply, &right.reply, differences));
            }
        }
        Ok(known_reason.map_or(Outcome::Same, Outcome::Deliberate))
    }

    /// Deletes the run's CRDs, which dominate kube-apiserver's memory use. Other objects stay until the servers stop.
    async fn delete_crds(&mut self, sequence: &Sequence, variables: &Variables) -> Result<()> {
        for step in sequence.steps.iter().filter(|step| step.method == "POST") {
            // A CRD that an `Until` step creates is shared by all runs.
            if step.path != CRDS_PATH || step.kind != StepKind::Request {
                continue;
            }
            let Some(name) = step.json_name() else { continue };
            let path = format!("{CRDS_PATH}/{}", substitute(&name, variables));
            let request = Request { method: "DELETE".to_owned(), path, ..Request::default() };
            let (upstream, ours) = tokio::join!(self.upstream.send(&request), self.ours.send(&request));
            upstream.and(ours)?;
        }
        Ok(())
    }
}

async fn send_step(client: &mut Client, step: &Step, variables: &Variables) -> Result<StepResult> {
    let request = step.request(variables);
    match step.kind {
        StepKind::Request => client.send(&request).await.map(StepResult::Response),
        StepKind::Watch => client.watch(&request).await.map(StepResult::Watch),
        StepKind::Until(status) => poll_until(client, &request, status).await.map(StepResult::Response),
    }
}

/// Repeats a request until it returns `status` or times out. Returns the last response.
async fn poll_until(client: &mut Client, request: &Request, status: u16) -> Result<Response> {
    let deadline = tokio::time::Instant::now() + POLL_TIMEOUT;
    loop {
        let response = client.send(request).await?;
        if response.status == status || tokio::time::Instant::now() > deadline {
            return Ok(response);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn is_success(response: &Response) -> bool {
    response.status < 300
}

/// Returns true if the server created an object and named it with a UUID.
fn has_random_name(response: &Response) -> bool {
    let is_random = |body: Value| body.at(&["metadata", "name"]).and_then(Value::as_str).is_some_and(is_uuid);
    response.status == 201 && response.json().is_some_and(is_random)
}

fn until_differences(status: u16, upstream: &Response, ours: &Response) -> Vec<Difference> {
    if upstream.status == ours.status {
        return Vec::new();
    }
    let path = format!("status, waiting for {status}");
    vec![Difference { path, theirs: upstream.status.to_string(), ours: ours.status.to_string() }]
}

fn classify(step: &Step, upstream: &Response, ours: &Response, differences: Vec<Difference>) -> Outcome {
    if let Some(reason) = known_differences::reason(step, upstream, ours, &differences) {
        return Outcome::Deliberate(reason);
    }
    let watch = if step.kind == StepKind::Watch { "WATCH" } else { step.method.as_str() };
    Outcome::Parted(Divergence { step: step.id, request: format!("{watch} {}", path_pattern(&step.path)), differences })
}

/// Removes the namespace from a path and replaces the object name with `*`.
fn path_pattern(path: &str) -> String {
    let path = path.replace("/namespaces/${ns}", "");
    let mut parts: Vec<&str> = path.split('/').collect();
    let name = if parts.get(1) == Some(&"api") { 4 } else { 5 };
    if let Some(part) = parts.get_mut(name) {
        *part = "*";
    }
    parts.join("/")
}

/// Removes quoted strings and digits from a message and truncates it.
fn summary(text: &str) -> String {
    const MAX_CHARS: usize = 70;
    let mut summary = String::new();
    for (index, part) in text.split('"').enumerate() {
        if index % 2 == 0 {
            summary.extend(part.chars().filter(|c| !c.is_ascii_digit()));
        }
    }
    summary.chars().take(MAX_CHARS).collect()
}

/// Stores the response values that later steps can refer to.
fn capture(step: usize, response: &Response, variables: &mut Variables) {
    let Some(body) = response.json() else { return };
    let mut keep = |name: String, path: &[&str]| {
        if let Some(text) = body.at(path).and_then(Value::as_str).filter(|text| !text.is_empty()) {
            variables.insert(name, text.to_owned());
        }
    };
    // Keep list versions apart from object versions. They come from the store on one server and from a cache on the
    // other, so they equal an object's version only by coincidence.
    let prefix = if body.get("items").or(body.get("rows")).is_some() { "list" } else { "rv" };
    keep(format!("{prefix}{step}"), &["metadata", "resourceVersion"]);
    keep(format!("uid{step}"), &["metadata", "uid"]);
    keep(format!("name{step}"), &["metadata", "name"]);
    keep(format!("continue{step}"), &["metadata", "continue"]);
    keep(format!("token{step}"), &["status", "token"]);
}

/// Waits until both watches are idle with the same number of events, or until the timeout.
async fn settle(left: &Watch, right: &Watch) {
    let deadline = tokio::time::Instant::now() + EVENTS_TIMEOUT;
    loop {
        let before = (left.count(), right.count());
        tokio::time::sleep(QUIET_PERIOD).await;
        let after = (left.count(), right.count());
        let same_count = after.0.0 == after.1.0;
        if before == after && same_count || tokio::time::Instant::now() > deadline {
            return;
        }
    }
}

/// Creates the run's namespace and waits for its default ServiceAccount and CA ConfigMap.
async fn create_namespace(client: &mut Client, run_id: &str) -> Result<()> {
    let body = format!(r#"{{"apiVersion":"v1","kind":"Namespace","metadata":{{"name":"g-{run_id}"}}}}"#);
    let path = "/api/v1/namespaces".to_owned();
    let request = Request { method: "POST".to_owned(), path, body: Some(body.into_bytes()), ..Request::default() };
    client.send(&request).await?;
    for path in ["serviceaccounts/default", "configmaps/kube-root-ca.crt"] {
        let path = format!("/api/v1/namespaces/g-{run_id}/{path}");
        let request = Request { method: "GET".to_owned(), path, ..Request::default() };
        poll_until(client, &request, 200).await?;
    }
    Ok(())
}
