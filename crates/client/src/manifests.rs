//! The manifest reader of all commands. It reads files, directories and stdin as `kubectl apply -f` does.

mod manifest;
mod select;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use allotment_core::releases::has_manifest_extension;
use allotment_machinery::json::Value;
use allotment_machinery::printable::sanitize;
use allotment_machinery::yaml;
use allotment_pki::input::read_limited;
use allotment_system::terminal::note;
use anyhow::{Context as _, Result, anyhow, ensure};

use self::select::Selection;

pub(crate) use manifest::unquoted_error;
pub use manifest::{Manifest, Origin, decode_error};
pub use select::{ALL_KINDS, GroupKind};

/// Maximum number of problems to list. A file that is no manifest at all has one in every document.
const MAX_PROBLEMS: usize = 100;
/// Maximum number of mappings in the specs that a command reads from one file. Decoding a free-form mapping, as in
/// `providerConfig`, takes about two kilobytes, so the parser's limit on nodes would allow several gigabytes.
const MAX_MAPPINGS: usize = 350_000;

/// Limits on the sum of all files, for a command that decodes every object and holds several copies of it.
const MAX_TOTAL_VALUES: usize = 1_000_000;
const MAX_TOTAL_BYTES: usize = 64 << 20;

/// The objects that a command needs from its files.
#[derive(Debug, Default)]
pub struct Input {
    manifests: Vec<Manifest>,
    /// Describes input that was skipped, but that the user probably meant the command to read.
    problems: Vec<String>,
    /// The number of skipped objects of each other kind.
    others: BTreeMap<String, usize>,
    /// The values and bytes that further files may have, if the total is limited.
    budget: Option<(usize, usize)>,
}

impl Input {
    /// Reads the objects of the `wanted` kinds in order, and reports the other kinds on stderr. A path is a file, a
    /// directory, or `-` for stdin.
    ///
    /// # Errors
    /// Fails if a file is unreadable, exceeds a limit, or is neither YAML nor JSON.
    pub fn read(paths: &[impl AsRef<Path>], recursive: bool, wanted: &[GroupKind]) -> Result<Self> {
        Input::default().read_all(paths, recursive, wanted)
    }

    /// Like [`Input::read`], but also limits the sum of all files.
    pub fn read_bounded(paths: &[impl AsRef<Path>], recursive: bool, wanted: &[GroupKind]) -> Result<Self> {
        Input { budget: Some((MAX_TOTAL_VALUES, MAX_TOTAL_BYTES)), ..Input::default() }
            .read_all(paths, recursive, wanted)
    }

    fn read_all(self, paths: &[impl AsRef<Path>], recursive: bool, wanted: &[GroupKind]) -> Result<Self> {
        let mut input = self;
        for path in paths.iter().map(AsRef::as_ref) {
            let is_directory = path != Path::new("-") && path.is_dir();
            let files = if is_directory { list(path, recursive) } else { Ok(vec![path.to_owned()]) };
            for file in files.with_context(|| format!("cannot read {}", path.display()))? {
                let name = display_name(&file);
                let text = text(&file).with_context(|| format!("cannot read {name}"))?;
                if input.add(&name, text, wanted)? == 0 {
                    let problem = format!("{name} contains no objects");
                    if is_directory { warn(&problem) } else { input.problems.push(problem) }
                }
            }
        }
        if !input.others.is_empty() {
            let counts: Vec<String> = input.others.iter().map(|(kind, count)| format!("{kind} ({count})")).collect();
            note(&sanitize(&format!("skipped other kinds: {}", counts.join(", "))));
        }
        Ok(input)
    }

    /// Adds the objects in the text of one file, and returns their number.
    pub fn add(&mut self, file: &str, text: String, wanted: &[GroupKind]) -> Result<usize> {
        let mut count = 0;
        let first = self.manifests.len();
        let len = text.len();
        let on_manifest = |manifest: Manifest| {
            count += 1;
            match select::select(&manifest.value, wanted) {
                Selection::Wanted => self.manifests.push(manifest),
                Selection::Other => *self.others.entry(manifest.kind().to_owned()).or_default() += 1,
                Selection::Mistake(problem) if self.problems.len() < MAX_PROBLEMS => {
                    self.problems.push(format!("{file}: {}", manifest.origin.with_line(&problem)));
                }
                Selection::Mistake(_) => {}
            }
        };
        manifest::parse(file, text, on_manifest).map_err(|error| anyhow!("cannot read {file}: {error}"))?;
        let specs = self.manifests[first..].iter().filter_map(|manifest| manifest.value.get("spec"));
        ensure!(
            specs.map(count_mappings).sum::<usize>() <= MAX_MAPPINGS,
            "cannot read {file}: its specs have more than {MAX_MAPPINGS} mappings; split it into several files"
        );
        if let Some((values, bytes)) = self.budget {
            let added = self.manifests[first..].iter().map(|manifest| count_values(&manifest.value)).sum();
            self.budget = values.checked_sub(added).zip(bytes.checked_sub(len));
            ensure!(
                self.budget.is_some(),
                "cannot read {file}: together, the files exceed {MAX_TOTAL_VALUES} values or {MAX_TOTAL_BYTES} bytes; \
                 leave some objects out, and apply them later with kubectl"
            );
        }
        Ok(count)
    }

    /// Returns the objects, and the problems for the caller to report.
    pub fn into_parts(self) -> (Vec<Manifest>, Vec<String>) {
        (self.manifests, self.problems)
    }

    /// Returns the objects. Fails if there is a problem.
    pub fn strict(self) -> Result<Vec<Manifest>> {
        ensure!(self.problems.is_empty(), "{}", self.problems.join("; "));
        Ok(self.manifests)
    }
}

/// Prints a warning that may quote the input.
pub fn warn(text: &str) {
    note(&sanitize(&format!("warning: {text}")));
}

/// Returns the name to use for an input file in messages.
pub fn display_name(path: &Path) -> String {
    match path.to_str() {
        Some("-") => "stdin".to_owned(),
        _ => path.display().to_string(),
    }
}

fn count_mappings(value: &Value) -> usize {
    match value {
        Value::Object(fields) => 1 + fields.iter().map(|(_, value)| count_mappings(value)).sum::<usize>(),
        Value::Array(items) => items.iter().map(count_mappings).sum(),
        _ => 0,
    }
}

fn count_values(value: &Value) -> usize {
    1 + match value {
        Value::Object(fields) => fields.iter().map(|(_, value)| count_values(value)).sum(),
        Value::Array(items) => items.iter().map(count_values).sum(),
        _ => 0,
    }
}

/// Lists the manifest files of a directory as kubectl does: by name, depth first, and without following links to
/// directories.
fn list(directory: &Path, recursive: bool) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    let mut pending = entries(directory)?;
    while let Some(path) = pending.pop_first() {
        if !path.is_dir() {
            files.extend(is_manifest(&path).then_some(path));
        } else if recursive && !path.is_symlink() {
            pending.extend(entries(&path).with_context(|| format!("cannot list {}", path.display()))?);
        } else if may_have_manifests(&path) {
            let fix = if path.is_symlink() { "it is a link, so pass its path" } else { "pass -R" };
            note(&sanitize(&format!("skipped the subdirectory {}; {fix} to read it", path.display())));
        }
    }
    ensure!(!files.is_empty(), "the directory has no .yaml, .yml or .json files");
    Ok(files)
}

fn may_have_manifests(directory: &Path) -> bool {
    !file_name(directory).starts_with('.')
        && entries(directory).is_ok_and(|paths| paths.iter().any(|path| is_manifest(path) || path.is_dir()))
}

fn entries(directory: &Path) -> Result<BTreeSet<PathBuf>> {
    fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect()
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn is_manifest(path: &Path) -> bool {
    let name = file_name(path);
    // macOS stores extended attributes in `._` files.
    has_manifest_extension(&name) && !name.starts_with("._")
}

fn text(path: &Path) -> Result<String> {
    let bytes = match path.to_str() {
        Some("-") => read_limited(std::io::stdin().lock(), yaml::MAX_LENGTH)?,
        _ => read_limited(fs::File::open(path)?, yaml::MAX_LENGTH)?,
    };
    let (text, replaced) = yaml::decode_lossy(&bytes)?;
    if let Some(error) = replaced {
        warn(&format!("{}: {error}; like kubectl, using U+FFFD for the invalid characters", display_name(path)));
    }
    Ok(text.into_owned())
}
