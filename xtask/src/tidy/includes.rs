//! Finds files that a crate's sources include from outside the crate. Its package would lack them.

/// Returns one violation for each such `include_str!` or `include_bytes!` in `crates/*/src`.
pub(super) fn check(file: &str, text: &str) -> Vec<String> {
    let parts: Vec<&str> = file.split('/').collect();
    let ["crates", _, "src", below_src @ ..] = &parts[..] else { return Vec::new() };
    let macros = ["include_str!(", "include_bytes!("].into_iter().flat_map(|name| text.match_indices(name));
    macros
        .filter(|(start, _)| {
            let path = text[*start..].split('"').nth(1).unwrap_or_default();
            path == "CARGO_MANIFEST_DIR" || path.split('/').take_while(|part| *part == "..").count() > below_src.len()
        })
        .map(|(start, _)| {
            let line = text[..start].matches('\n').count() + 1;
            format!(
                "{file}:{line}: include a relative path inside the crate, such as a symbolic link in its `embedded`"
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_only_paths_that_leave_the_crate() {
        for (file, text, violations) in [
            ("crates/a/src/b/c.rs", r#"include_str!("../../embedded/d")"#, 0),
            ("crates/a/src/b/c.rs", r#"include_str!("../../../d")"#, 1),
            ("crates/a/src/lib.rs", "include_bytes!(concat!(\n\"../../d/\", $name))", 1),
            ("crates/a/src/lib.rs", r#"include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../d"))"#, 1),
            ("crates/a/tests/b.rs", r#"include_str!("../../../d")"#, 0),
        ] {
            assert_eq!(check(file, text).len(), violations, "{file}: {text}");
        }
    }
}
