//! An entry of an archive, as its header and the extensions before it describe it.

use super::header::{Extension, Header, Type, until_nul};
use crate::inventory::Attributes;

pub(super) struct Entry {
    pub(super) type_: Type,
    /// That of a directory lacks its final slash.
    pub(super) name: Vec<u8>,
    pub(super) target: Vec<u8>,
    pub(super) attributes: Attributes,
    /// The bytes that follow the header, without their padding.
    pub(super) size: u64,
    /// The length of a sparse file, with its holes.
    pub(super) sparse_length: Option<u64>,
}

/// The values that replace those in the next header.
#[derive(Default)]
pub(super) struct Extensions {
    seen: Vec<Extension>,
    name: Option<Vec<u8>>,
    target: Option<Vec<u8>>,
    user: Option<u64>,
    group: Option<u64>,
    modified: Option<i64>,
    size: Option<u64>,
    sparse: Sparse,
}

/// The fields of a sparse file. Only version 1.0 of their format passes.
#[derive(Default, PartialEq, Eq)]
struct Sparse {
    major: Option<u64>,
    minor: Option<u64>,
    name: Option<Vec<u8>>,
    length: Option<u64>,
}

impl Entry {
    /// Returns `None` for a combination that `tar` does not write.
    pub(super) fn new(type_: Type, header: &Header<'_>, extensions: Extensions) -> Option<Self> {
        let Extensions { seen, name, target, user, group, modified, size, sparse } = extensions;
        let is_of_one_format = seen.iter().all(|extension| (*extension == Extension::Fields) == header.is_posix);
        if !is_of_one_format || !sparse.is_valid() {
            return None;
        }

        let mut name = sparse.name.or(name).unwrap_or_else(|| header.name.to_vec());
        if type_ == Type::Directory {
            name.pop_if(|byte| *byte == b'/');
        }
        let attributes = Attributes {
            mode: header.attributes.mode,
            user: user.unwrap_or(header.attributes.user),
            group: group.unwrap_or(header.attributes.group),
            modified: modified.unwrap_or(header.attributes.modified),
        };
        Some(Entry {
            type_,
            name,
            target: target.unwrap_or_else(|| header.target.to_vec()),
            attributes,
            size: size.unwrap_or(header.size),
            sparse_length: sparse.length,
        })
    }
}

impl Extensions {
    pub(super) fn is_empty(&self) -> bool {
        self.seen.is_empty()
    }

    /// Reads the content of an extension. Returns `None` if it is invalid, or the second one of its kind.
    pub(super) fn add(&mut self, extension: Extension, content: &[u8]) -> Option<()> {
        if self.seen.contains(&extension) {
            return None;
        }
        self.seen.push(extension);

        match extension {
            Extension::LongName => self.name = Some(until_nul(content).to_vec()),
            Extension::LongTarget => self.target = Some(until_nul(content).to_vec()),
            Extension::Fields => self.add_fields(content)?,
        }
        Some(())
    }

    /// Reads records of the form `LENGTH KEY=VALUE\n`. A value can have any bytes, so only the length shows its end.
    fn add_fields(&mut self, mut records: &[u8]) -> Option<()> {
        while !records.is_empty() {
            let (length, _) = split_once(records, b' ')?;
            let (record, rest) = records.split_at_checked(usize::try_from(decimal(length)?).ok()?)?;
            let (_, field) = split_once(record.strip_suffix(b"\n")?, b' ')?;
            let (key, value) = split_once(field, b'=')?;
            self.add_field(key, value)?;
            records = rest;
        }
        Some(())
    }

    fn add_field(&mut self, key: &[u8], value: &[u8]) -> Option<()> {
        match key {
            b"path" => self.name = Some(path(value)?),
            b"linkpath" => self.target = Some(path(value)?),
            b"uid" => self.user = Some(decimal(value)?),
            b"gid" => self.group = Some(decimal(value)?),
            b"mtime" => self.modified = Some(whole_seconds(value)?),
            b"size" => self.size = Some(decimal(value)?),
            b"GNU.sparse.major" => self.sparse.major = Some(decimal(value)?),
            b"GNU.sparse.minor" => self.sparse.minor = Some(decimal(value)?),
            b"GNU.sparse.name" => self.sparse.name = Some(path(value)?),
            b"GNU.sparse.realsize" => self.sparse.length = Some(decimal(value)?),
            // The unpacking `tar` selects the attributes that a volume may get.
            _ if key.starts_with(b"SCHILY.xattr.") => {}
            _ => return None,
        }
        Some(())
    }
}

impl Sparse {
    fn is_valid(&self) -> bool {
        let is_complete = matches!(self, Sparse { major: Some(1), minor: Some(0), name: Some(_), length: Some(_) });
        is_complete || *self == Sparse::default()
    }
}

/// Reads a number that fits a file's offset, and that has only digits.
pub(super) fn decimal(text: &[u8]) -> Option<u64> {
    if !text.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let number: i64 = str::from_utf8(text).ok()?.parse().ok()?;
    Some(number.unsigned_abs())
}

/// Reads a time such as `-1.5`, and rounds it down, as `stat` does.
fn whole_seconds(text: &[u8]) -> Option<i64> {
    let (seconds, fraction) = split_once(text, b'.').unwrap_or((text, b""));
    let Some(digits) = seconds.strip_prefix(b"-") else { return Some(decimal(seconds)?.cast_signed()) };

    let has_fraction = fraction.iter().any(|digit| *digit != b'0');
    Some(-decimal(digits)?.cast_signed() - i64::from(has_fraction))
}

/// Refuses a name that `tar` would take for a shorter one, or ignore.
fn path(value: &[u8]) -> Option<Vec<u8>> {
    let is_whole = !value.is_empty() && !value.contains(&0);
    is_whole.then(|| value.to_vec())
}

fn split_once(text: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    let index = text.iter().position(|byte| *byte == separator)?;
    Some((&text[..index], &text[index + 1..]))
}
