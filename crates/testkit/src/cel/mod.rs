//! Compares the verdicts of random CEL rules on kube-apiserver and on Allotment.
//!
//! Each batch of rules becomes one CRD, and a dry run of one object evaluates them.

use std::collections::BTreeMap;
use std::time::Duration;

use allotment_machinery::json::Value;
use allotment_machinery::{json, yaml};
use anyhow::{Context as _, Result, bail, ensure};
use regex::{Captures, Regex};

use crate::client::{Client, Request, Response};
use crate::rng::Rng;
use crate::target::Target;

const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
/// Rules per CRD. kube-apiserver limits their total cost.
const BATCH: usize = 80;
const DEPTH: usize = 2;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_POLLS: usize = 600;
const RESULT_TYPES: [(usize, &str); 9] = [
    (4, "bool"),
    (2, "int"),
    (3, "string"),
    (1, "ints"),
    (1, "strings"),
    (1, "double"),
    (1, "duration"),
    (1, "map"),
    (1, "uint"),
];
/// The error that reveals the value of an expression.
const MISSING_KEY: &str = "no such key: value=";

/// What a server does with a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Verdict {
    /// The CRD is rejected for the rule's estimated cost.
    TooExpensive,
    /// The CRD is rejected for another reason.
    Invalid,
    /// The evaluation fails.
    Error,
    /// The expression has this value.
    Value(String),
}

/// The result of a comparison.
#[derive(Debug, Default)]
pub struct Report {
    /// The number of rules that have a value on kube-apiserver.
    pub evaluated: usize,
    /// The number of rules whose verdicts differ in a documented way.
    pub documented: usize,
    /// The other rules with different verdicts, and both verdicts.
    pub differences: Vec<String>,
}

/// Sends `count` random rules to both servers.
///
/// # Errors
/// Fails if a server does not respond as expected to a valid request.
pub async fn compare(seed: u64, count: u64, theirs: &Target, ours: &Target) -> Result<Report> {
    let grammar = Grammar::load()?;
    let sample = yaml::parse(include_str!("sample.yaml"))?;
    let rules: Vec<String> = (0..count).map(|number| grammar.rule(&mut Rng::new(seed, number))).collect();
    let (mut theirs, mut ours) = (Client::new(theirs.clone()), Client::new(ours.clone()));
    let mut report = Report::default();
    for (batch, rules) in rules.chunks(BATCH).enumerate() {
        let probe = Probe { group: format!("batch{batch}.cel.example"), sample: &sample, rules };
        let (expected, actual) = tokio::try_join!(probe.verdicts(&mut theirs), probe.verdicts(&mut ours))?;
        for ((rule, expected), actual) in rules.iter().zip(expected).zip(actual) {
            report.evaluated += usize::from(matches!(expected, Verdict::Value(_)));
            if expected == actual {
                continue;
            }
            if is_documented(rule, &expected, &actual) {
                report.documented += 1;
            } else {
                report
                    .differences
                    .push(format!("{rule}\n  kube-apiserver: {expected:?}\n  Allotment:      {actual:?}"));
            }
        }
    }
    Ok(report)
}

/// Returns whether `docs/reference/validation-rules.md` lists this difference.
fn is_documented(rule: &str, theirs: &Verdict, ours: &Verdict) -> bool {
    let has = |parts: &[&str]| parts.iter().any(|part| rule.contains(part));
    let formats_non_finite = has(&["'%e'"]) && has(&["/0.0"]);
    match (theirs, ours) {
        (Verdict::TooExpensive, _) | (Verdict::Invalid, Verdict::Error) => true,
        (Verdict::Invalid, _) => has(&["[].sortBy"]),
        (Verdict::Error, Verdict::TooExpensive) => has(&[" in self.port"]),
        (Verdict::Error, Verdict::Value(_)) => {
            has(&["dyn(self.groups", "dyn(self.open", "dyn(self.embedded", "dyn(self.set", "==self.port"])
                || (has(&["==quantity("]) && has(&[".add(", ".sub("]))
        }
        (Verdict::Value(_), _) => {
            let overflows = has(&["23:59:59Z').get", ".sub(-9223372036854775808)"]);
            formats_non_finite || overflows || has(&["asApproximateFloat", " in [])"])
        }
        _ => false,
    }
}

struct Grammar {
    types: Value,
    placeholder: Regex,
}

impl Grammar {
    fn load() -> Result<Grammar> {
        Ok(Grammar { types: yaml::parse(include_str!("grammar.yaml"))?, placeholder: Regex::new(r"\$([a-z]+)")? })
    }

    /// Returns a rule. A rule must be Boolean, so it reveals any other value as the key of a failed lookup.
    fn rule(&self, rng: &mut Rng) -> String {
        let result_type = rng.weighted(&RESULT_TYPES);
        let expression = self.expression(result_type, DEPTH, rng);
        if result_type == "bool" {
            expression
        } else {
            format!("[{expression}].all(it, {{'': true}}['value=%s'.format([it])])")
        }
    }

    fn expression(&self, name: &str, depth: usize, rng: &mut Rng) -> String {
        // A few operands have the wrong type, to test the type checkers.
        let is_typed = self.types.at(&[name, "calls"]).is_some();
        let name = if is_typed && rng.percent(2) { rng.weighted(&RESULT_TYPES) } else { name };
        let options = |key| self.types.at(&[name, key]).and_then(Value::as_array);
        let calls = options("calls").filter(|_| depth == DEPTH || (depth > 0 && rng.percent(50)));
        let template = rng.pick(calls.or(options("leaves")).unwrap_or_default()).as_str().unwrap_or_default();
        let operand = |found: &Captures<'_>| self.expression(&found[1], depth.saturating_sub(1), rng);
        self.placeholder.replace_all(template, operand).into_owned()
    }
}

/// A batch of rules and the CRD that carries them.
struct Probe<'a> {
    group: String,
    sample: &'a Value,
    rules: &'a [String],
}

impl Probe<'_> {
    async fn verdicts(&self, client: &mut Client) -> Result<Vec<Verdict>> {
        let mut verdicts = self.define(client).await?;
        let number = Regex::new(r"rule-([0-9]+)-violated")?;
        for (_, message) in causes(&self.validate(client).await?) {
            let found = number.captures(&message).with_context(|| format!("unexpected cause: {message}"))?;
            let value = message.split_once(MISSING_KEY).and_then(|(_, rest)| rest.rsplit_once(" evaluating rule"));
            let verdict = match value {
                Some((value, _)) => Verdict::Value(value.to_owned()),
                None if message.contains("\"object\"") => Verdict::Error,
                None => Verdict::Value("false".to_owned()),
            };
            verdicts.insert(found[1].parse()?, verdict);
        }
        let path = format!("{CRDS}/probes.{}", self.group);
        client.send(&Request { method: "DELETE".to_owned(), path, ..Request::default() }).await?;
        Ok((0..self.rules.len())
            .map(|index| verdicts.remove(&index).unwrap_or(Verdict::Value("true".into())))
            .collect())
    }

    /// Creates the CRD without the rules that the server rejects, and returns their verdicts.
    async fn define(&self, client: &mut Client) -> Result<BTreeMap<usize, Verdict>> {
        let position = Regex::new(r"validations\[([0-9]+)\]")?;
        let mut rejected = BTreeMap::new();
        loop {
            let remaining: Vec<usize> = (0..self.rules.len()).filter(|index| !rejected.contains_key(index)).collect();
            let response = post(client, CRDS, &self.crd(&remaining)?).await?;
            if response.status == 201 {
                return Ok(rejected);
            }
            let before = rejected.len();
            for (field, message) in causes(&response) {
                let Some(found) = position.captures(&field) else { continue };
                let verdict = if message.starts_with("Forbidden") { Verdict::TooExpensive } else { Verdict::Invalid };
                rejected.insert(*remaining.get(found[1].parse::<usize>()?).context("no such rule")?, verdict);
            }
            ensure!(rejected.len() > before, "cannot create the CRD: {}", String::from_utf8_lossy(&response.body));
        }
    }

    fn crd(&self, indexes: &[usize]) -> Result<Value> {
        let rule = |index: &usize| json!({"rule": (self.rules[*index].as_str()), "message": (format!("rule-{index}-violated"))});
        let mut spec =
            self.sample.get("schema").and_then(Value::as_object).context("the sample has no schema")?.clone();
        spec.insert("x-kubernetes-validations", Value::from(indexes.iter().map(rule).collect::<Vec<_>>()));
        let schema = json!({"type": "object", "properties": {"spec": (Value::from(spec))}});
        Ok(json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": (format!("probes.{}", self.group))},
            "spec": {
                "group": (self.group.as_str()), "scope": "Cluster", "names": {"plural": "probes", "kind": "Probe"},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}}],
            },
        }))
    }

    /// Validates the sample as soon as the CRD is served.
    async fn validate(&self, client: &mut Client) -> Result<Response> {
        let spec = self.sample.get("value").context("the sample has no value")?.clone();
        let version = format!("{}/v1", self.group);
        let object =
            json!({"apiVersion": (version.as_str()), "kind": "Probe", "metadata": {"name": "a"}, "spec": spec});
        for _ in 0..MAX_POLLS {
            let response = post(client, &format!("/apis/{version}/probes?dryRun=All"), &object).await?;
            if matches!(response.status, 201 | 422) {
                return Ok(response);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        bail!("{} does not serve {version}", client.target().name)
    }
}

async fn post(client: &mut Client, path: &str, body: &Value) -> Result<Response> {
    let headers = vec![("content-type".to_owned(), "application/json".to_owned())];
    client.send(&Request { method: "POST".to_owned(), path: path.to_owned(), headers, body: Some(body.to_vec()) }).await
}

/// Returns the field and message of each cause in a Status.
fn causes(response: &Response) -> Vec<(String, String)> {
    let status = response.json().unwrap_or(Value::Null);
    let text = |cause: &Value, key| cause.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
    let causes = status.at(&["details", "causes"]).and_then(Value::as_array).unwrap_or_default();
    causes.iter().map(|cause| (text(cause, "field"), text(cause, "message"))).collect()
}
