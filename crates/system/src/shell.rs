//! Quotes the words of the command lines that users copy.

use std::path::Path;

/// Quotes a word for a POSIX shell, if it needs quotes.
pub fn quote(word: &str) -> String {
    // Only a NUL byte makes quoting fail, and this quoter accepts it.
    shlex::Quoter::new().allow_nul(true).quote(word).unwrap_or_default().into_owned()
}

/// Quotes a path like [`quote`].
pub fn quote_path(path: &Path) -> String {
    quote(&path.to_string_lossy())
}

/// Splits a line into words like a POSIX shell. Returns `None` if a quote is open.
pub fn split(line: &str) -> Option<Vec<String>> {
    shlex::split(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_paths_for_the_shell() {
        assert_eq!(quote_path(Path::new("/a/b.c")), "/a/b.c");
        assert_eq!(quote_path(Path::new("/a b/c")), "'/a b/c'");
        assert_eq!(quote_path(Path::new("/a b/it's")), r#""/a b/it's""#);
    }

    #[test]
    fn commands_are_safe_to_paste() {
        assert_eq!(quote("team-a/x"), "team-a/x");
        assert_eq!(quote("?a; $(b) 'c'"), r#"'?a; $(b) '"'c'""#);
        assert_eq!(quote(""), "''");
    }
}
