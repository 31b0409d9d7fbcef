//! Adds contexts to kubectl's kubeconfig for `--merge`, and removes them for `allot delete cluster`.
//!
//! # Guarantees
//! - Other content is preserved. Comments are lost, as with `kubectl config`.
//! - An update keeps the user's edits, such as the context's namespace.
//! - An entry with the same name is replaced only if it belongs to the same AccessRequest, or the user confirms the
//!   replacement at a terminal.
//! - The file is replaced atomically, with mode 0600, under kubectl's lock. Symlinks are preserved.
//! - A file owned by another user is never replaced, because that would change its owner.

mod edits;
pub(crate) mod file;

use std::fs;
use std::io::{self, BufRead, IsTerminal, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use allotment_framework::client::{Kubeconfig, Section};
use allotment_machinery::json::{Map, Value};
use allotment_machinery::{json as value, yaml};
use allotment_system::daemon::CLUSTER_NAME;
use allotment_system::exit::Outcome;
use allotment_system::{paths, terminal};
use anyhow::{Context as _, anyhow, bail};
use serde_json::json;

use self::file::{distinct, read_optional};

/// The name of the kubeconfig extension that marks entries written by this command.
const EXTENSION_NAME: &str = "allotment";
/// The lists in a kubeconfig, each with the field that holds an entry's content.
const LISTS: [(&str, &str); 3] = [("clusters", "cluster"), ("contexts", "context"), ("users", "user")];

/// Maximum attempts when other processes modify the file concurrently.
const MAX_ATTEMPTS: usize = 20;

/// Returns whether a terminal is available for the confirmation prompt.
pub fn can_prompt() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// The context to merge.
pub struct Entry<'a> {
    /// The name of the context, cluster and user. It identifies the AccessRequest.
    pub name: &'a str,
    /// The platform's URL, or another stable ID.
    pub platform: &'a str,
    /// A kubeconfig with one cluster, one user and one context.
    pub kubeconfig: &'a str,
}

/// Merges the entry and prints the context name. Skips the prompt if `confirmed` is set.
pub fn run(entry: &Entry<'_>, confirmed: bool) -> Outcome {
    apply(entry, confirmed)?;
    terminal::note(&format!("use it with: kubectl --context {} …", entry.name));
    terminal::data(entry.name)
}

/// Fails if no file can receive a context with this name.
pub fn check(name: &str) -> anyhow::Result<()> {
    Destination::find(name, &candidates()?).map(drop)
}

/// Removes the entries that [`apply`] wrote for this name and platform.
pub fn remove(name: &str, platform: &str) -> anyhow::Result<()> {
    remove_entries(name, |entry| owner(entry) == Some((name, platform)))
}

/// Removes all entries that [`apply`] wrote for a platform.
pub fn remove_all(platform: &str) -> anyhow::Result<()> {
    remove_entries(EXTENSION_NAME, |entry| owner(entry).is_some_and(|(_, owner)| owner == platform))
}

/// Reads only the files that contain `word`.
fn remove_entries(word: &str, is_merged: impl Fn(&Value) -> bool + Copy) -> anyhow::Result<()> {
    for path in candidates()? {
        let Some(before) = read_optional(&path)?.filter(|text| text.contains(word)) else { continue };
        let original = parse_kubeconfig(&path, &before)?;
        let mut content = original.clone();
        for (list, _) in LISTS {
            if let Some(entries) = content.get_mut(list).and_then(Value::as_array_mut) {
                entries.retain(|entry| !is_merged(entry));
            }
        }
        if content == original {
            continue;
        }
        let current = original.get("current-context").and_then(Value::as_str).unwrap_or_default();
        if find(&original, "contexts", current).is_some_and(is_merged) {
            content.insert("current-context", "");
        }
        let metadata = fs::metadata(&path)?;
        if metadata.uid() != rustix::process::geteuid().as_raw() || metadata.permissions().readonly() {
            bail!("{} is read-only or belongs to another user", path.display());
        }
        if !file::replace(&path, Some(&before), &yaml::to_string(&Value::from(content)))? {
            bail!("another process modified {}; run this command again", path.display());
        }
    }
    Ok(())
}

/// Merges the entry. Skips the prompt if `confirmed` is set.
pub fn apply(entry: &Entry<'_>, confirmed: bool) -> Outcome {
    let files = candidates()?;
    if listed_files().iter().any(|path| is_cluster_file(path)) {
        terminal::note(
            "warning: not merging into a file under ~/.kube/allot; remove it from KUBECONFIG to use the context",
        );
    }
    for _ in 0..MAX_ATTEMPTS {
        let plan = Plan::new(entry, &files)?;
        if try_apply(entry, confirmed, &plan)? {
            return Ok(());
        }
        terminal::note(&format!("{} was modified by another process; retrying", plan.path.display()));
    }
    Err(anyhow!("other processes keep modifying the kubeconfig; nothing was written, try again later").into())
}

/// Confirms and applies a plan. Returns `false` if the file changed after the plan was made.
fn try_apply(entry: &Entry<'_>, confirmed: bool, plan: &Plan) -> anyhow::Result<bool> {
    let path = plan.path.display();
    if !plan.changes() {
        terminal::note(&format!("{path} is already up to date"));
        return Ok(true);
    }
    if let Some(message) = plan.permission_error(rustix::process::geteuid().as_raw()) {
        bail!(message);
    }
    let description = plan.describe(entry.name);
    if confirmed {
        if let Some(conflicts) = plan.foreign() {
            let name = entry.name;
            bail!(
                "{path} already has {conflicts} named {name:?} from another source; nothing was written: rename or \
                 delete the entry, or run without --yes to confirm replacing it"
            );
        }
        description.iter().for_each(|line| terminal::note(line));
    } else if !confirm(&description)? {
        bail!("canceled; {path} was not changed");
    }
    plan.write()
}

fn listed_files() -> Vec<PathBuf> {
    let listed = std::env::var_os("KUBECONFIG").unwrap_or_default();
    std::env::split_paths(&listed).filter(|path| !path.as_os_str().is_empty()).collect()
}

/// Returns whether `allot create cluster` owns the file. It could no longer refresh one with a second context.
fn is_cluster_file(path: &Path) -> bool {
    paths::cluster_kubeconfigs().is_some_and(|dir| paths::resolve(path).starts_with(paths::resolve(&dir)))
}

/// Returns the files to merge into: those in `$KUBECONFIG` that are not a single cluster's, or `~/.kube/config`.
pub(crate) fn candidates() -> anyhow::Result<Vec<PathBuf>> {
    let mut listed = listed_files();
    listed.retain(|path| !is_cluster_file(path));
    if !listed.is_empty() {
        return Ok(distinct(listed));
    }
    let home = std::env::home_dir().filter(|home| !home.as_os_str().is_empty());
    let home =
        home.ok_or_else(|| anyhow!("cannot find your home directory; set KUBECONFIG to the file to merge into"))?;
    Ok(vec![home.join(".kube/config")])
}

/// A planned change to one kubeconfig file.
#[derive(Debug)]
struct Plan {
    path: PathBuf,
    /// The current content, if the file exists.
    before: Option<String>,
    /// The current owner and permissions, if the file exists.
    attributes: Option<FileAttributes>,
    after: Map,
    /// The state of the existing entry in each of [`LISTS`].
    found: [ExistingEntry; 3],
    /// Whether to set `current-context`, because no file sets it yet.
    is_current: bool,
}

/// The attributes that replacing a file would affect.
#[derive(Clone, Copy, Debug)]
struct FileAttributes {
    /// The owner's UID.
    owner: u32,
    mode: u32,
    /// The number of hard links.
    links: u64,
}

/// The state of an existing entry with the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExistingEntry {
    Absent,
    /// The entry is up to date.
    Same,
    /// The entry belongs to this AccessRequest, but is outdated.
    Outdated,
    /// The entry comes from another source.
    Foreign,
}

/// The file that receives an entry.
struct Destination<'a> {
    path: &'a PathBuf,
    before: Option<String>,
    content: Map,
    is_current: bool,
}

impl<'a> Destination<'a> {
    fn find(name: &str, files: &'a [PathBuf]) -> anyhow::Result<Self> {
        let mut read = Vec::new();
        for path in files {
            let text = read_optional(path)?;
            let content = text.as_deref().map(|text| parse_kubeconfig(path, text)).transpose()?;
            read.push((path, text, content.unwrap_or_default()));
        }
        let has_entry = |content: &Map| LISTS.iter().any(|(list, _)| find(content, list, name).is_some());
        let with_entry: Vec<usize> = (0..read.len()).filter(|index| has_entry(&read[*index].2)).collect();
        // Prefer the file that has the entry. Otherwise follow kubectl: the first existing file, or else the last one.
        let first = read.iter().position(|(_, text, _)| text.is_some());
        let chosen = match with_entry.as_slice() {
            [] => first.unwrap_or(read.len().saturating_sub(1)),
            [only] => *only,
            [left, right, ..] => bail!(
                "both {} and {} have an entry named {:?}, and kubectl would combine them; rename or delete one",
                read[*left].0.display(),
                read[*right].0.display(),
                name
            ),
        };
        let is_current = read
            .iter()
            .all(|(_, _, content)| content.get("current-context").and_then(Value::as_str).is_none_or(str::is_empty));
        let Some((path, before, content)) = read.into_iter().nth(chosen) else { bail!("KUBECONFIG names no file") };
        if before.as_deref().is_some_and(is_written_by_up) {
            bail!(
                "{} is the platform's kubeconfig, which `allot up` overwrites; merge into another file: \
                 KUBECONFIG=OTHER_FILE allot … --merge --kubeconfig {}",
                path.display(),
                path.display()
            );
        }
        Ok(Destination { path, before, content, is_current })
    }
}

impl Plan {
    fn new(entry: &Entry<'_>, files: &[PathBuf]) -> anyhow::Result<Plan> {
        let merged = entries(entry)?;
        let Destination { path, before, content: mut after, is_current } = Destination::find(entry.name, files)?;
        let mut found = [ExistingEntry::Absent; 3];
        for (((list, _), new), found) in LISTS.iter().zip(merged).zip(&mut found) {
            *found =
                upsert(&mut after, list, entry.name, new).with_context(|| format!("{}: {list}", path.display()))?;
        }
        for (field, value) in [("apiVersion", "v1"), ("kind", "Config")] {
            after.get_or_insert_with(field, || Value::from(value));
        }
        if is_current {
            after.insert("current-context", entry.name);
        }
        let attributes = fs::metadata(path).ok();
        let attributes = attributes.map(|found| FileAttributes {
            owner: found.uid(),
            mode: found.mode() & 0o777,
            links: found.nlink(),
        });
        Ok(Plan { path: path.clone(), before, attributes, after, found, is_current })
    }

    fn changes(&self) -> bool {
        self.found.iter().any(|found| *found != ExistingEntry::Same)
    }

    /// Returns an error message if the file is read-only or not owned by `user`.
    fn permission_error(&self, user: u32) -> Option<String> {
        let path = self.path.display();
        let attributes = self.attributes?;
        let owner = attributes.owner;
        if owner != user {
            return Some(format!(
                "{path} belongs to user {owner}, but you are user {user}; nothing was written: run this as user \
                 {owner}, or set KUBECONFIG to another file"
            ));
        }
        let read_only = attributes.mode & 0o200 == 0;
        read_only.then(|| {
            format!("{path} is read-only; nothing was written: run chmod u+w on it, or set KUBECONFIG to another file")
        })
    }

    /// Describes the conflicting entries from other sources, if any.
    fn foreign(&self) -> Option<String> {
        let kinds = LISTS.iter().zip(self.found).filter(|(_, found)| *found == ExistingEntry::Foreign);
        let kinds: Vec<&str> = kinds.map(|((_, kind), _)| *kind).collect();
        (!kinds.is_empty()).then(|| format!("a {}", kinds.join(", a ")))
    }

    /// Describes the plan for the confirmation prompt.
    fn describe(&self, name: &str) -> Vec<String> {
        let path = self.path.display();
        let is_update = self.found.contains(&ExistingEntry::Outdated);
        let subject = format!("context {name:?}, with a cluster and a user of that name");
        let mut lines = vec![match (&self.before, is_update) {
            (None, _) => format!("create {path} with {subject}"),
            (Some(_), false) => format!("add to {path}: {subject}"),
            (Some(_), true) => format!("update in {path}: {subject}"),
        }];
        if let Some(conflicts) = self.foreign() {
            lines.push(format!("  this replaces {conflicts} named {name:?} from another source"));
        }
        if self.is_current {
            lines.push("  it becomes the current context, because none is set".to_owned());
        }
        if let Some(FileAttributes { mode, .. }) = self.attributes.filter(|attributes| attributes.mode & 0o077 != 0) {
            lines.push(format!("  the file mode changes from {mode:04o} to 0600"));
        }
        if self.attributes.is_some_and(|attributes| attributes.links > 1) {
            lines.push("  the file has a hard link, which keeps the old content".to_owned());
        }
        let commented = |line: &str| line.trim_start().starts_with('#');
        if self.before.as_deref().is_some_and(|text| text.lines().any(commented)) {
            lines.push("  comments in the file are removed, as with `kubectl config`".to_owned());
        }
        lines
    }

    /// Writes the file. Returns `false`, without writing, if it changed after the plan was made.
    fn write(&self) -> anyhow::Result<bool> {
        let text = yaml::to_string(&Value::from(self.after.clone()));
        file::replace(&self.path, self.before.as_deref(), &text)
    }
}

/// Parses a kubeconfig, preserving unknown fields.
fn parse_kubeconfig(path: &Path, text: &str) -> anyhow::Result<Map> {
    let file = path.display();
    let documents =
        yaml::parse_stream(text).map_err(|error| anyhow!("the kubeconfig {file} cannot be read: {error}"))?;
    let mut documents = documents.into_iter();
    let Some(document) = documents.next() else { return Ok(Map::default()) };
    if let Some(duplicate) = document.duplicates.first() {
        bail!("cannot merge into {file}, because it has a duplicate key: {duplicate}");
    }
    match (document.value, documents.next()) {
        (Value::Object(content), None) => match content.get("kind").and_then(Value::as_str) {
            None | Some("" | "Config") => Ok(content),
            Some(kind) => bail!("{file} is a {kind}, not a kubeconfig; set KUBECONFIG to another file"),
        },
        (_, None) => bail!("{file} is not a kubeconfig; set KUBECONFIG to another file"),
        (_, Some(_)) => {
            bail!("{file} has several YAML documents and is not a kubeconfig; set KUBECONFIG to another file")
        }
    }
}

/// Builds the marked cluster, context and user entries, in the order of [`LISTS`].
fn entries(entry: &Entry<'_>) -> anyhow::Result<[Value; 3]> {
    let read = yaml::parse(entry.kubeconfig)?;
    let read: serde_json::Value = serde_json::from_slice(&read.to_vec())?;
    let mark =
        json!([{"name": EXTENSION_NAME, "extension": {"accessRequest": entry.name, "platform": entry.platform}}]);
    let mut entries = [Value::Null, Value::Null, Value::Null];
    for ((list, kind), slot) in LISTS.iter().zip(&mut entries) {
        let mut content = read[*list][0][*kind].clone();
        if !content.is_object() {
            bail!("the kubeconfig of AccessRequest {} has no {kind}", entry.name);
        }
        if *kind == "context" {
            (content["cluster"], content["user"]) = (json!(entry.name), json!(entry.name));
        }
        content["extensions"] = mark.clone();
        if let Some(namespace) = content.get("namespace").cloned() {
            // The next merge compares this with the context's namespace, to recognize the user's choice.
            content["extensions"][0]["extension"]["namespace"] = namespace;
        }
        let mut named = serde_json::Map::from_iter([("name".to_owned(), json!(entry.name))]);
        named.insert((*kind).to_owned(), content);
        *slot = value::parse(&serde_json::to_vec(&named)?)?;
    }
    Ok(entries)
}

fn find<'a>(content: &'a Map, list: &str, name: &str) -> Option<&'a Value> {
    let named = |entry: &&Value| entry.get("name").and_then(Value::as_str) == Some(name);
    content.get(list)?.as_array()?.iter().find(named)
}

/// Inserts or replaces the named entry in a list. Returns the state of the previous entry.
fn upsert(content: &mut Map, list: &str, name: &str, mut new: Value) -> anyhow::Result<ExistingEntry> {
    if content.get(list).is_none_or(Value::is_null) {
        content.insert(list, Value::from(Vec::new()));
    }
    let Some(entries) = content.get_mut(list).and_then(Value::as_array_mut) else {
        bail!("expected a list; fix the file, or set KUBECONFIG to another file");
    };
    let named = |entry: &&mut Value| entry.get("name").and_then(Value::as_str) == Some(name);
    let Some(existing) = entries.iter_mut().find(named) else {
        entries.push(new);
        return Ok(ExistingEntry::Absent);
    };
    let is_own = owner(existing).is_some() && owner(existing) == owner(&new);
    if is_own {
        edits::keep(existing, &mut new);
    }
    let found = match is_own {
        _ if *existing == new => ExistingEntry::Same,
        true => ExistingEntry::Outdated,
        false => ExistingEntry::Foreign,
    };
    *existing = new;
    Ok(found)
}

/// Returns the AccessRequest and the platform for which this command wrote an entry.
fn owner(entry: &Value) -> Option<(&str, &str)> {
    let marked = |field: &str| marker(entry)?.get(field)?.as_str();
    marked("accessRequest").zip(marked("platform"))
}

/// Returns the extension that marks an entry as written by this command.
fn marker(entry: &Value) -> Option<&Value> {
    let content = LISTS.iter().find_map(|(_, kind)| entry.get(kind))?;
    let named = |extension: &&Value| extension.get("name").and_then(Value::as_str) == Some(EXTENSION_NAME);
    content.get("extensions")?.as_array()?.iter().find(named)?.get("extension")
}

/// Prompts for confirmation. The default is no.
pub fn confirm(lines: &[String]) -> anyhow::Result<bool> {
    Ok(matches!(ask(lines, "Continue? [y/N]")?.as_str(), "y" | "yes"))
}

/// Prompts for a confirmation that a stray key cannot give.
pub fn confirm_by_typing(lines: &[String]) -> anyhow::Result<bool> {
    Ok(ask(lines, "To continue, type yes:")? == "yes")
}

/// Returns the answer in lowercase.
fn ask(lines: &[String], question: &str) -> io::Result<String> {
    let mut terminal = io::stderr().lock();
    write!(terminal, "{}\n{question} ", lines.join("\n"))?;
    terminal.flush()?;
    let mut answer = String::new();
    io::stdin().lock().read_line(&mut answer)?;
    Ok(answer.trim().to_lowercase())
}

/// Returns whether `text` is a platform kubeconfig, which `allot up` overwrites at each start.
fn is_written_by_up(text: &str) -> bool {
    Kubeconfig::parse(text.as_bytes()).is_ok_and(|existing| {
        let clusters = existing.names(Section::Clusters);
        // A tenant's file can have the same cluster, but only the administrator's has a certificate.
        let has_login = existing.context(None).is_ok_and(|it| it.user.value("client-certificate-data").is_null());
        !has_login && !clusters.is_empty() && clusters.iter().all(|name| *name == CLUSTER_NAME)
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    const NEW: &str = "clusters: [{name: x, cluster: {server: 'https://c'}}]\nusers: [{name: x, user: {token: t}}]\n\
        contexts: [{name: x, context: {cluster: x, user: x}}]\n";

    fn planned(name: &str, platform: &str, files: &[(&str, Option<&str>)]) -> anyhow::Result<Plan> {
        let temp = tempfile::tempdir().unwrap();
        let paths: Vec<PathBuf> = files.iter().map(|(file, _)| temp.path().join(file)).collect();
        for (path, (_, text)) in paths.iter().zip(files) {
            if let Some(text) = text {
                fs::write(path, text).unwrap();
            }
        }
        Plan::new(&Entry { name, platform, kubeconfig: NEW }, &paths)
    }

    fn to_yaml(plan: &Plan) -> String {
        yaml::to_string(&Value::from(plan.after.clone()))
    }

    #[test]
    fn checks_owner_and_reports_mode_change() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("config");
        fs::write(&path, "").unwrap();
        let plan = |mode: u32| {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            Plan::new(&Entry { name: "n/a", platform: "p", kubeconfig: NEW }, std::slice::from_ref(&path)).unwrap()
        };
        let owner = fs::metadata(&path).unwrap().uid();
        assert_eq!(plan(0o600).permission_error(owner), None);
        let message = plan(0o400).permission_error(owner).unwrap();
        assert!(message.contains("is read-only"), "{message}");
        let link = "a hard link";
        assert!(!plan(0o600).describe("n/a").concat().contains(link));
        fs::hard_link(&path, temp.path().join("other")).unwrap();
        assert!(plan(0o600).describe("n/a").concat().contains(link));
        let message = plan(0o600).permission_error(owner + 1).unwrap();
        assert!(message.contains(&format!("belongs to user {owner}")), "{message}");
        assert!(!plan(0o600).describe("n/a").concat().contains("mode"));
        assert!(plan(0o640).describe("n/a").concat().contains("the file mode changes from 0640 to 0600"));
        let none = planned("n/none", "p", &[("a", None)]).unwrap();
        assert_eq!(none.permission_error(owner + 1), None, "a new file has no owner yet");
    }

    #[test]
    fn preserves_other_entries_and_reports_conflicts() {
        let others = "# mine\napiVersion: v1\nkind: Config\ncurrent-context: o\nodd: 1.0\nclusters:\n\
            - {name: o, cluster: {server: 'https://o', odd: 010}}\ncontexts: null\n";
        let plan = planned("n/a", "p", &[("config", Some(others))]).unwrap();
        let text = to_yaml(&plan);
        for kept in ["current-context: o\n", "odd: 1.0\n", "server: https://o\n", "name: o\n"] {
            assert!(text.contains(kept), "{kept:?}: {text}");
        }
        assert_eq!(text.matches("name: n/a\n").count(), 3, "{text}");
        assert_eq!((plan.foreign(), plan.is_current, plan.found), (None, false, [ExistingEntry::Absent; 3]));
        assert!(plan.describe("n/a").iter().any(|line| line.contains("comments")));

        // Merging again is a no-op. An outdated entry is updated. An entry for another platform is a conflict.
        let again = planned("n/a", "p", &[("config", Some(&text))]).unwrap();
        assert!(!again.changes() && again.after == plan.after);
        let old = text.replace("https://c", "https://old");
        let updated = planned("n/a", "p", &[("config", Some(&old))]).unwrap();
        assert_eq!(
            (updated.found, updated.foreign()),
            ([ExistingEntry::Outdated, ExistingEntry::Same, ExistingEntry::Same], None)
        );
        assert!(updated.after == plan.after);
        let other = planned("n/a", "q", &[("config", Some(&text))]).unwrap();
        assert_eq!(other.foreign().as_deref(), Some("a cluster, a context, a user"));
        let unrelated = "users: [{name: n/a, user: {token: secret}}]\n";
        let plan = planned("n/a", "p", &[("config", Some(unrelated))]).unwrap();
        assert_eq!(plan.foreign().as_deref(), Some("a user"));
        assert!(plan.describe("n/a").concat().contains("replaces a user named \"n/a\""));
        assert!(!plan.describe("n/a").concat().contains("secret"));
    }

    #[test]
    fn chooses_the_same_file_as_kubectl() {
        let check = |files: &[(&str, Option<&str>)], expect: Result<(&str, bool), &str>| {
            let plan = planned("n/b", "p", files);
            match (plan, expect) {
                (Ok(plan), Ok((file, current))) => {
                    assert_eq!(
                        (plan.path.file_name().unwrap(), plan.is_current),
                        (file.as_ref(), current),
                        "{files:?}"
                    );
                }
                (Err(error), Err(part)) => assert!(format!("{error:#}").contains(part), "{error:#}"),
                (plan, _) => panic!("{files:?}: {plan:?}"),
            }
        };
        let some = Some("current-context: o\n");
        let with_entry = Some("contexts: [{name: n/b, context: {}}]");
        check(&[("a", None)], Ok(("a", true)));
        check(&[("a", None), ("b", None)], Ok(("b", true)));
        check(&[("a", None), ("b", some), ("c", some)], Ok(("b", false)));
        check(&[("a", Some("")), ("b", some)], Ok(("a", false)));
        check(&[("a", some), ("b", with_entry)], Ok(("b", false)));
        check(&[("a", with_entry), ("b", with_entry)], Err("kubectl would combine them"));
        check(&[("a", Some("clusters: {}"))], Err("expected a list"));
        check(&[("a", Some("my diary"))], Err("not a kubeconfig"));
        check(&[("a", Some("kind: Secret\ndata: {a: b}"))], Err("is a Secret, not a kubeconfig"));
        check(&[("a", Some("kind: Config\n"))], Ok(("a", true)));
        check(&[("a", Some("a: 1\na: 2\n"))], Err("duplicate key"));
        check(&[("a", Some("a: ["))], Err("cannot be read"));
        check(&[("a", Some("clusters: [{name: allotment, cluster: {server: x}}]"))], Err("overwrites"));
        let tenant = "{clusters: [{name: allotment, cluster: {server: x}}], users: [{name: u, user: {token: t}}], \
                      contexts: [{name: c, context: {cluster: allotment, user: u}}], current-context: c}";
        check(&[("a", Some(tenant))], Ok(("a", false)));
        check(&[("a", Some("clusters: [{name: allotment, cluster: {server: x}}, {name: o}]"))], Ok(("a", true)));
    }
}
