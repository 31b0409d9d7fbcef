//! Reads input files, with a size limit.

use std::io::Read;
use std::path::Path;

use allotment_machinery::yaml;
use anyhow::{Context as _, bail};

/// Reads a file, or stdin if the path is `-`.
///
/// # Errors
/// Fails if the file is unreadable or exceeds the YAML size limit. The error includes the path.
pub(super) fn text(path: &Path) -> anyhow::Result<String> {
    let text = || match path.to_str() {
        Some("-") => read_limited(std::io::stdin().lock(), yaml::MAX_LENGTH),
        _ => read_limited(std::fs::File::open(path)?, yaml::MAX_LENGTH),
    };
    text().with_context(|| format!("cannot read {}", display_name(path)))
}

fn read_limited(source: impl Read, max_bytes: usize) -> anyhow::Result<String> {
    let mut bytes = Vec::new();
    // Read one extra byte to detect input that exceeds the limit.
    source.take(max_bytes as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > max_bytes {
        bail!("the input exceeds {max_bytes} bytes");
    }
    Ok(yaml::decode(&bytes)?.into_owned())
}

/// Returns the name to use for an input file in messages.
pub(super) fn display_name(path: &Path) -> String {
    match path.to_str() {
        Some("-") => "stdin".to_owned(),
        _ => path.display().to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_input_over_the_limit() {
        let check = |max_bytes: usize, expect: Result<&str, &str>| {
            let read = read_limited("a: b\n".as_bytes(), max_bytes).map_err(|error| error.to_string());
            assert_eq!(read, expect.map(str::to_owned).map_err(str::to_owned), "{max_bytes}");
        };
        check(6, Ok("a: b\n"));
        check(5, Ok("a: b\n"));
        check(4, Err("the input exceeds 4 bytes"));
    }
}
