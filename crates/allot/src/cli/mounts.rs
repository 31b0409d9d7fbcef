//! The flags that give a cluster directories of this machine.

use std::fs;

use allotment_api::nodes::Mount;
use clap::Args;

/// `--mount` and `--no-mounts`
#[derive(Clone, Debug, Args)]
pub(crate) struct MountFlags {
    /// Let hostPath volumes at or below PATH use a directory of this machine; append :ro for read-only (repeatable)
    #[arg(long = "mount", value_name = "DIR:PATH", value_parser = parse_mount)]
    pub(crate) mounts: Vec<Mount>,
    /// Remove the mounts of an existing cluster
    #[arg(long, conflicts_with = "mounts")]
    pub(crate) no_mounts: bool,
}

fn parse_mount(text: &str) -> Result<Mount, String> {
    let read_only = text.ends_with(":ro");
    let paths = text.strip_suffix(":ro").or(text.strip_suffix(":rw")).unwrap_or(text);
    let Some((directory, path)) = paths.rsplit_once(':').filter(|(_, path)| path.starts_with('/')) else {
        return Err("expected DIR:PATH or DIR:PATH:ro with an absolute PATH, such as ./src:/src".to_owned());
    };
    // The platform has another working directory, and follows no link.
    let real = fs::canonicalize(directory).map_err(|error| format!("cannot read {directory:?}: {error}"))?;
    if !real.is_dir() {
        return Err(format!("{directory} is not a directory; mount its directory, and name the file in the hostPath"));
    }
    let real = real.to_str().ok_or("the directory's path is not valid UTF-8; rename it")?;
    let trimmed = path.trim_end_matches('/');
    let mut mount = Mount::new(real, if trimmed.is_empty() { path } else { trimmed });
    mount.read_only = read_only;
    Ok(mount)
}

#[cfg(test)]
mod tests {
    use allotment_core::nodes::mounts::describe;

    use super::*;

    #[test]
    fn resolves_the_directory_and_takes_an_option() {
        let source = fs::canonicalize("src").unwrap();
        for (text, expected) in [("./src:/src/", "/src"), ("src:/a:ro", "/a:ro"), ("src/../src:/a:rw", "/a")] {
            assert_eq!(describe(&parse_mount(text).unwrap()), format!("{}:{expected}", source.display()));
        }
        for text in ["src", "src:a", "src:/a:z", "missing:/a", "Cargo.toml:/a", ":/a"] {
            assert!(parse_mount(text).is_err(), "{text}");
        }
    }
}
