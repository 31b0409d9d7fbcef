//! Validates profiles against their CRD schemas, as an API server does before validating admission.

use allotment_api::catalog::crds;
use allotment_machinery::field::{FieldError, FieldErrorKind, Path};
use allotment_machinery::json;
use allotment_machinery::schema::{Schema, apply_defaults, normalise_numbers, parse_structural, prune, validate};
use anyhow::anyhow;

use crate::commands::manifests::{Document, Kind};

/// The schemas of CloudProfile and PrivateCloudProfile.
pub(super) struct Schemas {
    public: Schema,
    private: Schema,
}

impl Schemas {
    /// Parses the schemas of the built-in CRDs.
    pub(super) fn new() -> anyhow::Result<Self> {
        Ok(Schemas { public: schema("CloudProfile")?, private: schema("PrivateCloudProfile")? })
    }

    /// Returns a profile's schema violations.
    ///
    /// Like kubectl and the API server, this first turns `5.0` into `5` and drops unknown fields and the status. A
    /// NamespacedCloudProfile is checked only against the size limits.
    pub(super) fn violations(&self, document: &Document) -> Vec<FieldError> {
        let schema = match document.kind {
            Kind::Public => &self.public,
            Kind::Private | Kind::Namespaced => &self.private,
            Kind::Shoot => return Vec::new(),
        };
        let Some(mut object) = document.value.as_object().cloned() else { return Vec::new() };
        object.remove("status");
        normalise_numbers(&mut object);
        prune(schema, &mut object);
        apply_defaults(schema, &mut object);
        let is_size_limit =
            |error: &FieldError| matches!(error.kind, FieldErrorKind::TooLong | FieldErrorKind::TooMany(_));
        let is_reported = |error: &FieldError| document.kind != Kind::Namespaced || is_size_limit(error);
        validate(schema, &object).into_iter().filter(is_reported).collect()
    }
}

fn schema(kind: &str) -> anyhow::Result<Schema> {
    let crds = crds();
    let crd = crds.iter().find(|crd| crd.spec.names.kind == kind);
    let version = crd.and_then(|crd| crd.spec.versions.first()).and_then(|version| version.schema.as_ref());
    let written = json::parse(&serde_json::to_vec(&version.and_then(|schema| schema.open_api_v3_schema.as_ref()))?)?;
    parse_structural(&written, &Path::new("schema")).map_err(|errors| {
        anyhow!(
            "the CRD schema of {kind} is invalid: {}",
            errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
        )
    })
}
