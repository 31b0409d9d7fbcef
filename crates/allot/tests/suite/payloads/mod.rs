//! Tests for the release commands that need no cluster, and for the sources of payloads.

mod archives;
mod commands;
mod content;
mod image;
mod registry;

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use allotment_core::releases::DEFAULT_PROFILE;
use serde_json::{Map, Value, json};
use tempfile::TempDir;

/// A temporary home and working directory.
struct Workspace(TempDir);

impl Workspace {
    fn new() -> Self {
        Workspace(TempDir::new().expect("a temporary directory"))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("a parent")).and_then(|()| fs::write(&path, content)).expect(name);
    }

    /// Runs `[NAME=VALUE]... ARGUMENT...`, checks the exit code, and returns stdout and stderr.
    #[track_caller]
    fn run(&self, line: &str, code: i32) -> (String, String) {
        let variables: Vec<_> = line.split_whitespace().map_while(|word| word.split_once('=')).collect();
        let mut command = Command::new(env!("CARGO_BIN_EXE_allot"));
        command.args(line.split_whitespace().skip(variables.len())).current_dir(&self.0);
        let output = command.env_clear().env("HOME", self.0.path()).envs(variables).output().expect("allot starts");
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).expect("UTF-8"));
        assert_eq!(output.status.code(), Some(code), "{line}\n{stdout}{stderr}");
        (stdout, stderr)
    }

    #[track_caller]
    fn json(&self, line: &str, code: i32) -> Value {
        serde_json::from_str(&self.run(&format!("{line} -o json"), code).0).expect("JSON output")
    }

    #[track_caller]
    fn assert_error(&self, line: &str, code: i32, expected: &str) {
        let (stdout, stderr) = self.run(line, code);
        assert!(stdout.is_empty() && stderr.contains(expected), "{line}: expected {expected:?} in\n{stdout}{stderr}");
    }
}

/// Returns one field, given as a JSON pointer, of each item in a report.
fn column<'a>(report: &'a Value, pointer: &str) -> Vec<&'a Value> {
    report["items"].as_array().expect("items").iter().map(|item| item.pointer(pointer).expect(pointer)).collect()
}

fn manifest(kind: &str, name: &str, profiles: &[&str]) -> Value {
    let annotations: Map<_, _> =
        profiles.iter().map(|profile| (format!("include.release.openshift.io/{profile}"), "true".into())).collect();
    json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "annotations": annotations}})
}

fn config_map(name: &str) -> String {
    manifest("ConfigMap", name, &[DEFAULT_PROFILE]).to_string()
}
