//! Renders the updates of a host Pod.
//!
//! A Pod's image or resources can differ from its source for three reasons. A change by the tenant is sent, a change by
//! the host's admission stays, and any other is reverted. An annotation tells them apart: it has a digest of each of
//! the tenant's fields as it was last sent, and the value that the host should have. A difference is due to admission
//! if the Pod's generation shows that no other client has changed its spec since the syncer's last write.

use std::collections::BTreeMap;

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_workloads::Object;

use super::drains;
use super::resources::{LIMITS, REQUESTS};
use crate::names::digest;
use crate::translate::update::merge_metadata;
use crate::translate::{images, items_mut};

const RECORD: &str = "virtual.allotment.dev/applied";
const IMAGE: &str = "image";
const RESIZABLE: [&str; 2] = ["cpu", "memory"];
/// The lists of containers that an update can change. Ephemeral containers can only be added.
const MUTABLE_LISTS: [&str; 2] = ["initContainers", "containers"];
const DEADLINE: &str = "spec.activeDeadlineSeconds";

/// The image, or the request and the limit. An unset one is empty.
type Texts = Vec<String>;

/// The content of the annotation [`RECORD`].
#[derive(Clone)]
struct Record {
    /// The generation of the copy after the syncer's last write.
    generation: i64,
    /// The state of each [`Field`], by its key.
    fields: BTreeMap<String, Applied>,
}

#[derive(Clone)]
struct Applied {
    /// The digest of the tenant's value as it was last sent.
    sent: String,
    /// The value that the host should have.
    expected: Texts,
}

/// A [`Record`] as released versions store it.
type StoredRecord = (i64, BTreeMap<String, (String, Texts)>);

impl Record {
    /// Reads the record of a copy. Without a valid one, the update rebuilds it from the copy and its source.
    fn read(copy: &Object) -> Self {
        let stored: Option<StoredRecord> = copy.annotation(RECORD).and_then(|text| serde_json::from_str(text).ok());
        let (generation, fields) = stored.unwrap_or_default();
        let fields = fields.into_iter().map(|(key, (sent, expected))| (key, Applied { sent, expected }));
        Record { generation, fields: fields.collect() }
    }

    fn write(&self, pod: &mut Value) {
        let fields: BTreeMap<_, _> =
            self.fields.iter().map(|(key, applied)| (key, (&applied.sent, &applied.expected))).collect();
        pod.set_entry("metadata.annotations", RECORD, serde_json::json!([self.generation, fields]).to_string());
    }

    /// Records that the current value of a field in `source` has been sent, and what the host should have.
    fn set(&mut self, field: &Field<'_>, source: &Value, expected: Texts) {
        self.fields.insert(field.key(), Applied { sent: field.digest(source), expected });
    }

    /// Returns what the host should have, unless the tenant has changed the field since it was sent.
    fn expected(&self, field: &Field<'_>, source: &Value) -> Option<&Texts> {
        let applied = self.fields.get(&field.key())?;
        (applied.sent == field.digest(source)).then_some(&applied.expected)
    }
}

/// The image or one resource of a container. An empty `container` stands for the Pod.
struct Field<'a> {
    container: &'a str,
    name: &'static str,
}

impl<'a> Field<'a> {
    /// Returns the fields that a tenant can change in its Pod.
    fn all(pod: &'a Value) -> Vec<Self> {
        let mut fields = Vec::new();
        for container in containers(pod).map(|container| container.text("name")) {
            fields.extend([IMAGE].into_iter().chain(RESIZABLE).map(|name| Field { container, name }));
        }
        if pod.has("spec.resources") {
            fields.extend(RESIZABLE.map(|name| Field { container: "", name }));
        }
        fields
    }

    fn key(&self) -> String {
        format!("{}/{}", self.container, self.name)
    }

    fn read(&self, pod: &Value) -> Texts {
        let holder = containers(pod).find(|it| it.text("name") == self.container).unwrap_or(pod.field("spec"));
        match self.name {
            IMAGE => vec![holder.text(IMAGE).to_owned()],
            resource => {
                [REQUESTS, LIMITS].map(|list| holder.entry(list, resource).unwrap_or_default().to_owned()).into()
            }
        }
    }

    /// Sets the field. Kubernetes cannot remove a request or a limit, so an unset one stays as it is.
    fn write(&self, pod: &mut Value, texts: &[String]) {
        let write = |holder: &mut Value| match (self.name, texts) {
            (IMAGE, [image]) => holder.set(IMAGE, image.as_str()),
            _ => {
                for (list, amount) in [REQUESTS, LIMITS].into_iter().zip(texts).filter(|(_, it)| !it.is_empty()) {
                    holder.set_entry(list, self.name, amount.as_str());
                }
            }
        };
        let spec = pod.field_mut("spec");
        if self.container.is_empty() {
            write(spec);
        }
        for list in MUTABLE_LISTS {
            items_mut(spec, list).iter_mut().filter(|it| it.text("name") == self.container).for_each(&write);
        }
    }

    /// A container's default limits derive from the Pod's resources, so the digest covers those too.
    fn digest(&self, source: &Value) -> String {
        let of_pod = Field { container: "", name: self.name }.read(source);
        digest([self.read(source), of_pod].concat().join(" ").as_bytes())
    }
}

fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    MUTABLE_LISTS.iter().flat_map(|list| pod.field("spec").list(list))
}

/// Returns the Pod to create for `source`.
pub(crate) fn new_pod(source: &Object, mut desired: Value) -> Value {
    let mut record = Record { generation: 1, fields: BTreeMap::new() };
    for field in Field::all(source) {
        record.set(&field, source, field.read(&desired));
    }
    record.write(&mut desired);
    desired.take_field("spec.ephemeralContainers");
    desired
}

/// The writes that bring a host Pod up to date. Each is rendered from the result of the one before.
pub(crate) struct PodUpdate<'a> {
    source: &'a Object,
    desired: &'a Value,
    fields: Vec<Field<'a>>,
    record: Record,
}

impl<'a> PodUpdate<'a> {
    pub(crate) fn new(source: &'a Object, copy: &Object, desired: &'a Value) -> Self {
        let fields = Field::all(source);
        let mut record = Record::read(copy);
        // Hosts before Kubernetes 1.33 count no generations, so every change there passes for one by admission.
        let is_as_admitted = copy.int("metadata.generation") <= Some(record.generation);
        for field in &fields {
            let on_host = field.read(copy);
            let is_sent = || field.read(source).iter().zip(&on_host).all(|(own, it)| own.is_empty() || own == it);
            match record.fields.get_mut(&field.key()) {
                Some(applied) if is_as_admitted => applied.expected = on_host,
                // Release 0.3 wrote no record. Its Pods keep their defaults.
                None if is_sent() => record.set(field, source, on_host),
                _ => {}
            }
            if field.name == IMAGE && images::has_replacement(field.container, source, copy, desired) {
                record.fields.remove(&field.key());
            }
        }
        PodUpdate { source, desired, fields, record }
    }

    pub(crate) fn is_needed(&self, copy: &Object) -> bool {
        let is_recorded = |field: &Field<'_>| self.record.expected(field, self.source).is_some();
        !self.fields.iter().all(is_recorded)
            || self.resize(copy).is_some()
            || self.main(copy).is_some()
            || self.ephemeral_containers(copy).is_some()
    }

    /// Returns the containers that get the desired image, whatever the copy has.
    pub(crate) fn containers_with_new_image(&self) -> Vec<String> {
        let images = self.fields.iter().filter(|field| field.name == IMAGE);
        let changed = images.filter(|field| self.record.expected(field, self.source).is_none());
        changed.map(|field| field.container.to_owned()).collect()
    }

    /// Returns the value that a field must get.
    fn target(&self, field: &Field<'_>) -> Texts {
        match self.record.expected(field, self.source) {
            Some(expected) => expected.clone(),
            None => field.read(self.desired),
        }
    }

    /// Returns the first write, for the subresource `resize`.
    pub(crate) fn resize(&self, copy: &Object) -> Option<Value> {
        let mut updated = copy.to_value();
        self.fields.iter().filter(|it| it.name != IMAGE).for_each(|it| it.write(&mut updated, &self.target(it)));
        (updated != **copy).then_some(updated)
    }

    /// Takes the resources of `copy` as final. Call this unless the host has rejected the resize.
    pub(crate) fn accept_resources(&mut self, copy: &Object) {
        for field in self.fields.iter().filter(|field| field.name != IMAGE) {
            self.record.set(field, self.source, field.read(copy));
        }
    }

    /// Returns the second write, which also has the record.
    pub(crate) fn main(&self, copy: &Object) -> Option<Value> {
        let mut updated = copy.to_value();
        let mut record = self.record.clone();
        let mut desired = self.desired.clone();
        drains::move_owner(&mut desired, &mut updated);
        merge_metadata(&mut updated, &desired);
        // The deadline can only get shorter, and the host may have shortened it.
        if let Some(deadline) = desired.int(DEADLINE).filter(|new| copy.int(DEADLINE).is_none_or(|old| *new < old)) {
            updated.set(DEADLINE, deadline);
        }
        for field in self.fields.iter().filter(|field| field.name == IMAGE) {
            let image = self.target(field);
            field.write(&mut updated, &image);
            record.set(field, self.source, image);
        }
        record.write(&mut updated);
        if updated == **copy {
            return None;
        }
        // The host raises the generation only for a change of the spec.
        let changes_spec = updated.field("spec") != copy.field("spec");
        record.generation = copy.int("metadata.generation").unwrap_or(0) + i64::from(changes_spec);
        record.write(&mut updated);
        Some(updated)
    }

    /// Returns the third write, for the subresource `ephemeralcontainers`.
    pub(crate) fn ephemeral_containers(&self, copy: &Object) -> Option<Value> {
        const PATH: &str = "spec.ephemeralContainers";
        let is_new = |wanted: &&Value| copy.list(PATH).iter().all(|it| it.text("name") != wanted.text("name"));
        let added: Vec<Value> = self.desired.list(PATH).iter().filter(is_new).cloned().collect();
        (!added.is_empty()).then(|| {
            let mut updated = copy.to_value();
            updated.set(PATH, [copy.list(PATH), &added].concat());
            updated
        })
    }
}
