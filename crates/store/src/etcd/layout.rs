//! The keys and values in etcd. `docs/reference/storage-format.md` lists them.

use std::borrow::Cow;
use std::sync::Arc;

use allotment_machinery::object::Encoded;
use bytes::Bytes;
use prost::Message;

use super::EtcdError;
use super::proto::KeyValue;
use crate::body::{Body, Content};
use crate::history::SharedTemplate;
use crate::{Entry, Key, Keyring, Resource, Revision, Template, Tenant};

/// The format of a new store. A store of an earlier release gets it from [`super::Etcd::raise_format`].
pub(super) const FORMAT: u32 = 3;

/// The value that hides an object of the tenant's template.
pub(super) const TOMBSTONE: Bytes = Bytes::from_static(b"deleted");

/// The first byte of an object's value. The splice offset, the uncompressed length and the body follow.
const OBJECT_TAG: u8 = 1;

/// The text before the UUID in the names of the tenants that run Pods. It affects only the speed of a load.
const UUID_PREFIX: &str = "v-";

/// The meaning of a key.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Record<'a> {
    /// The store's [`Meta`].
    Meta,
    /// An encrypted value that reveals a wrong key even if there are no Secrets.
    KeyCheck,
    /// The final state of the object that the same transaction deletes.
    FinalState,
    Template(Cow<'a, str>),
    /// A tenant. The value is the ID of its template.
    Tenant(Cow<'a, str>),
    /// A key of a base that is written with each copy, so that a concurrent drop of the base fails.
    Copied(Cow<'a, str>),
    /// An object's tenant, resource, namespace and name.
    Object([Cow<'a, str>; 4]),
    /// A place in the queue of the named lock.
    Ticket(Cow<'a, str>),
    Other,
}

/// The identity of a store, and the mapping between etcd's revisions and its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Meta {
    pub(super) id: u64,
    /// The etcd revision that defined the mapping.
    pub(super) written_at: i64,
    /// The store's revision at that time.
    base: u64,
}

impl Meta {
    pub(super) fn encode(id: u64, base: u64) -> Vec<u8> {
        MetaValue { format: FORMAT, id, base, written_at: None }.encode_to_vec()
    }

    /// Encodes a new mapping for the store whose record is `stored`, and keeps its format.
    pub(super) fn encode_rebased(&self, stored: &KeyValue, base: u64) -> Vec<u8> {
        MetaValue { format: Meta::format(stored), id: self.id, base, written_at: None }.encode_to_vec()
    }

    /// Encodes the same mapping in the current format.
    pub(super) fn encode_raised(&self) -> Vec<u8> {
        MetaValue { format: FORMAT, id: self.id, base: self.base, written_at: Some(self.written_at) }.encode_to_vec()
    }

    /// Returns the format in a store's record, which [`Layout::decode_meta`] has accepted.
    pub(super) fn format(stored: &KeyValue) -> u32 {
        MetaValue::decode(&stored.value[..]).map_or(0, |value| value.format)
    }

    /// Converts an etcd revision.
    pub(super) fn revision(&self, etcd_revision: i64) -> Revision {
        Revision(self.base.saturating_add_signed(etcd_revision - self.written_at))
    }

    pub(super) fn etcd_revision(&self, revision: Revision) -> i64 {
        revision.0.wrapping_sub(self.base).cast_signed() + self.written_at
    }
}

#[derive(Message)]
struct MetaValue {
    #[prost(uint32, tag = "1")]
    format: u32,
    #[prost(fixed64, tag = "2")]
    id: u64,
    #[prost(uint64, tag = "3")]
    base: u64,
    /// Defaults to the revision of the key.
    #[prost(int64, optional, tag = "4")]
    written_at: Option<i64>,
}

#[derive(Message)]
struct TemplateValue {
    #[prost(message, repeated, tag = "1")]
    objects: Vec<TemplateObject>,
}

#[derive(Message)]
struct TemplateObject {
    #[prost(string, tag = "1")]
    resource: String,
    #[prost(string, tag = "2")]
    namespace: String,
    #[prost(string, tag = "3")]
    name: String,
    #[prost(bytes = "vec", tag = "4")]
    value: Vec<u8>,
}

/// The encoder and decoder of one store's keys and values.
pub(super) struct Layout {
    /// Ends with a slash.
    prefix: String,
    pub(super) keyring: Option<Keyring>,
}

impl Layout {
    pub(super) fn new(prefix: &str, keyring: Option<Keyring>) -> Self {
        Layout { prefix: format!("{}/", prefix.trim_end_matches('/')), keyring }
    }

    fn key(&self, segments: &[&str]) -> Bytes {
        let segments: Vec<_> = segments.iter().map(|segment| escape(segment)).collect();
        (self.prefix.clone() + &segments.join("/")).into()
    }

    /// Returns the range of all keys.
    pub(super) fn all(&self) -> (Bytes, Bytes) {
        range(self.key(&[]))
    }

    /// Returns the end of the slice that contains `key`, unless it is the last. The tenants of clusters have UUIDs as
    /// names, so their first two digits divide the keys evenly.
    pub(super) fn slice_end(&self, key: &[u8]) -> Option<Bytes> {
        let is_prefixed = key.starts_with(&self.key(&["tenants", UUID_PREFIX]));
        let prefix = if is_prefixed { UUID_PREFIX } else { "" };
        let mut ends = (1..=u8::MAX).map(|digits| self.key(&["tenants", &format!("{prefix}{digits:02x}")]));
        ends.find(|end| &end[..] > key)
    }

    pub(super) fn meta(&self) -> Bytes {
        self.key(&["meta"])
    }

    pub(super) fn key_check(&self) -> Bytes {
        self.key(&["encryption"])
    }

    pub(super) fn final_state(&self) -> Bytes {
        self.key(&["final"])
    }

    /// Returns the key of a template. It sorts before the tenants.
    pub(super) fn template(&self, id: &str) -> Bytes {
        self.key(&["templates", id])
    }

    /// Returns the key of a tenant, which is also the prefix of its objects.
    pub(super) fn tenant(&self, tenant: &Tenant) -> Bytes {
        self.key(&["tenants", tenant.as_str(), ""])
    }

    pub(super) fn copied(&self, base: &Tenant) -> Bytes {
        self.key(&["tenants", base.as_str(), "copied"])
    }

    pub(super) fn object(&self, key: &Key) -> Bytes {
        self.key(&["tenants", key.tenant.as_str(), key.resource.as_str(), &key.namespace, &key.name])
    }

    /// Returns the range of all sessions.
    pub(super) fn sessions(&self) -> (Bytes, Bytes) {
        range(self.key(&["sessions", ""]))
    }

    pub(super) fn session(&self, lease: i64) -> Bytes {
        self.key(&["sessions", &format!("{lease:x}")])
    }

    pub(super) fn ticket(&self, name: &str, lease: i64, number: u64) -> Bytes {
        self.key(&["locks", name, &format!("{lease:x}-{number}")])
    }

    pub(super) fn parse<'a>(&self, key: &'a [u8]) -> Record<'a> {
        let Ok(path) = std::str::from_utf8(self.relative(key)) else { return Record::Other };
        match path.split('/').collect::<Vec<_>>()[..] {
            ["meta"] => Record::Meta,
            ["encryption"] => Record::KeyCheck,
            ["final"] => Record::FinalState,
            ["templates", id] => Record::Template(unescape(id)),
            ["tenants", tenant, ""] => Record::Tenant(unescape(tenant)),
            ["tenants", base, "copied"] => Record::Copied(unescape(base)),
            ["tenants", tenant, resource, namespace, name] => {
                Record::Object([tenant, resource, namespace, name].map(unescape))
            }
            ["locks", name, _] => Record::Ticket(unescape(name)),
            _ => Record::Other,
        }
    }

    /// Strips the prefix. An encrypted value is bound to the rest, so it can move to another prefix but not another key.
    fn relative<'a>(&self, key: &'a [u8]) -> &'a [u8] {
        key.strip_prefix(self.prefix.as_bytes()).unwrap_or_default()
    }

    /// Encrypts `value` if there is a keyring.
    pub(super) fn seal(&self, key: &[u8], value: Vec<u8>) -> Vec<u8> {
        match &self.keyring {
            Some(keyring) => keyring.seal(self.relative(key), &value),
            None => value,
        }
    }

    /// Returns the value, decrypted if necessary.
    pub(super) fn open<'a>(&self, kv: &'a KeyValue) -> Result<Cow<'a, [u8]>, EtcdError> {
        if !Keyring::is_sealed(&kv.value) {
            return Ok(Cow::Borrowed(&kv.value));
        }
        let opened = Keyring::open_with(self.keyring.as_ref(), self.relative(&kv.key), &kv.value);
        opened.map(Cow::Owned).map_err(|cause| EtcdError::Decrypt { key: key_name(kv), cause })
    }

    /// Returns whether the value should be encrypted with the current key, but is not.
    pub(super) fn needs_sealing(&self, kv: &KeyValue) -> bool {
        let Some(keyring) = self.keyring.as_ref().filter(|keyring| !keyring.is_current(&kv.value)) else {
            return false;
        };
        match self.parse(&kv.key) {
            Record::KeyCheck | Record::FinalState | Record::Template(_) => true,
            Record::Object([_, resource, ..]) => kv.value != TOMBSTONE && keyring.covers(&Resource::stored(&resource)),
            _ => false,
        }
    }

    pub(super) fn decode_meta(&self, kv: &KeyValue) -> Result<Meta, EtcdError> {
        let prefix = self.prefix.clone();
        match MetaValue::decode(&kv.value[..]) {
            Ok(MetaValue { format: 1..=FORMAT, id, base, written_at }) => {
                Ok(Meta { id, written_at: written_at.unwrap_or(kv.mod_revision), base })
            }
            Ok(MetaValue { format, .. }) if format > FORMAT => Err(EtcdError::NewerFormat { prefix, format }),
            _ => Err(EtcdError::Foreign { prefix }),
        }
    }

    pub(super) fn encode_object(&self, key: &[u8], resource: &Resource, content: &Content) -> Vec<u8> {
        let value = encode_content(content);
        if self.keyring.as_ref().is_some_and(|keyring| keyring.covers(resource)) {
            self.seal(key, value)
        } else {
            value
        }
    }

    pub(super) fn decode_object(&self, kv: &KeyValue) -> Result<Content, EtcdError> {
        decode_content(&self.open(kv)?).ok_or_else(|| damaged(kv))
    }

    pub(super) fn encode_template(&self, key: &[u8], template: &Template) -> Vec<u8> {
        let objects = template.entries.iter().map(|entry| TemplateObject {
            resource: entry.resource.as_str().to_owned(),
            namespace: entry.namespace.to_string(),
            name: entry.name.to_string(),
            value: encode_content(&Content::new(entry.body.clone())),
        });
        self.seal(key, TemplateValue { objects: objects.collect() }.encode_to_vec())
    }

    /// Decodes a template. Its objects have the revision that created the key, which re-encryption does not change.
    pub(super) fn decode_template(&self, id: &str, kv: &KeyValue, meta: &Meta) -> Result<SharedTemplate, EtcdError> {
        let revision = meta.revision(kv.create_revision);
        let value = TemplateValue::decode(&*self.open(kv)?).map_err(|_| damaged(kv))?;
        let entries = value.objects.into_iter().map(|object| {
            let body = decode_content(&object.value).ok_or_else(|| damaged(kv))?.at(revision);
            let namespace = object.namespace.into();
            let name = object.name.into();
            Ok(Arc::new(Entry { resource: Resource::stored(&object.resource), namespace, name, revision, body }))
        });
        Ok(SharedTemplate::from_entries(id.to_owned(), entries.collect::<Result<_, EtcdError>>()?))
    }
}

/// Returns the range of the keys that start with `prefix`, which must end with a slash.
pub(super) fn range(prefix: Bytes) -> (Bytes, Bytes) {
    let end = [&prefix[..prefix.len() - 1], &[b'/' + 1]].concat();
    (prefix, end.into())
}

pub(super) fn damaged(kv: &KeyValue) -> EtcdError {
    EtcdError::Damaged { key: key_name(kv) }
}

fn key_name(kv: &KeyValue) -> String {
    String::from_utf8_lossy(&kv.key).into_owned()
}

fn escape(segment: &str) -> Cow<'_, str> {
    if segment.contains(['%', '/']) { segment.replace('%', "%25").replace('/', "%2F").into() } else { segment.into() }
}

fn unescape(segment: &str) -> Cow<'_, str> {
    if segment.contains('%') { segment.replace("%2F", "/").replace("%25", "%").into() } else { segment.into() }
}

fn encode_content(content: &Content) -> Vec<u8> {
    let (splice, uncompressed_len, bytes) = match content {
        Content::Plain(encoded) => (encoded.splice as u32, 0, &encoded.bytes[..]),
        Content::Compressed(body) => (body.splice(), body.uncompressed_len().unwrap_or(0), &body.raw()[..]),
    };
    [&[OBJECT_TAG][..], &splice.to_le_bytes(), &uncompressed_len.to_le_bytes(), bytes].concat()
}

fn decode_content(value: &[u8]) -> Option<Content> {
    let (splice, rest) = value.strip_prefix(&[OBJECT_TAG])?.split_first_chunk()?;
    let (uncompressed_len, bytes) = rest.split_first_chunk()?;
    match (u32::from_le_bytes(*splice), u32::from_le_bytes(*uncompressed_len)) {
        (splice, 0) => {
            let splice = splice as usize;
            (splice < bytes.len()).then(|| Content::Plain(Encoded { bytes: bytes.to_vec(), splice }))
        }
        (splice, len) => Body::read_compressed(bytes, len.into(), splice).map(Content::Compressed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conformance::{body, key};

    #[test]
    fn no_name_escapes_its_tenant() {
        let layout = Layout::new("/p", None);
        assert_eq!(layout.object(&key("t", "", "n")), "/p/tenants/t/configmaps//n");
        let (start, end) = range(layout.tenant(&Tenant::logical("t")));
        for tenant in ["t", "t/", "t0", "t-", "t%2F", "%252F/%", ""] {
            let encoded = layout.object(&key(tenant, "a/b", "%2F"));
            assert_eq!(layout.parse(&encoded), Record::Object([tenant, "configmaps", "a/b", "%2F"].map(Cow::from)));
            assert_eq!((&start..&end).contains(&&encoded), tenant == "t", "{tenant}");
        }
    }

    #[test]
    fn slices_follow_the_first_digits_of_a_uuid() {
        let layout = Layout::new("/p", None);
        let end = |tenant: &str| layout.slice_end(&layout.tenant(&Tenant::logical(tenant)));
        assert_eq!(end("3fa1").unwrap(), "/p/tenants/40");
        assert_eq!(end("v-3fa1").unwrap(), "/p/tenants/v-40");
        assert_eq!(end("ffa1"), None);
        assert_eq!(end("v-ffa1"), None);
    }

    #[test]
    fn rejects_truncated_values() {
        let encoded = body("x");
        let value = encode_content(&Content::new(encoded.clone()));
        assert!(matches!(decode_content(&value), Some(Content::Plain(decoded)) if decoded == encoded));
        assert!((0..=9 + encoded.splice).all(|len| decode_content(&value[..len]).is_none()));
    }
}
