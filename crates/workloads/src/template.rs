//! Hashes of Pod templates, which name ReplicaSets and ControllerRevisions.

use allotment_machinery::json::Value;

/// The characters for the digits of a hash. They include no vowels, so that no words appear.
const DIGITS: &[u8; 10] = b"456789bcdf";

/// Returns up to ten characters. Only names depend on them: controllers compare the templates themselves.
pub(crate) fn hash(template: &Value, collisions: i64) -> String {
    let bytes = template.to_vec().into_iter().chain(collisions.to_le_bytes());
    let fnv = bytes.fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    fnv.to_string().bytes().map(|digit| char::from(DIGITS[usize::from(digit - b'0')])).collect()
}
