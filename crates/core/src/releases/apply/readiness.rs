//! Decides from a live object whether the tasks after it can start.

use allotment_api::names::SIMULATED;
use allotment_api::releases::names::GROUP;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use super::kinds::{CRD_GROUP, CRD_KIND};
use crate::releases::Manifest;
use crate::releases::graph::Mode;

/// The state of an object that the updater waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// The next task can start.
    Ready,
    /// The object is not ready, for this reason.
    Waiting(String),
    /// The object's controller has given up, for this reason.
    Failed(String),
}

/// The state that an object must reach.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadinessCheck {
    /// A CRD is established.
    Crd,
    /// A Deployment is rolled out.
    Deployment,
    /// A DaemonSet is rolled out.
    DaemonSet,
    /// A StatefulSet is rolled out up to its partition.
    StatefulSet,
    /// A Job is complete.
    Job,
    /// A ClusterOperator is available.
    Operator,
    /// A ClusterOperator is available, is not degraded, and reports these operand names and versions.
    UpdatedOperator(Vec<(String, String)>),
}

/// `Ok` if a requirement is met, and otherwise the object's state.
type Requirement = Result<(), Readiness>;

impl ReadinessCheck {
    /// Returns the check for a manifest of the release `version`, if its kind has one.
    pub fn of(manifest: &Manifest, mode: Mode, version: &str) -> Option<Self> {
        Some(match (&*manifest.id.group, &*manifest.id.kind) {
            _ if manifest.is_delete() => return None,
            (CRD_GROUP, CRD_KIND) => Self::Crd,
            ("apps", "Deployment") => Self::Deployment,
            ("apps", "DaemonSet") => Self::DaemonSet,
            ("apps", "StatefulSet") => Self::StatefulSet,
            ("batch", "Job") => Self::Job,
            (GROUP, "ClusterOperator") if mode == Mode::Updating => {
                let mut expected = versions(&serde_json::from_slice(manifest.json()).unwrap_or_default());
                if expected.is_empty() && !version.is_empty() {
                    expected.push(("operator".to_owned(), version.to_owned()));
                }
                Self::UpdatedOperator(expected)
            }
            (GROUP, "ClusterOperator") => Self::Operator,
            _ => return None,
        })
    }

    /// Evaluates a live object. `body` holds its `spec` and `status`.
    pub fn evaluate(&self, metadata: &ObjectMeta, body: &Value) -> Readiness {
        let object = Live { metadata, body };
        let result = match self {
            Self::Crd => object.crd(),
            Self::Deployment | Self::StatefulSet if object.replicas() == 0 => Ok(()),
            Self::Deployment => object.deployment(),
            Self::DaemonSet => object.daemon_set(),
            Self::StatefulSet => object.stateful_set(),
            Self::Job => object.forbid("Failed", Readiness::Failed).and_then(|()| object.require("Complete")),
            Self::Operator => object.require("Available"),
            Self::UpdatedOperator(expected) => object.updated_operator(expected),
        };
        result.err().unwrap_or(Readiness::Ready)
    }
}

struct Live<'a> {
    metadata: &'a ObjectMeta,
    body: &'a Value,
}

impl Live<'_> {
    fn crd(&self) -> Requirement {
        match self.condition("NamesAccepted") {
            names if names["status"] == "False" => Err(Readiness::Waiting(explain("its names are taken", names))),
            _ => self.require("Established"),
        }
    }

    fn deployment(&self) -> Requirement {
        self.observed()?;
        let progressing = self.condition("Progressing");
        let rolled_out = self.at_least("updatedReplicas", self.replicas().max(self.count("replicas")), "updated");
        match rolled_out.and_then(|()| self.at_least("availableReplicas", self.replicas(), "available")) {
            Err(_) if progressing["reason"] == "ProgressDeadlineExceeded" => {
                Err(Readiness::Failed(explain("the rollout exceeded its progress deadline", progressing)))
            }
            Err(waiting) => self.forbid("ReplicaFailure", Readiness::Waiting).and(Err(waiting)),
            Ok(()) => Ok(()),
        }
    }

    fn daemon_set(&self) -> Requirement {
        self.observed()?;
        let desired = self.count("desiredNumberScheduled");
        self.at_least("updatedNumberScheduled", self.to_update(desired), "updated")?;
        self.at_least("numberAvailable", desired, "available")
    }

    fn stateful_set(&self) -> Requirement {
        self.observed()?;
        self.at_least("updatedReplicas", self.to_update(self.replicas()), "updated")?;
        self.at_least("readyReplicas", self.replicas(), "ready")
    }

    fn updated_operator(&self, expected: &[(String, String)]) -> Requirement {
        self.require("Available")?;
        self.forbid("Degraded", Readiness::Waiting)?;
        // A simulated operator cannot know its versions.
        let is_simulated =
            self.metadata.labels.as_ref().is_some_and(|labels| labels.get(SIMULATED).is_some_and(|it| it == "true"));
        let reported = versions(self.body);
        match expected.iter().find(|operand| !is_simulated && !reported.contains(operand)) {
            Some((name, version)) => Err(Readiness::Waiting(format!("{name} is not at version {version}"))),
            None => Ok(()),
        }
    }

    fn observed(&self) -> Requirement {
        match self.count("observedGeneration") < self.metadata.generation.unwrap_or(1) {
            true => Err(Readiness::Waiting("no controller has observed its spec".to_owned())),
            false => Ok(()),
        }
    }

    /// Returns how many of the Pods the update strategy replaces.
    fn to_update(&self, pods: i64) -> i64 {
        match &self.body["spec"]["updateStrategy"] {
            strategy if strategy["type"] == "OnDelete" => 0,
            strategy => pods.saturating_sub(strategy["rollingUpdate"]["partition"].as_i64().unwrap_or(0)),
        }
    }

    fn at_least(&self, field: &str, wanted: i64, state: &str) -> Requirement {
        match self.count(field) {
            count if count < wanted => Err(Readiness::Waiting(format!("{count} of {wanted} Pods are {state}"))),
            _ => Ok(()),
        }
    }

    fn require(&self, kind: &str) -> Requirement {
        match self.condition(kind) {
            condition if condition["status"] == "True" => Ok(()),
            condition => Err(Readiness::Waiting(explain(&format!("not {kind}"), condition))),
        }
    }

    fn forbid(&self, kind: &str, state: fn(String) -> Readiness) -> Requirement {
        match self.condition(kind) {
            condition if condition["status"] == "True" => Err(state(explain(kind, condition))),
            _ => Ok(()),
        }
    }

    fn condition(&self, kind: &str) -> &Value {
        let mut conditions = self.body["status"]["conditions"].as_array().into_iter().flatten();
        conditions.find(|condition| condition["type"] == kind).unwrap_or(&Value::Null)
    }

    fn count(&self, field: &str) -> i64 {
        self.body["status"][field].as_i64().unwrap_or(0)
    }

    fn replicas(&self) -> i64 {
        self.body["spec"]["replicas"].as_i64().unwrap_or(1)
    }
}

fn explain(summary: &str, condition: &Value) -> String {
    let message = condition["message"].as_str().and_then(|message| message.lines().next());
    message.map_or_else(|| summary.to_owned(), |message| format!("{summary}: {message}"))
}

fn versions(operator: &Value) -> Vec<(String, String)> {
    let operands = operator["status"]["versions"].as_array().into_iter().flatten();
    operands.filter_map(|it| Some((it["name"].as_str()?.to_owned(), it["version"].as_str()?.to_owned()))).collect()
}
