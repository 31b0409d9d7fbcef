//! Decodes the bytes of a file or request body: UTF-8, UTF-16 and byte order marks.

use std::borrow::Cow;

/// An error for a file that is neither UTF-8 nor UTF-16 with a byte order mark.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not valid {encoding} text; save the file as UTF-8")]
pub struct EncodingError {
    line: usize,
    encoding: &'static str,
}

/// Decodes UTF-8, or UTF-16 with a byte order mark. Removes the marks, including those of concatenated files.
///
/// Comments may be in another encoding, such as Latin-1.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    match decode_lossy(bytes)? {
        (text, None) => Ok(text),
        (_, Some(error)) => Err(error),
    }
}

/// Decodes like [`decode`], but replaces invalid UTF-8 outside comments with U+FFFD, as kubectl does. Also returns the
/// first such place.
pub fn decode_lossy(bytes: &[u8]) -> Result<(Cow<'_, str>, Option<EncodingError>), EncodingError> {
    let invalid_line = |index: usize| EncodingError { line: index + 1, encoding: "UTF-8" };
    let (text, replaced) = match bytes {
        [0xff, 0xfe, rest @ ..] => (decode_utf16(rest, u16::from_le_bytes)?.into(), None),
        [0xfe, 0xff, rest @ ..] => (decode_utf16(rest, u16::from_be_bytes)?.into(), None),
        _ => match str::from_utf8(bytes) {
            Ok(text) => (Cow::Borrowed(text), None),
            Err(_) => {
                let mut lines = bytes.split(|byte| *byte == b'\n');
                (String::from_utf8_lossy(bytes), lines.position(is_invalid_outside_comment).map(invalid_line))
            }
        },
    };
    // NUL indicates a binary file, or UTF-16 without a byte order mark.
    if let Some(offset) = text.find('\0') {
        return Err(invalid_line(text[..offset].matches('\n').count()));
    }
    Ok((without_marks(text), replaced))
}

/// Removes the byte order marks at the start of lines.
pub(super) fn without_marks(text: Cow<'_, str>) -> Cow<'_, str> {
    if !text.contains('\u{feff}') {
        return text;
    }
    Cow::Owned(text.split_inclusive('\n').map(|line| line.trim_start_matches('\u{feff}')).collect())
}

fn is_invalid_outside_comment(line: &[u8]) -> bool {
    line.utf8_chunks().next().is_some_and(|chunk| {
        let before = chunk.valid().trim_start_matches('\u{feff}');
        !chunk.invalid().is_empty() && !before.starts_with('#') && !before.contains(" #") && !before.contains("\t#")
    })
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, EncodingError> {
    let invalid_after = |text: &str| EncodingError { line: text.split('\n').count(), encoding: "UTF-16" };
    let (pairs, remainder) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    for character in char::decode_utf16(pairs.iter().copied().map(unit)) {
        let character = character.map_err(|_| invalid_after(&text))?;
        text.push(character);
    }
    if remainder.is_empty() { Ok(text) } else { Err(invalid_after(&text)) }
}
