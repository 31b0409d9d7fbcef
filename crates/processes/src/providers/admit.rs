//! Checks which provider executables may run.
//!
//! Any user who can create a ClusterProvider chooses the path. It must therefore resolve to a file in `--provider-dir`
//! that only the server's user or root can modify.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// Resolves `package`, an absolute path or one relative to `dir`, to an executable. `dir` must be canonical.
///
/// # Errors
/// Returns the cause and the fix if the file is not allowed to run.
pub(super) fn resolve(dir: &Path, package: &str) -> Result<PathBuf, String> {
    let requested = dir.join(package);
    let reject = |cause: String| Err(format!("\"{package}\" is not allowed to run: {cause}"));
    let path = match requested.canonicalize() {
        Ok(path) => path,
        Err(error) => return reject(format!("{}: {error}", requested.display())),
    };
    if !path.starts_with(dir) {
        return reject(format!("{} is outside --provider-dir {}", path.display(), dir.display()));
    }
    let uid = rustix::process::geteuid().as_raw();
    let stat = |path: &Path| path.symlink_metadata().map_err(|error| format!("{}: {error}", path.display()));
    let metadata = stat(&path)?;
    if !metadata.is_file() {
        return reject(format!("{} is not a regular file", path.display()));
    }
    if metadata.mode() & 0o111 == 0 {
        return reject(format!("{0} is not executable; run chmod +x {0}", path.display()));
    }
    // Write access to a parent directory is enough to replace the file.
    let parents = path.ancestors().skip(1).take_while(|parent| parent.starts_with(dir));
    for path in std::iter::once(path.as_path()).chain(parents) {
        if let Some(cause) = insecure_permissions(path, &stat(path)?, uid) {
            return reject(cause);
        }
    }
    Ok(path)
}

fn insecure_permissions(path: &Path, metadata: &Metadata, uid: u32) -> Option<String> {
    if metadata.uid() != uid && metadata.uid() != 0 {
        let owner = metadata.uid();
        return Some(format!(
            "{} is owned by user {owner}; it must be owned by the server's user ({uid}) or root",
            path.display()
        ));
    }
    (metadata.mode() & 0o022 != 0)
        .then(|| format!("{0} is writable by other users; run chmod go-w {0}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    fn set_mode(path: &Path, mode: u32) {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }

    #[test]
    fn allows_only_protected_files_in_provider_dir() {
        let temp = tempfile::tempdir().unwrap();
        let root = temp.path();
        let dir = root.join("providers");
        fs::create_dir_all(dir.join("sub")).unwrap();
        let dir = dir.canonicalize().unwrap();
        for parent in [&dir, &dir.join("sub")] {
            set_mode(parent, 0o755);
        }
        let (plain, inner, outer) = (dir.join("plain"), dir.join("sub/inner"), root.join("outer"));
        for path in [&plain, &inner, &outer] {
            fs::write(path, "#!/bin/sh\n").unwrap();
            set_mode(path, 0o755);
        }
        symlink("plain", dir.join("link")).unwrap();
        symlink("../outer", dir.join("escape")).unwrap();
        fs::write(dir.join("data"), "").unwrap();
        set_mode(&dir.join("data"), 0o644);
        let absolute = |path: &Path| path.to_str().unwrap().to_owned();
        let check = |package: &str, expect: Result<&Path, &str>| match (resolve(&dir, package), expect) {
            (Ok(path), Ok(expected_path)) => assert_eq!(path, expected_path, "{package}"),
            (Err(cause), Err(part)) => assert!(cause.contains(part), "{package}: {cause}"),
            (found, _) => panic!("{package}: {found:?}"),
        };
        check("plain", Ok(&plain));
        check("./sub/../sub/inner", Ok(&inner));
        check(&absolute(&inner), Ok(&inner));
        check("link", Ok(&plain));
        check("escape", Err("is outside"));
        check("../outer", Err("is outside"));
        check(&absolute(&outer), Err("is outside"));
        check("/bin/sh", Err("is outside"));
        check("sub", Err("is not a regular file"));
        check(".", Err("is not a regular file"));
        check("data", Err("chmod +x"));
        check("absent", Err("No such file"));
        set_mode(&plain, 0o775);
        check("plain", Err("chmod go-w"));
        set_mode(&plain, 0o757);
        check("link", Err("chmod go-w"));
        set_mode(&plain, 0o755);
        set_mode(&dir.join("sub"), 0o777);
        check("sub/inner", Err("chmod go-w"));
        check("plain", Ok(&plain));
        set_mode(&dir, 0o777);
        check("plain", Err("chmod go-w"));
    }
}
