//! Compares which writes are accepted, and what they store. The cases are in `tests/gardener/compared-writes.yaml`.

use std::collections::BTreeMap;

use allotment_fields::Fields as _;
use kube::Client;
use kube::api::PostParams;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{Comparison, assert_documented, stored_object};
use crate::gardener::garden::{api_of, read_documents, seed_manifest};

/// The number of random combinations of each group's edits.
const COMBINATIONS: usize = 60;

/// New values by path.
type Edit = Map<String, Value>;

/// Edits of one object. The maps have the rows of the manual's table as keys.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
struct Group {
    kind: String,
    is_update: bool,
    /// The JSON pointer at which relative paths start.
    at: String,
    accepted: Vec<Edit>,
    rejected: Vec<Edit>,
    only_gardener_accepts: BTreeMap<String, Vec<Edit>>,
    only_allotment_accepts: BTreeMap<String, Vec<Edit>>,
    stored_differently: BTreeMap<String, Vec<Edit>>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Outcome {
    Accepted,
    Rejected,
    OnlyGardenerAccepts,
    OnlyAllotmentAccepts,
    /// The platform has stored a value that Gardener has not.
    StoredDifferently,
    /// Gardener rejects the platform's result.
    NotPortable,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener"]
async fn both_gardens_accept_and_store_the_same() {
    let mut comparison = Comparison::start().await;
    for group in read_documents("compared-writes.yaml") {
        let group = Group::deserialize(group).expect("a group");
        for (edit, expected) in group.cases() {
            comparison.expect(&group, &[edit], &[expected]).await;
        }

        let accepted = Vec::from_iter(&group.accepted);
        for _ in 0..COMBINATIONS {
            let edits = [(); 3].map(|()| comparison.rng.choose(&accepted));
            comparison.expect(&group, &edits, &[Outcome::Accepted, Outcome::Rejected]).await;
        }
    }
    comparison.assert_no_surprises();
}

impl Group {
    fn cases(&self) -> Vec<(&Edit, Outcome)> {
        let mut cases = Vec::from_iter(self.accepted.iter().map(|edit| (edit, Outcome::Accepted)));
        cases.extend(self.rejected.iter().map(|edit| (edit, Outcome::Rejected)));
        for (rows, outcome) in [
            (&self.only_gardener_accepts, Outcome::OnlyGardenerAccepts),
            (&self.only_allotment_accepts, Outcome::OnlyAllotmentAccepts),
            (&self.stored_differently, Outcome::StoredDifferently),
        ] {
            for (row, edits) in rows {
                assert_documented(row);
                cases.extend(edits.iter().map(|edit| (edit, outcome)));
            }
        }
        cases
    }

    /// Sends the edited object in a dry run, and returns the result or the error's text.
    async fn write(&self, client: &Client, edits: &[&Edit]) -> Result<Value, String> {
        let mut object = if self.kind == "Seed" { seed_manifest("seed") } else { stored_object(&self.kind) };
        if self.is_update {
            object = json!(api_of(client, &object).get(object.text("metadata.name")).await.expect("it is stored"));
        } else {
            object["metadata"]["name"] = json!("new");
        }
        if self.kind == "Project" && !self.is_update {
            object["spec"]["namespace"] = json!("garden-new");
        }

        for (path, value) in edits.iter().copied().flatten() {
            let pointer = if path.starts_with('/') { path.clone() } else { format!("{}/{path}", self.at) };
            set(&mut object, &pointer, value.clone());
        }
        self.send(client, object).await
    }

    async fn send(&self, client: &Client, object: Value) -> Result<Value, String> {
        let api = api_of(client, &object);
        let name = object.text("metadata.name").to_owned();
        let object = serde_json::from_value(object).expect("an object");
        let params = PostParams { dry_run: true, ..PostParams::default() };
        let response = match self.is_update {
            true => api.replace(&name, &params, &object).await,
            false => api.create(&params, &object).await,
        };
        match response {
            Ok(object) => Ok(json!(object)),
            Err(kube::Error::Api(status)) => Err(status.message),
            Err(error) => panic!("{error}"),
        }
    }

    /// Returns the outcome of the edits, and its details.
    async fn compare(&self, [gardener, platform]: [&Client; 2], edits: &[&Edit]) -> (Outcome, String) {
        let (theirs, mut ours) = match (self.write(gardener, edits).await, self.write(platform, edits).await) {
            (Ok(theirs), Ok(ours)) => (theirs, ours),
            (Ok(_), Err(error)) => return (Outcome::OnlyGardenerAccepts, error),
            (Err(error), Ok(_)) => return (Outcome::OnlyAllotmentAccepts, error),
            (Err(theirs), Err(ours)) => return (Outcome::Rejected, format!("{theirs}; {ours}")),
        };

        // A Shoot moves to another garden without its status, and without the metadata that a server sets.
        if self.kind == "Shoot" && !self.is_update {
            let mut exported = ours.clone();
            for field in ["status", "metadata.managedFields", "metadata.uid", "metadata.resourceVersion"] {
                exported.take_field(field);
            }
            if let Err(error) = self.send(gardener, exported).await {
                return (Outcome::NotPortable, error);
            }
        }

        // The two sides have other administrators, and Gardener's default window is random.
        for field in ["spec.createdBy", "spec.owner", "spec.maintenance.timeWindow"] {
            ours.take_field(field);
        }
        match find_excess("spec", &ours["spec"], &theirs["spec"]) {
            Some(excess) => (Outcome::StoredDifferently, excess),
            None => (Outcome::Accepted, String::new()),
        }
    }
}

impl Comparison {
    async fn expect(&mut self, group: &Group, edits: &[&Edit], expected: &[Outcome]) {
        let (outcome, details) = group.compare(self.sides(), edits).await;
        if !expected.contains(&outcome) {
            let verb = if group.is_update { "update" } else { "create" };
            self.surprises.push(format!("{verb} {} {}: {outcome:?}: {details}", group.kind, json!(edits)));
        }
    }
}

/// Sets the value at a JSON pointer. `-` appends to a list, and null removes.
fn set(parent: &mut Value, pointer: &str, value: Value) {
    let path = pointer.trim_start_matches('/');
    match (parent, path.split_once('/')) {
        (Value::Array(items), Some((index, rest))) => {
            // Another edit of a combination can have removed the item.
            if let Some(item) = items.get_mut(index.parse::<usize>().expect("an index")) {
                set(item, rest, value);
            }
        }
        (parent, Some((field, rest))) => set(&mut parent[field], rest, value),
        (Value::Array(items), None) if path == "-" => items.push(value),
        (Value::Array(items), None) if value.is_null() => _ = items.remove(path.parse().expect("an index")),
        (Value::Object(fields), None) if value.is_null() => _ = fields.remove(path),
        (parent, None) => parent[path] = value,
    }
}

/// Describes the first value of `ours` that `theirs` does not have. Gardener writes more defaults.
fn find_excess(path: &str, ours: &Value, theirs: &Value) -> Option<String> {
    match ours {
        Value::Object(fields) => {
            fields.iter().find_map(|(name, value)| find_excess(&format!("{path}.{name}"), value, &theirs[name]))
        }
        Value::Array(items) => items
            .iter()
            .enumerate()
            .find_map(|(index, item)| find_excess(&format!("{path}[{index}]"), item, &theirs[index])),
        _ => (ours != theirs).then(|| format!("{path} is {ours} instead of {theirs}")),
    }
}
