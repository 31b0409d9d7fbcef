//! Locates fields in a JSON body, so strict decoding errors can be reported in document order, as kube-apiserver does
//! for built-in kinds.

use std::collections::BTreeMap;

use allotment_machinery::json::{self, Value};

/// The byte offsets of a field's first two occurrences.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Offsets {
    pub(super) first: usize,
    /// `usize::MAX` if the field is not duplicated.
    pub(super) second: usize,
}

/// Returns the offsets of `paths`, such as `spec.list[0].name`, in a valid JSON body. Omits paths that do not occur.
pub(super) fn find_offsets<'a>(body: &[u8], paths: impl Iterator<Item = &'a str>) -> BTreeMap<&'a str, Offsets> {
    let mut found: BTreeMap<&str, Option<Offsets>> = paths.map(|path| (path, None)).collect();
    let mut reader = Reader { body, position: 0, path: String::new(), found: &mut found };
    reader.read();
    found.into_iter().filter_map(|(path, offsets)| Some((path, offsets?))).collect()
}

/// An open container.
enum Frame {
    /// An object, with the length of its path.
    Object(usize),
    /// An array, with the length of its path and the next index.
    List(usize, usize),
}

struct Reader<'a, 'b> {
    body: &'a [u8],
    position: usize,
    path: String,
    found: &'a mut BTreeMap<&'b str, Option<Offsets>>,
}

impl Reader<'_, '_> {
    /// Scans the body once. Uses an explicit stack, because the client controls the nesting depth.
    fn read(&mut self) {
        let mut frames: Vec<Frame> = Vec::new();
        while let Some(byte) = self.body.get(self.position) {
            match byte {
                b'{' => {
                    self.enter(frames.last_mut());
                    frames.push(Frame::Object(self.path.len()));
                }
                b'[' => {
                    self.enter(frames.last_mut());
                    frames.push(Frame::List(self.path.len(), 0));
                }
                b'}' | b']' => {
                    frames.pop();
                }
                b'"' => {
                    let start = self.position;
                    self.skip_string();
                    if let Some(Frame::Object(length)) = frames.last()
                        && self.is_key()
                    {
                        self.path.truncate(*length);
                        self.key(start);
                    }
                    continue;
                }
                _ => {}
            }
            if let (b',', Some(Frame::List(_, index))) = (byte, frames.last_mut()) {
                *index += 1;
            }
            self.position += 1;
        }
    }

    /// Appends the index to the path if the value that starts here is an array element.
    fn enter(&mut self, frame: Option<&mut Frame>) {
        if let Some(Frame::List(length, index)) = frame {
            self.path.truncate(*length);
            self.path.push_str(&format!("[{index}]"));
        }
    }

    fn skip_string(&mut self) {
        self.position += 1;
        while let Some(byte) = self.body.get(self.position) {
            self.position += match byte {
                b'\\' => 2,
                _ => 1,
            };
            if *byte == b'"' {
                return;
            }
        }
    }

    /// Returns whether the string just skipped is an object key.
    fn is_key(&self) -> bool {
        self.body[self.position.min(self.body.len())..].iter().find(|byte| !byte.is_ascii_whitespace()) == Some(&b':')
    }

    fn key(&mut self, start: usize) {
        let Ok(Value::String(key)) = json::parse(&self.body[start..self.position.min(self.body.len())]) else { return };
        if !self.path.is_empty() {
            self.path.push('.');
        }
        self.path.push_str(&key);
        if let Some(offsets) = self.found.get_mut(self.path.as_str()) {
            match offsets {
                None => *offsets = Some(Offsets { first: start, second: usize::MAX }),
                Some(offsets) if offsets.second == usize::MAX => offsets.second = start,
                Some(_) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_field_offsets() {
        let body = br#"{"a":{"x":1,"x":[2,{"y":"}"}]},"b":[{"x":1},{"c\"":"{\"x\":1}","x":1}],"x":1}"#;
        let paths = ["a.x", "a.x[1].y", "b[1].x", "x", "b[0].x", "a.nope"];
        let offsets = find_offsets(body, paths.into_iter());
        let mut order: Vec<&str> = offsets.keys().copied().collect();
        order.sort_by_key(|path| offsets[path].first);
        assert_eq!(order, ["a.x", "a.x[1].y", "b[0].x", "b[1].x", "x"]);
        assert!(offsets["a.x"].second > offsets["a.x"].first && offsets["a.x"].second < offsets["a.x[1].y"].first);
        assert_eq!(offsets["x"].second, usize::MAX);
    }
}
