//! One namespace in memory, for tests that apply plans until the controllers converge.

use std::collections::BTreeMap;

use allotment_fields::Fields as _;
use allotment_machinery::json::{self, Value};
use allotment_machinery::patch::merge;
use allotment_machinery::time;
use jiff::Timestamp;

use crate::{Action, Controller, Event, Failure, Inputs, Kind, Object, Observed, Plan, Write};

const MAX_ROUNDS: usize = 100;

/// Inputs without a limit.
struct Listed(BTreeMap<Kind, Vec<Object>>);

impl Inputs for Listed {
    fn select(&self, kind: Kind, is_needed: &dyn Fn(&Object) -> bool) -> Vec<&Object> {
        self.0[&kind].iter().filter(|object| is_needed(&Object::summary(&object.to_vec()))).collect()
    }

    fn get(&self, kind: Kind, name: &str) -> Option<&Object> {
        self.0[&kind].iter().find(|object| object.name() == name)
    }

    fn reserve(&self, _: usize) -> bool {
        true
    }
}

pub(crate) struct Fake {
    controllers: &'static [Controller],
    objects: BTreeMap<Kind, BTreeMap<String, Object>>,
    created: usize,
    pub(crate) now: Timestamp,
    pub(crate) awaits_visit: bool,
    /// Whether the controllers crash after each write, so that only the first of a plan is applied.
    pub(crate) crashes: bool,
    pub(crate) failure: Option<Failure>,
    /// The recorded Events, as `Reason: message`.
    pub(crate) events: Vec<String>,
}

/// Parses JSON that has single quotes instead of double quotes.
#[track_caller]
pub(crate) fn parse(text: &str) -> Value {
    json::parse(text.replace('\'', "\"").as_bytes()).expect(text)
}

impl Fake {
    pub(crate) fn new(controllers: &'static [Controller]) -> Self {
        let now = time::parse("2026-01-01T00:00:00Z").unwrap();
        Fake {
            controllers,
            objects: BTreeMap::new(),
            created: 0,
            now,
            awaits_visit: false,
            crashes: false,
            failure: None,
            events: Vec::new(),
        }
    }

    pub(crate) fn all(&self, kind: Kind) -> Vec<Object> {
        self.objects.get(&kind).into_iter().flat_map(BTreeMap::values).cloned().collect()
    }

    #[track_caller]
    pub(crate) fn get(&self, kind: Kind, name: &str) -> Object {
        self.objects[&kind].get(name).expect(name).clone()
    }

    /// Applies a merge patch to an object, which is created if necessary. See [`parse`] for the syntax.
    #[track_caller]
    pub(crate) fn patch(&mut self, kind: Kind, name: &str, patch: &str) {
        let mut object = self.objects.entry(kind).or_default().get(name).map(Object::to_value).unwrap_or_default();
        object.set("metadata.name", name);
        self.store(kind, merge::apply(object, parse(patch)));
    }

    /// Deletes an object, or marks it as terminating if it has finalizers.
    pub(crate) fn delete(&mut self, kind: Kind, name: &str) {
        let mut object = self.get(kind, name).to_value();
        object.set("metadata.deletionTimestamp", time::format(self.now));
        self.store(kind, object);
    }

    fn store(&mut self, kind: Kind, mut object: Value) -> String {
        if !object.has("metadata.uid") {
            self.created += 1;
            if !object.has("metadata.name") {
                object.set("metadata.name", format!("{}{:03}", object.text("metadata.generateName"), self.created));
            }
            object.set("metadata.uid", format!("uid-{}", self.created));
            object.set("metadata.namespace", "default");
            object.set("metadata.creationTimestamp", time::format(self.now));
        }
        let object = Object::new(object);
        let objects = self.objects.entry(kind).or_default();
        let name = object.name().to_owned();
        if object.is_terminating() && object.list("metadata.finalizers").is_empty() {
            objects.remove(&name);
        } else {
            objects.insert(name.clone(), object);
        }
        name
    }

    pub(crate) fn plan(&self, controller: &Controller, name: &str) -> Plan {
        let related =
            Listed(controller.related.iter().map(|related| (related.kind(), self.all(related.kind()))).collect());
        let object = self.get(controller.kind, name);
        (controller.decide)(&Observed {
            object: &object,
            related: &related,
            now: self.now,
            awaits_visit: self.awaits_visit,
            failure: self.failure.as_ref(),
        })
    }

    /// Reconciles all objects until nothing changes, and returns the writes as `verb Kind`.
    pub(crate) fn converge(&mut self) -> Vec<String> {
        let mut log = Vec::new();
        for _ in 0..MAX_ROUNDS {
            let before = self.objects.clone();
            for controller in self.controllers {
                for object in self.all(controller.kind) {
                    let mut plan = self.plan(controller, object.name());
                    if self.crashes && !plan.writes.is_empty() {
                        plan = Plan { writes: plan.writes[..1].to_vec(), ..Plan::default() };
                    }
                    log.extend(plan.writes.into_iter().map(|write| self.write(write)));
                    plan.events.iter().for_each(|event| self.record(event, ""));
                    if let (Some(status), Some(stored)) =
                        (plan.status, self.objects[&controller.kind].get(object.name()))
                    {
                        let mut object = stored.to_value();
                        object.set("status", status);
                        self.store(controller.kind, object);
                    }
                }
            }
            if before == self.objects {
                return log;
            }
        }
        panic!("not converging: {log:?}");
    }

    fn write(&mut self, write: Write) -> String {
        let (verb, name) = match write.action {
            Action::Create(object) => ("create", self.store(write.kind, object)),
            Action::Update(object) | Action::UpdateStatus(object) => ("update", self.store(write.kind, object)),
            Action::Delete(object) => {
                self.delete(write.kind, object.name());
                ("delete", object.name().to_owned())
            }
        };
        write.event.iter().for_each(|event| self.record(event, &name));
        format!("{verb} {}", write.kind.name())
    }

    fn record(&mut self, event: &Event, name: &str) {
        self.events.push(format!("{}: {}", event.reason, event.message.replace(Event::NAME, name)));
    }
}
