//! Takes a pool's machine type, image and volume to the fields of its machine template.
//!
//! The placeholders are in `machineFields` instead of the template, because a provider's schema rejects text in a
//! numeric field. A value is written into a parsed object and is never searched for placeholders, so it stays data.

use std::collections::BTreeMap;

use allotment_api::nodes::{ClusterApiSource, MachineSettings, ProviderImage};
use allotment_api::reasons::NodeReason;
use allotment_fields::Fields as _;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::quantity::Quantity;
use allotment_machinery::text::join_and;
use serde_json::{Value, json};

use super::NodeProblem;
use super::validation::is_kubelet_version;

/// The cause and the fix for a size that [`size_in_gib`] rejects.
pub const INVALID_SIZE: &str = "must be a positive quantity, such as 50Gi";
const GIB: u64 = 1 << 30;
/// Limits the depth of the objects that a path creates.
const MAX_PATH_BYTES: usize = 253;

/// One of a pool's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setting {
    MachineType,
    ImageName,
    ImageVersion,
    VolumeType,
    VolumeSize,
}

/// A value of a pool that reaches no field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unapplied {
    pub setting: Setting,
    /// Another value that its field needs, and that the pool lacks. Without one, no field has a placeholder for it.
    pub needs: Option<Setting>,
}

/// The values of a pool's machine template, by their paths below `spec.template.spec`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MachineValues(BTreeMap<String, Value>);

/// The inputs of one pool's placeholders.
#[derive(Clone, Copy, Debug)]
pub struct PoolInputs<'a> {
    pub source: &'a ClusterApiSource,
    pub machine: &'a MachineSettings,
    pub cluster: &'a str,
    /// The pool's version, with a leading v.
    pub version: &'a str,
}

/// A piece of a value in `machineFields`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part<'a> {
    Text(&'a str),
    Setting(Setting),
    ImageId,
    ClusterName,
    KubernetesVersion,
}

const PLACEHOLDERS: [(&str, Part<'static>); 8] = [
    (Setting::MachineType.placeholder(), Part::Setting(Setting::MachineType)),
    (Setting::ImageName.placeholder(), Part::Setting(Setting::ImageName)),
    (Setting::ImageVersion.placeholder(), Part::Setting(Setting::ImageVersion)),
    ("${IMAGE_ID}", Part::ImageId),
    (Setting::VolumeType.placeholder(), Part::Setting(Setting::VolumeType)),
    (Setting::VolumeSize.placeholder(), Part::Setting(Setting::VolumeSize)),
    ("${CLUSTER_NAME}", Part::ClusterName),
    ("${KUBERNETES_VERSION}", Part::KubernetesVersion),
];

impl Setting {
    const ALL: [Setting; 5] =
        [Self::MachineType, Self::ImageName, Self::ImageVersion, Self::VolumeType, Self::VolumeSize];

    /// Returns the path in a Shoot's worker pool.
    pub const fn worker_field(self) -> &'static str {
        match self {
            Self::MachineType => "machine.type",
            Self::ImageName => "machine.image.name",
            Self::ImageVersion => "machine.image.version",
            Self::VolumeType => "volume.type",
            Self::VolumeSize => "volume.size",
        }
    }

    pub const fn placeholder(self) -> &'static str {
        match self {
            Self::MachineType => "${MACHINE_TYPE}",
            Self::ImageName => "${IMAGE_NAME}",
            Self::ImageVersion => "${IMAGE_VERSION}",
            Self::VolumeType => "${VOLUME_TYPE}",
            Self::VolumeSize => "${VOLUME_SIZE_GIB}",
        }
    }

    fn value(self, machine: &MachineSettings) -> Option<&str> {
        match self {
            Self::MachineType => machine.type_.as_deref(),
            Self::ImageName => machine.image_name.as_deref(),
            Self::ImageVersion => machine.image_version.as_deref(),
            Self::VolumeType => machine.volume_type.as_deref(),
            Self::VolumeSize => machine.volume_size.as_deref(),
        }
    }
}

impl PoolInputs<'_> {
    /// Returns the values of the fields. A field that needs a value which the pool lacks keeps that of the template.
    ///
    /// # Errors
    /// Fails if the image has no ID, or the size is invalid.
    pub fn render(&self) -> Result<MachineValues, NodeProblem> {
        let mut values = BTreeMap::new();
        for (path, text) in &self.source.machine_fields {
            let parts = parse(text).map_err(|detail| rejected(format!("machineFields[{path}]: {detail}")))?;
            if missing_setting(&parts, self.machine).is_some() {
                continue;
            }
            let value = if parts == [Part::Setting(Setting::VolumeSize)] {
                json!(self.volume_size()?)
            } else {
                json!(parts.iter().map(|part| self.text(*part)).collect::<Result<String, _>>()?)
            };
            values.insert(path.clone(), value);
        }
        Ok(MachineValues(values))
    }

    fn text(&self, part: Part<'_>) -> Result<String, NodeProblem> {
        Ok(match part {
            Part::Text(text) => text.to_owned(),
            Part::Setting(Setting::VolumeSize) => self.volume_size()?.to_string(),
            Part::Setting(setting) => setting.value(self.machine).unwrap_or_default().to_owned(),
            Part::ImageId => self.image_id()?.to_owned(),
            Part::ClusterName => self.cluster.to_owned(),
            Part::KubernetesVersion => self.version.to_owned(),
        })
    }

    fn volume_size(&self) -> Result<u64, NodeProblem> {
        let size = self.machine.volume_size.as_deref().unwrap_or_default();
        size_in_gib(size).ok_or_else(|| rejected(format!("the volume size {size:?} {INVALID_SIZE}")))
    }

    fn image_id(&self) -> Result<&str, NodeProblem> {
        let kubelet = self.version.trim_start_matches('v');
        let machine_type = self.machine.type_.clone().unwrap_or_default();
        for image in self.source.images.iter().filter(|image| is_named(image, self.machine)) {
            let has_kubelet = image.kubernetes_version.as_deref().is_none_or(|version| version == kubelet);
            let can_run = image.machine_types.is_empty() || image.machine_types.contains(&machine_type);
            if has_kubelet && can_run {
                return Ok(&image.id);
            }
        }
        let name = self.machine.image_name.as_deref().unwrap_or_default();
        let version = self.machine.image_version.as_deref().unwrap_or("without a version");
        let message = format!(
            "source.clusterAPI.images has no ID of the image {name} {version} for Kubernetes {kubelet} and the machine \
             type {machine_type:?}; choose another image, or ask an administrator to add the ID"
        );
        Err(NodeProblem::new(NodeReason::ImageNotListed, message))
    }
}

impl MachineValues {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the text that the values add to a copy's identity. Without values, a copy keeps its released name.
    pub fn identity(&self) -> String {
        if self.is_empty() { String::new() } else { json!(self.0).to_string() }
    }

    /// Sets the fields of a machine template.
    ///
    /// # Errors
    /// Fails if a path leads through a scalar, or to an item that a list lacks.
    pub(crate) fn write_to(&self, template: &mut Value) -> Result<(), NodeProblem> {
        for (path, value) in &self.0 {
            let Some(field) = ensure_field(template.field_mut("spec.template.spec"), path) else {
                return Err(wrong_path(template, path));
            };
            field.clone_from(value);
        }
        Ok(())
    }

    /// Returns whether a template already has all values.
    pub fn are_in(&self, template: &Value) -> bool {
        self.0.iter().all(|(path, value)| read_field(template, path) == Some(value))
    }

    /// Checks that the API server has stored each field. It silently drops those that the provider's schema lacks.
    ///
    /// # Errors
    /// Names the first dropped field.
    pub fn check_stored(&self, template: &Value) -> Result<(), NodeProblem> {
        let dropped = self.0.keys().find(|path| read_field(template, path).is_none());
        dropped.map_or(Ok(()), |path| Err(wrong_path(template, path)))
    }
}

/// Returns the values of a pool that reach no field.
pub fn unapplied_settings(source: &ClusterApiSource, machine: &MachineSettings) -> Vec<Unapplied> {
    let fields = parsed_fields(source);
    let mut unapplied = Vec::new();
    for setting in Setting::ALL.into_iter().filter(|setting| setting.value(machine).is_some()) {
        let users = fields.iter().filter(|parts| parts.iter().any(|part| part.carries(setting)));
        let needs: Vec<_> = users.map(|parts| missing_setting(parts, machine)).collect();
        if !needs.contains(&None) {
            unapplied.push(Unapplied { setting, needs: needs.first().copied().flatten() });
        }
    }
    unapplied
}

/// Returns whether a field has a placeholder for `setting`.
pub fn has_placeholder(source: &ClusterApiSource, setting: Setting) -> bool {
    parsed_fields(source).iter().flatten().any(|part| part.carries(setting))
}

/// Returns whether an entry of `images` has the name and the version of a pool's image.
pub fn is_named(image: &ProviderImage, machine: &MachineSettings) -> bool {
    machine.image_name.as_ref() == Some(&image.name) && machine.image_version == image.version
}

/// Returns a positive quantity in GiB, rounded up.
pub fn size_in_gib(size: &str) -> Option<u64> {
    let bytes = u64::try_from(size.parse::<Quantity>().ok()?.units()).ok()?;
    (bytes > 0).then(|| bytes.div_ceil(GIB))
}

/// Returns the errors in `machineFields` and `images` of the source at `at`.
pub(super) fn validate_machine_fields(at: &Path, source: &ClusterApiSource) -> Vec<FieldError> {
    let fields_at = at.child("machineFields");
    let mut errors = Vec::new();
    if !source.machine_fields.is_empty() && source.template_namespace.is_none() {
        let detail = "set templateNamespace, so that the platform copies the machine template";
        errors.push(FieldError::forbidden(&fields_at, detail));
    }
    for (path, text) in &source.machine_fields {
        let at = fields_at.key(path);
        errors.extend(path_fault(path, source).map(|detail| FieldError::invalid(&at, path, detail)));
        errors.extend(value_fault(text).map(|detail| FieldError::invalid(&at, text, detail)));
    }
    let uses_ids = parsed_fields(source).iter().flatten().any(|part| *part == Part::ImageId);
    // A mistyped placeholder has its own error.
    if errors.is_empty() && !source.images.is_empty() && !uses_ids {
        let detail = "no entry of machineFields has ${IMAGE_ID}; add one, or remove the images";
        errors.push(FieldError::forbidden(&at.child("images"), detail));
    }
    for (index, image) in source.images.iter().enumerate() {
        if let Some(version) = image.kubernetes_version.as_ref().filter(|version| !is_kubelet_version(version)) {
            let at = at.child("images").index(index).child("kubernetesVersion");
            errors.push(FieldError::invalid(
                &at,
                version,
                "must be a full version without a leading v, such as 1.36.3",
            ));
        }
    }
    errors
}

impl Part<'_> {
    fn carries(self, setting: Setting) -> bool {
        match self {
            Part::Setting(own) => own == setting,
            Part::ImageId => matches!(setting, Setting::ImageName | Setting::ImageVersion),
            Part::Text(_) | Part::ClusterName | Part::KubernetesVersion => false,
        }
    }
}

/// Splits a value of `machineFields`. Each `$` must start a placeholder, so that no mistyped one passes as text.
fn parse(text: &str) -> Result<Vec<Part<'_>>, String> {
    let mut parts = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let (literal, tail) = rest.split_at(rest.find('$').unwrap_or(rest.len()));
        if !literal.is_empty() {
            parts.push(Part::Text(literal));
            rest = tail;
        } else if let Some((name, part)) = PLACEHOLDERS.into_iter().find(|(name, _)| tail.starts_with(name)) {
            parts.push(part);
            rest = &tail[name.len()..];
        } else {
            let found = tail.split_inclusive('}').next().unwrap_or(tail);
            let known = join_and(PLACEHOLDERS.map(|(name, _)| name));
            return Err(format!("{found} is not a placeholder; use one of {known}"));
        }
    }
    Ok(parts)
}

fn parsed_fields(source: &ClusterApiSource) -> Vec<Vec<Part<'_>>> {
    source.machine_fields.values().filter_map(|text| parse(text).ok()).collect()
}

/// Returns a value that a field needs, and that the pool does not set.
fn missing_setting(parts: &[Part<'_>], machine: &MachineSettings) -> Option<Setting> {
    let is_needed_by = |setting: Setting, part: &Part<'_>| match part {
        // An entry of `images` can lack a version. If none matches, the template's image must not take its place.
        Part::ImageId => setting == Setting::ImageName,
        _ => part.carries(setting),
    };
    let mut unset = Setting::ALL.into_iter().filter(|setting| setting.value(machine).is_none());
    unset.find(|setting| parts.iter().any(|part| is_needed_by(*setting, part)))
}

fn path_fault(path: &str, source: &ClusterApiSource) -> Option<String> {
    let is_step = |step: &str| !step.is_empty() && step.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    if path.len() > MAX_PATH_BYTES || !path.split('.').all(is_step) || path.starts_with("spec.") {
        return Some("must be a path below spec.template.spec, such as rootVolume.size or disks.0.size".to_owned());
    }
    let prefix = format!("{path}.");
    let inner = source.machine_fields.keys().find(|other| other.starts_with(&prefix))?;
    Some(format!("contains the field {inner}; remove one of them"))
}

fn value_fault(text: &str) -> Option<String> {
    let parts = match parse(text) {
        Ok(parts) => parts,
        Err(detail) => return Some(detail),
    };
    let has_value = parts.iter().any(|part| matches!(part, Part::Setting(_) | Part::ImageId));
    let detail =
        "has no placeholder for a pool's value; add one, such as ${MACHINE_TYPE}, or set the field in the template";
    (!has_value).then(|| detail.to_owned())
}

/// Returns the field at `path`, and creates the missing objects on the way. A number selects an item of a list.
fn ensure_field<'a>(mut value: &'a mut Value, path: &str) -> Option<&'a mut Value> {
    for step in path.split('.') {
        if let Ok(index) = step.parse::<usize>() {
            value = value.get_mut(index)?;
        } else if value.is_object() || value.is_null() {
            value = value.field_mut(step);
        } else {
            return None;
        }
    }
    Some(value)
}

fn read_field<'a>(template: &'a Value, path: &str) -> Option<&'a Value> {
    template.field("spec.template.spec").pointer(&format!("/{}", path.replace('.', "/")))
}

fn wrong_path(template: &Value, path: &str) -> NodeProblem {
    let kind = template.text("kind");
    rejected(format!(
        "source.clusterAPI.machineFields[{path}]: the {kind} has no such field; ask an administrator to correct it"
    ))
}

fn rejected(message: String) -> NodeProblem {
    NodeProblem::new(NodeReason::ValueRejected, message)
}
