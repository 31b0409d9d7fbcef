//! Validates the objects of a file, and removes what only the platform may write.
//!
//! An object is validated first, because its defaults and write-only fields can change it. It then passes the filter of
//! every snapshot, which removes credentials and marks Pods and claims for the check before the host.

use std::collections::BTreeSet;
use std::sync::Arc;

use allotment_apiserver::ImportValidator;
use allotment_apiserver::auth::{Origin, UserInfo};
use allotment_apiserver::status::ApiError;
use allotment_core::snapshots::file::{ImportOptions, Manifest, Record};
use allotment_fields::Fields as _;
use allotment_machinery::json::{self, Value};
use allotment_machinery::object::{Encoded, stored_metadata};
use allotment_machinery::printable::counted;
use allotment_store::{Entry, Key, Revision, TemplateEntry, Tenant, Usage};

use super::reader::{Reader, unexpected};
use super::{refused, store_failure};
use crate::snapshots::content::Filter;
use crate::snapshots::reservations::Reservation;
use crate::snapshots::{MAX_BATCH_BYTES, MAX_BATCH_OBJECTS, StoredSnapshots};

pub(super) const CLAIMS: &str = "persistentvolumeclaims";
/// The domain of the platform's annotations.
const PLATFORM_DOMAIN: &str = "allotment.dev";
/// An origin that no access has. A webhook or a token Secret that was revoked stays off with it.
const ENDED_ORIGIN: &str = "imported/ended";
/// Maximum invalid objects that a report describes.
const MAX_DESCRIBED: usize = 20;
/// Maximum length of a text from the file, or about it, in a message.
const MAX_TITLE_CHARS: usize = 200;
const MAX_CAUSE_CHARS: usize = 1000;

/// The importer of a file's objects, and their place.
pub(super) struct Destination<'a> {
    pub(super) snapshots: &'a StoredSnapshots,
    pub(super) namespace: &'a str,
    /// The ID of the snapshot's data.
    pub(super) id: &'a str,
    pub(super) user: &'a UserInfo,
    /// The Kubernetes version of the copies.
    pub(super) version: &'a str,
}

/// The valid objects of a file, before they are stored.
pub(super) struct Objects<'a> {
    pub(super) filter: Filter,
    pub(super) kept: Vec<Arc<Entry>>,
    /// The descriptions of the first invalid objects, and the number of all.
    skipped: Vec<String>,
    skipped_count: usize,
    /// They count the objects against the storage share while the volumes arrive.
    reservations: Vec<Reservation<'a>>,
}

/// A failure of an import.
#[derive(Debug)]
pub(super) struct Rejection {
    /// The response. It can quote an object.
    pub(super) error: ApiError,
    /// The cause in the snapshot's status, which users without access to Secrets can read.
    pub(super) public_cause: String,
}

impl Rejection {
    /// Replaces a rejection of the file's content with the damage that has caused it, if there is any.
    pub(super) async fn unless_damaged(self, reader: &mut Reader) -> Self {
        reader.find_damage().await.map_or(self, Rejection::from)
    }
}

impl From<ApiError> for Rejection {
    fn from(error: ApiError) -> Self {
        Rejection { public_cause: error.message.clone(), error }
    }
}

/// The identities of the objects so far.
#[derive(Default)]
struct Seen {
    keys: BTreeSet<(String, Arc<str>, Arc<str>)>,
    uids: BTreeSet<String>,
}

impl<'a> Destination<'a> {
    /// Refuses a file whose objects can never fit.
    pub(super) fn check_size(&self, size: Usage) -> Result<(), ApiError> {
        let limit = self.snapshots.quotas.snapshot_limit(&self.base());
        let (unit, limit) = if size.objects > limit.objects {
            ("objects", limit.objects)
        } else if size.bytes > limit.bytes {
            ("bytes", limit.bytes)
        } else {
            return Ok(());
        };
        Err(refused(format!(
            "exceeded quota: the file's objects exceed the limit of {limit} {unit} for the snapshots of namespace {}; ask \
             an administrator to raise --tenant-max-{unit}",
            self.namespace
        )))
    }

    /// Reads and validates all objects of a file.
    pub(super) async fn receive(
        &self,
        reader: &mut Reader,
        manifest: &Manifest,
        options: &ImportOptions,
    ) -> Result<Objects<'a>, Rejection> {
        let mut validator = self.snapshots.server.import_validator(self.namespace, self.user, self.version);
        let filter = Filter::new(manifest.is_virtual);
        let mut objects =
            Objects { filter, kept: Vec::new(), skipped: Vec::new(), skipped_count: 0, reservations: Vec::new() };
        let mut seen = Seen::default();
        let mut received = Usage::default();
        let mut unreserved = Usage::default();
        for _ in 0..manifest.objects {
            let Record::Object { resource, body } = reader.next().await? else { return Err(unexpected().into()) };
            let mut bytes = body.len() as u64;
            match self.validate(&mut validator, &resource, &body, options).await.and_then(|it| seen.add(it)) {
                Ok(entry) => {
                    // Defaults can make an object larger than it is in the file.
                    bytes = bytes.max(entry.body_len() as u64);
                    if objects.filter.observe(&entry) {
                        validator.keep_last();
                        unreserved = unreserved + entry.usage();
                        objects.kept.push(Arc::new(entry));
                    }
                }
                // The user's other requests have taken their share of the memory.
                Err(error) if error.code == 429 => return Err(error.into()),
                Err(error) => {
                    if let Err(rejection) = objects.leave_out(&resource, &body, &error, options) {
                        return Err(rejection.unless_damaged(reader).await);
                    }
                }
            }
            received = received + Usage { objects: 1, bytes };
            if unreserved.objects >= MAX_BATCH_OBJECTS as u64 || unreserved.bytes >= MAX_BATCH_BYTES as u64 {
                self.reserve_last(&mut objects, unreserved.objects as usize)?;
                unreserved = Usage::default();
            }
            self.check_size(received)?;
            tokio::task::coop::consume_budget().await;
        }
        self.reserve_last(&mut objects, unreserved.objects as usize)?;
        match objects.check_namespaces(options) {
            Ok(()) => Ok(objects),
            Err(rejection) => Err(rejection.unless_damaged(reader).await),
        }
    }

    /// Counts the last `count` objects against the namespace's limits, together with those of its other imports.
    fn reserve_last(&self, objects: &mut Objects<'a>, count: usize) -> Result<(), ApiError> {
        let batch = &objects.kept[objects.kept.len() - count..];
        let reservation = self.snapshots.reserve(self.namespace, &self.base(), batch).map_err(store_failure)?;
        objects.reservations.push(reservation);
        Ok(())
    }

    pub(super) fn base(&self) -> Tenant {
        Tenant::base(self.namespace, self.id)
    }

    async fn validate(
        &self,
        validator: &mut ImportValidator,
        resource: &str,
        body: &[u8],
        options: &ImportOptions,
    ) -> Result<Entry, ApiError> {
        let TemplateEntry { resource, namespace, name, mut body } = validator.validate(resource, body).await?;
        let class = if resource.as_str() == CLAIMS { options.storage_class.as_deref() } else { None };
        let has_platform_annotations = metadata(&body.bytes)
            .map("annotations")
            .is_some_and(|annotations| annotations.iter().any(|(key, _)| is_platform_annotation(key)));
        if has_platform_annotations || class.is_some() {
            body = rewrite(&body, class).ok_or_else(|| ApiError::internal("failed to encode the object"))?;
        }
        Ok(Entry::of(Key { tenant: self.base(), resource, namespace, name }, Revision(1), body))
    }
}

impl Objects<'_> {
    pub(super) fn of_resource(&self, resource: &'static str) -> impl Iterator<Item = &Arc<Entry>> {
        self.kept.iter().filter(move |entry| entry.resource.as_str() == resource)
    }

    /// Stops counting the objects, because the write of the snapshot reserves them again.
    pub(super) fn release(&mut self) {
        self.reservations.clear();
    }

    /// Describes the objects that were left out.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = self.skipped.clone();
        let others = self.skipped_count - self.skipped.len();
        if others > 0 {
            warnings.push(format!("left out {}", counted(others, "more invalid object")));
        }
        warnings
    }

    /// Leaves out an invalid object if the user has agreed to that.
    fn leave_out(
        &mut self,
        resource: &str,
        body: &[u8],
        error: &ApiError,
        options: &ImportOptions,
    ) -> Result<(), Rejection> {
        let metadata = metadata(body);
        let key = format!("{}/{}", metadata.text("namespace"), metadata.text("name"));
        let title = format!("{resource} {:?}", shorten(key.trim_start_matches('/'), MAX_TITLE_CHARS));
        let cause = shorten(&error.message, MAX_CAUSE_CHARS);
        if !options.skips_invalid {
            let fix = "to import the other objects, pass --skip-invalid";
            let error = refused(format!("the file's object {title} is invalid: {cause}; {fix}"));
            return Err(Rejection { error, public_cause: format!("the file's object {title} is invalid; {fix}") });
        }
        // The garbage collector of a copy would otherwise delete the object's dependents.
        self.filter.forget(shorten(metadata.text("uid"), MAX_TITLE_CHARS));
        self.skipped_count += 1;
        if self.skipped.len() < MAX_DESCRIBED {
            self.skipped.push(format!("left out the invalid object {title}: {cause}"));
        }
        Ok(())
    }

    /// Treats the objects as invalid whose namespace is missing. A Namespace can come after its objects.
    fn check_namespaces(&mut self, options: &ImportOptions) -> Result<(), Rejection> {
        let namespaces: BTreeSet<Arc<str>> = self.of_resource("namespaces").map(|entry| entry.name.clone()).collect();
        let is_orphan = |entry: &mut Arc<Entry>| !entry.namespace.is_empty() && !namespaces.contains(&entry.namespace);
        let orphans: Vec<Arc<Entry>> = self.kept.extract_if(.., is_orphan).collect();
        let error = ApiError::bad_request("the file lacks its namespace");
        for orphan in orphans {
            self.leave_out(orphan.resource.as_str(), &orphan.body(), &error, options)?;
        }
        Ok(())
    }
}

impl Seen {
    /// Returns the object unless an earlier one has its name or its UID.
    fn add(&mut self, entry: Entry) -> Result<Entry, ApiError> {
        let key = (entry.resource.as_str().to_owned(), entry.namespace.clone(), entry.name.clone());
        let uid = metadata(&entry.body()).text("uid").to_owned();
        if self.keys.contains(&key) || !self.uids.insert(uid) {
            return Err(ApiError::bad_request("an earlier object has the same name or UID"));
        }
        self.keys.insert(key);
        Ok(entry)
    }
}

fn is_platform_annotation(key: &str) -> bool {
    let Some((domain, _)) = key.split_once('/') else { return false };
    domain.strip_suffix(PLATFORM_DOMAIN).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

/// Removes the platform's annotations from a valid object, and gives a claim the StorageClass `class`.
fn rewrite(body: &Encoded, class: Option<&str>) -> Option<Encoded> {
    let mut object = json::parse(&body.bytes).ok()?;
    let has_origin = object.entry("metadata.annotations", Origin::ANNOTATION).is_some();
    let mut annotations = object.take_field("metadata.annotations");
    if let Some(annotations) = annotations.as_object_mut() {
        annotations.retain(|key, _| !is_platform_annotation(key));
    }
    if annotations.as_object().is_some_and(|annotations| !annotations.is_empty()) {
        object.set("metadata.annotations", annotations);
    }
    // A snapshot keeps an origin only if its access has ended.
    if has_origin {
        object.set_entry("metadata.annotations", Origin::ANNOTATION, ENDED_ORIGIN);
    }
    if let Some(class) = class {
        object.set("spec.storageClassName", class);
    }
    Encoded::of(object.as_object()?)
}

/// Returns the metadata of an object. It is null for an invalid object that does not start with it.
fn metadata(body: &[u8]) -> Value {
    json::parse(stored_metadata(body).unwrap_or_default()).unwrap_or_default()
}

fn shorten(text: &str, max_chars: usize) -> String {
    text.chars().take(max_chars).collect()
}
