//! Parses and merges kubeconfig files, and selects a context. Fields are validated only when they are read.

use std::io;
use std::path::{Path, PathBuf};

use allotment_machinery::yaml;
use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use serde_json::Value;

use super::error::{ConfigError, invalid};

/// Base64 as Go decodes it.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&STANDARD, GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true));

/// One or more merged kubeconfig files. The first file that sets a name or the current context wins.
#[derive(Default)]
pub struct Kubeconfig {
    documents: Vec<Document>,
}

struct Document {
    path: Option<PathBuf>,
    content: Value,
}

/// A list of named entries in a kubeconfig.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Section {
    /// `clusters`.
    Clusters,
    /// `contexts`.
    Contexts,
    /// `users`.
    Users,
}

/// A context with the entries that it names.
pub struct Context<'a> {
    /// The context's name.
    pub name: &'a str,
    /// The default namespace, if the context sets one.
    pub namespace: Option<&'a str>,
    /// The cluster.
    pub cluster: Entry<'a>,
    /// The user. It has no fields if the context is anonymous.
    pub user: Entry<'a>,
    /// The files that define the context, cluster and user, in order of precedence.
    pub files: Vec<&'a Path>,
}

/// The fields of a cluster, context or user. An empty or null field counts as absent.
#[derive(Clone, Copy)]
pub struct Entry<'a> {
    fields: &'a Value,
    /// The path of the fields for messages, such as `users[].user.`.
    prefix: &'static str,
    file: Option<&'a Path>,
}

impl Kubeconfig {
    /// Parses a YAML or JSON kubeconfig in any encoding that kubectl reads.
    ///
    /// # Errors
    /// Fails if the text is malformed or is another kind of object.
    pub fn parse(bytes: &[u8]) -> Result<Self, ConfigError> {
        Ok(Kubeconfig { documents: vec![Document { path: None, content: parse_document(bytes)? }] })
    }

    /// Reads and merges files.
    ///
    /// # Errors
    /// Fails if a file is missing, unreadable or malformed.
    pub fn load(paths: &[PathBuf]) -> Result<Self, ConfigError> {
        let read = |path: &PathBuf| {
            let failed = |cause: String| ConfigError::File { path: path.clone(), cause };
            let unreadable = |error: io::Error| failed(format!("{error}; select another file with --kubeconfig"));
            let bytes = allotment_pki::input::read_file(path).map_err(unreadable)?;
            let content = parse_document(&bytes).map_err(|error| failed(error.to_string()))?;
            Ok(Document { path: Some(path.clone()), content })
        };
        Ok(Kubeconfig { documents: paths.iter().map(read).collect::<Result<_, ConfigError>>()? })
    }

    /// Returns the name of the current context.
    pub fn current_context(&self) -> Option<&str> {
        let mut names = self.documents.iter().filter_map(|document| document.content["current-context"].as_str());
        names.find(|name| !name.is_empty())
    }

    /// Returns the names of a section's entries, including those that an earlier entry hides.
    pub fn names(&self, section: Section) -> Vec<&str> {
        self.entries(section).map(|(name, _)| name).collect()
    }

    /// Returns the named context, or the current one.
    ///
    /// # Errors
    /// Fails if the context or its cluster does not exist.
    pub fn context(&self, name: Option<&str>) -> Result<Context<'_>, ConfigError> {
        let available = || self.names(Section::Contexts).join(", ");
        let Some(name) = name.filter(|name| !name.is_empty()).or(self.current_context()) else {
            let available = available();
            return Err(if available.is_empty() {
                ConfigError::NoContexts
            } else {
                ConfigError::NoCurrentContext(available)
            });
        };
        let Some((name, context)) = self.entries(Section::Contexts).find(|(found, _)| *found == name) else {
            let available = Some(available()).filter(|names| !names.is_empty()).unwrap_or_else(|| "none".to_owned());
            return Err(ConfigError::UnknownContext { name: name.to_owned(), available });
        };
        let cluster = context.text("cluster")?.and_then(|name| self.entry(Section::Clusters, name));
        let cluster = cluster.ok_or_else(|| invalid("lacks the entry in clusters that the context names"))?;
        let user = context.text("user")?.and_then(|name| self.entry(Section::Users, name));
        let user = user.unwrap_or(Entry { fields: &Value::Null, prefix: "users[].user.", file: None });
        let used = [context.file, cluster.file, user.file];
        let mut files = Vec::new();
        for path in self.documents.iter().filter_map(|document| document.path.as_deref()) {
            if used.contains(&Some(path)) && !files.contains(&path) {
                files.push(path);
            }
        }
        Ok(Context { name, namespace: context.text("namespace")?, cluster, user, files })
    }

    fn entry(&self, section: Section, name: &str) -> Option<Entry<'_>> {
        self.entries(section).find(|(found, _)| *found == name).map(|(_, entry)| entry)
    }

    fn entries(&self, section: Section) -> impl Iterator<Item = (&str, Entry<'_>)> {
        let (list, field, prefix) = match section {
            Section::Clusters => ("clusters", "cluster", "clusters[].cluster."),
            Section::Contexts => ("contexts", "context", "contexts[].context."),
            Section::Users => ("users", "user", "users[].user."),
        };
        self.documents.iter().flat_map(move |Document { path, content }| {
            content[list].as_array().into_iter().flatten().filter_map(move |named| {
                Some((named["name"].as_str()?, Entry { fields: &named[field], prefix, file: path.as_deref() }))
            })
        })
    }
}

impl<'a> Entry<'a> {
    /// Returns the file that defines the entry.
    pub fn file(&self) -> Option<&'a Path> {
        self.file
    }

    /// Returns a field's raw value, which is null if the field is absent.
    pub fn value(&self, field: &str) -> &'a Value {
        &self.fields[field]
    }

    /// Returns a string field.
    ///
    /// # Errors
    /// Fails if the field has another type.
    pub fn text(&self, field: &str) -> Result<Option<&'a str>, ConfigError> {
        match self.value(field) {
            Value::Null => Ok(None),
            Value::String(text) => Ok(Some(text.as_str()).filter(|text| !text.is_empty())),
            _ => Err(self.malformed(field, "is not a string; quote the value")),
        }
    }

    /// Decodes a base64 field, ignoring line breaks and spaces.
    ///
    /// # Errors
    /// Fails if the field is not base64.
    pub fn data(&self, field: &str) -> Result<Option<Vec<u8>>, ConfigError> {
        let text: String = self.text(field)?.unwrap_or_default().split_ascii_whitespace().collect();
        let hint = "is not base64; if it was redacted, export the kubeconfig with `kubectl config view --raw`";
        let bytes = BASE64.decode(text).map_err(|_| self.malformed(field, hint))?;
        Ok(Some(bytes).filter(|bytes| !bytes.is_empty()))
    }

    /// Returns whether a field has a value other than its type's zero value.
    pub fn is_set(&self, field: &str) -> bool {
        match self.value(field) {
            Value::Null | Value::Bool(false) => false,
            Value::String(text) => !text.is_empty(),
            Value::Array(items) => !items.is_empty(),
            Value::Object(fields) => !fields.is_empty(),
            Value::Bool(true) | Value::Number(_) => true,
        }
    }

    /// Returns a field's full path, for messages.
    pub fn field_path(&self, field: &str) -> String {
        format!("{}{field}", self.prefix)
    }

    pub(super) fn flag(&self, field: &str) -> Result<bool, ConfigError> {
        match self.value(field) {
            Value::Null => Ok(false),
            Value::Bool(value) => Ok(*value),
            _ => Err(self.malformed(field, "is neither true nor false")),
        }
    }

    /// Returns a file name. A relative name starts at the directory of the kubeconfig that contains it.
    pub(super) fn path(&self, field: &str) -> Result<Option<PathBuf>, ConfigError> {
        let dir = self.file.and_then(Path::parent).unwrap_or(Path::new(""));
        Ok(self.text(field)?.map(|name| dir.join(name)))
    }

    /// Returns the fields of `exec`, if the user has a credential plugin.
    pub(super) fn exec(&self) -> Option<Entry<'a>> {
        self.is_set("exec").then(|| Entry { fields: self.value("exec"), prefix: "users[].user.exec.", ..*self })
    }

    pub(super) fn malformed(&self, field: &str, problem: &str) -> ConfigError {
        invalid(format!("has a {} that {problem}", self.field_path(field)))
    }
}

/// Parses the first document of a file. kubectl ignores the others.
pub(super) fn parse_yaml(bytes: &[u8]) -> Result<Value, ConfigError> {
    let syntax = |error: &dyn std::fmt::Display| ConfigError::Syntax(error.to_string());
    let text = yaml::decode(bytes).map_err(|error| syntax(&error))?;
    // The parser's own message can quote the text, which holds credentials.
    let not_yaml = |error: yaml::DocumentError| syntax(&format!("line {} is not valid YAML", error.error.line));
    let Some(document) = yaml::parse_each(&text).next().transpose().map_err(not_yaml)? else { return Ok(Value::Null) };
    serde_json::from_slice(&document.value.to_vec()).map_err(|error| syntax(&error))
}

fn parse_document(bytes: &[u8]) -> Result<Value, ConfigError> {
    let content = parse_yaml(bytes)?;
    let is_config = matches!(content["kind"].as_str(), None | Some("" | "Config"));
    if !(content.is_null() || content.is_object() && is_config) {
        return Err(invalid("is not an object of kind Config"));
    }
    let is_list = |list: &&str| content[*list].is_null() || content[*list].is_array();
    if let Some(list) = ["clusters", "contexts", "users"].into_iter().find(|list| !is_list(list)) {
        return Err(invalid(format!("has a field {list} that is not a list")));
    }
    // Skipping the field would select the context of a later file.
    if !matches!(content["current-context"], Value::Null | Value::String(_)) {
        return Err(invalid("has a current-context that is not a string; quote the value"));
    }
    Ok(content)
}
