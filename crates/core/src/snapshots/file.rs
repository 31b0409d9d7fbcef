//! The records of a snapshot file, and the route through which it travels (docs/adr/volumes.md#snapshot-files).
//!
//! A file has the framing of a backup, with one record in each chunk. The first byte of a record is its type:
//!
//! | Type | Content | Number |
//! |---|---|---|
//! | `M` | The [`Manifest`] as JSON | One, at the start |
//! | `O` | A storage resource, a line feed, and an object as JSON | [`Manifest::objects`]. A CRD precedes its objects. |
//! | `D` | The next part of a claim's tar archive | Any |
//! | `E` | Nothing. It ends the archive. | One for each of [`Manifest::volumes`], in that order |
//! | `F` | The reason why an export has stopped | None in a complete file |

use std::collections::BTreeSet;

use allotment_machinery::names::{dns1123_label, dns1123_subdomain};
use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::requests::Version;

/// The first line of a file.
pub const HEADER: &[u8] = b"allotment-snapshot 2\n";
/// The first lines of the files that can be imported. Format 1 has the same records, and archives without POSIX headers.
pub const HEADERS: &[&[u8]] = &[HEADER, b"allotment-snapshot 1\n"];
/// The part of the header that is the same in every version.
pub const MAGIC: &[u8] = b"allotment-snapshot ";
/// Maximum size of a record. It is above the largest object, so a greater length is damage.
pub const MAX_RECORD_BYTES: usize = 2 << 20;
/// The start of the route's path. `GET` exports the snapshot `/NAMESPACE/NAME`, and `PUT` fills it.
pub const ROUTE: &str = "/snapshot-files";
/// The fix for every flaw of a file.
pub const ADVICE: &str = "use an unchanged file that `allot export snapshot` of this or an earlier release wrote";

pub const MANIFEST: u8 = b'M';
pub const OBJECT: u8 = b'O';
pub const DATA: u8 = b'D';
pub const END_OF_VOLUME: u8 = b'E';
pub const FAILURE: u8 = b'F';

/// Maximum size of a manifest, which is parsed before any limit of its sender applies.
const MAX_MANIFEST_BYTES: usize = 1 << 20;
/// Maximum length of a storage resource: two DNS names.
const MAX_RESOURCE_BYTES: usize = 63 + 1 + 253;
/// Maximum length of a version or of an image's name.
const MAX_TEXT_BYTES: usize = 512;

/// The description of a file. An importer uses its sizes only for progress and for an early refusal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    /// The name of the source's ClusterRequest.
    pub source: String,
    #[serde(rename = "virtual")]
    pub is_virtual: bool,
    /// The source's Kubernetes version.
    pub version: String,
    pub taken_at: Timestamp,
    pub revision: u64,
    pub objects: u64,
    /// The size of the objects as JSON.
    pub bytes: u64,
    /// The claims whose content follows the objects. Unset if the snapshot was taken without volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volumes: Option<Vec<Volume>>,
    /// The names of the source's loaded images, which the file lacks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<String>,
}

/// A PersistentVolumeClaim among the objects, whose content the file has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    pub namespace: String,
    pub name: String,
    /// The size of its files.
    pub bytes: u64,
}

/// The query of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImportOptions {
    /// Whether invalid objects are left out, instead of failing the import.
    pub skips_invalid: bool,
    /// The StorageClass that all claims get.
    pub storage_class: Option<String>,
}

/// The response to an import.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ImportReport {
    /// The ways in which the snapshot differs from the file.
    pub warnings: Vec<String>,
}

/// A decoded record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    Manifest(Manifest),
    Object { resource: String, body: Vec<u8> },
    Data(Vec<u8>),
    EndOfVolume,
}

/// A flaw in the records of a file. Only [`RecordError::Stopped`] quotes the file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    #[error("the file is damaged: its manifest has no valid {0}")]
    Manifest(&'static str),
    #[error("the file is damaged: its records do not match its manifest")]
    Unexpected,
    /// The export has stopped for this reason.
    #[error("the file is from an export that failed")]
    Stopped(String),
}

/// A decoder that checks the order and the number of a file's records.
#[derive(Debug, Default)]
pub struct RecordDecoder {
    /// Unset before the manifest.
    remaining: Option<Remaining>,
    done: u64,
}

#[derive(Debug)]
struct Remaining {
    objects: u64,
    volumes: usize,
}

impl Volume {
    pub fn new(namespace: &str, name: &str, bytes: u64) -> Self {
        Volume { namespace: namespace.to_owned(), name: name.to_owned(), bytes }
    }

    /// Returns `NAMESPACE/NAME`.
    pub fn title(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }
}

impl ImportOptions {
    /// Parses a query. Returns `None` if it has an unknown or invalid parameter.
    pub fn parse(query: &str) -> Option<Self> {
        let mut options = ImportOptions::default();
        for parameter in query.split_terminator('&') {
            match parameter.split_once('=')? {
                ("skipInvalid", value) => options.skips_invalid = value.parse().ok()?,
                ("storageClass", name) if dns1123_subdomain(name).is_empty() => {
                    options.storage_class = Some(name.to_owned());
                }
                _ => return None,
            }
        }
        Some(options)
    }

    /// Returns the query, with its question mark.
    pub fn to_query(&self) -> String {
        let class = self.storage_class.as_ref().map(|name| format!("&storageClass={name}"));
        format!("?skipInvalid={}{}", self.skips_invalid, class.unwrap_or_default())
    }
}

impl Manifest {
    /// Returns the size of the objects and the files. The file itself is somewhat larger.
    pub fn total_bytes(&self) -> u64 {
        self.volumes.iter().flatten().map(|volume| volume.bytes).fold(self.bytes, u64::saturating_add)
    }

    fn decode(json: &[u8]) -> Result<Self, RecordError> {
        if json.len() > MAX_MANIFEST_BYTES {
            return Err(RecordError::Manifest("size"));
        }
        let manifest: Manifest = serde_json::from_slice(json).map_err(|_| RecordError::Manifest("JSON"))?;
        if !dns1123_subdomain(&manifest.source).is_empty() {
            return Err(RecordError::Manifest("source"));
        }
        if !is_word(&manifest.version) || !Version::parse(&manifest.version).is_some_and(|version| version.is_full()) {
            return Err(RecordError::Manifest("version"));
        }
        if !manifest.images.iter().all(|image| is_word(image)) {
            return Err(RecordError::Manifest("images"));
        }
        if !manifest.has_valid_volumes() {
            return Err(RecordError::Manifest("volumes"));
        }
        Ok(manifest)
    }

    fn has_valid_volumes(&self) -> bool {
        let Some(volumes) = &self.volumes else { return true };
        let mut titles = BTreeSet::new();
        for volume in volumes {
            let is_named = dns1123_label(&volume.namespace).is_empty() && dns1123_subdomain(&volume.name).is_empty();
            if !is_named || !titles.insert(volume.title()) {
                return false;
            }
        }
        self.is_virtual
    }
}

impl RecordDecoder {
    /// Decodes the payload of the next chunk.
    pub fn decode(&mut self, mut payload: Vec<u8>) -> Result<Record, RecordError> {
        let (&kind, content) = payload.split_first().ok_or(RecordError::Unexpected)?;
        if kind == FAILURE {
            return Err(RecordError::Stopped(String::from_utf8_lossy(content).into_owned()));
        }
        let Some(remaining) = &mut self.remaining else {
            if kind != MANIFEST {
                return Err(RecordError::Unexpected);
            }
            let manifest = Manifest::decode(content)?;
            let volumes = manifest.volumes.as_ref().map_or(0, Vec::len);
            self.remaining = Some(Remaining { objects: manifest.objects, volumes });
            return Ok(Record::Manifest(manifest));
        };
        let is_in_volume = remaining.objects == 0 && remaining.volumes > 0;
        match kind {
            OBJECT if remaining.objects > 0 => {
                let end = content.iter().position(|byte| *byte == b'\n').ok_or(RecordError::Unexpected)?;
                let resource = resource_name(&content[..end]).ok_or(RecordError::Unexpected)?;
                let body = content[end + 1..].to_vec();
                remaining.objects -= 1;
                self.done += body.len() as u64;
                Ok(Record::Object { resource, body })
            }
            DATA if is_in_volume && !content.is_empty() => {
                self.done += content.len() as u64;
                payload.remove(0);
                Ok(Record::Data(payload))
            }
            END_OF_VOLUME if is_in_volume && content.is_empty() => {
                remaining.volumes -= 1;
                Ok(Record::EndOfVolume)
            }
            _ => Err(RecordError::Unexpected),
        }
    }

    /// Returns the size of the objects and archives so far. It can exceed [`Manifest::total_bytes`].
    pub fn done(&self) -> u64 {
        self.done
    }

    /// Checks that the file has had all of its records.
    pub fn finish(&self) -> Result<(), RecordError> {
        match self.remaining {
            Some(Remaining { objects: 0, volumes: 0 }) => Ok(()),
            _ => Err(RecordError::Unexpected),
        }
    }
}

/// Returns the path through which the file of a snapshot travels.
pub fn route(namespace: &str, name: &str) -> String {
    format!("{ROUTE}/{namespace}/{name}")
}

fn resource_name(bytes: &[u8]) -> Option<String> {
    let is_plain = bytes.iter().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-'));
    let is_valid = is_plain && (1..=MAX_RESOURCE_BYTES).contains(&bytes.len());
    is_valid.then(|| String::from_utf8_lossy(bytes).into_owned())
}

/// Returns whether a message can show the text as it is.
fn is_word(text: &str) -> bool {
    text.len() <= MAX_TEXT_BYTES && text.bytes().all(|byte| byte.is_ascii_graphic())
}
