//! Counts a program's instructions, allocations and system calls with Valgrind's callgrind.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

/// The functions of jemalloc that allocate. They are C, so the compiler inlines none of them into a caller.
const ALLOCATORS: [&str; 5] = ["_rjem_malloc", "_rjem_calloc", "_rjem_mallocx", "_rjem_realloc", "_rjem_rallocx"];
/// Reading the clock is a system call only under Valgrind, which hides the kernel's vDSO.
const CLOCK: &str = "clock_gettime";

/// A program that runs under callgrind, with its files in one directory.
pub(crate) struct Callgrind {
    dir: PathBuf,
}

/// The work of all threads of a process.
#[derive(Default)]
pub(crate) struct Counts {
    /// The instructions of each function, without those of its callees.
    pub(crate) functions: BTreeMap<String, f64>,
    pub(crate) allocations: f64,
    pub(crate) system_calls: f64,
}

impl Callgrind {
    /// Writes the script that [`Self::program`] names.
    pub(crate) fn new(binary: &Path, dir: &Path) -> Result<Callgrind> {
        let callgrind = Callgrind { dir: dir.to_owned() };
        // The links keep both paths out of the script's text.
        std::os::unix::fs::symlink(binary, dir.join("counted"))?;
        let script = r#"#!/bin/sh
dir=$(dirname "$0")
exec valgrind --quiet --tool=callgrind --collect-systime=yes --compress-strings=no --vgdb-prefix="$dir/vgdb" \
    --callgrind-out-file="$dir/profile" "$dir/counted" "$@"
"#;
        fs::write(callgrind.program(), script)?;
        fs::set_permissions(callgrind.program(), fs::Permissions::from_mode(0o755))?;
        Ok(callgrind)
    }

    /// Returns a script that takes the binary's arguments, and becomes its process.
    pub(crate) fn program(&self) -> PathBuf {
        self.dir.join("callgrind")
    }

    /// Returns the counts of the running process since the last call, and resets them.
    pub(crate) fn take(&self) -> Result<Counts> {
        let mut command = Command::new("vgdb");
        command.arg(format!("--vgdb-prefix={}", self.dir.join("vgdb").display())).arg("dump");
        let output = command.output().context("cannot run vgdb; install Valgrind")?;
        ensure!(output.status.success(), "vgdb: {}", String::from_utf8_lossy(&output.stderr));
        // Callgrind numbers its dumps, and this function removes each.
        let mut files = fs::read_dir(&self.dir)?.flatten();
        let dump = files.find(|file| file.file_name().to_string_lossy().starts_with("profile."));
        let dump = dump.context("callgrind wrote no dump")?.path();
        let counts = Counts::parse(&fs::read_to_string(&dump)?)?;
        fs::remove_file(dump)?;
        Ok(counts)
    }

    /// Returns the counts of the process that has exited.
    pub(crate) fn total(&self) -> Result<Counts> {
        Counts::parse(&fs::read_to_string(self.dir.join("profile"))?)
    }
}

impl Counts {
    pub(crate) fn instructions(&self) -> f64 {
        self.functions.values().sum()
    }

    /// Divides the counts among a number of operations.
    pub(crate) fn per(mut self, operations: usize) -> Counts {
        for count in self.functions.values_mut().chain([&mut self.allocations, &mut self.system_calls]) {
            *count /= operations as f64;
        }
        self
    }

    pub(crate) fn without(mut self, other: &Counts) -> Counts {
        for (function, count) in &other.functions {
            *self.functions.entry(function.clone()).or_default() -= count;
        }
        self.allocations -= other.allocations;
        self.system_calls -= other.system_calls;
        self
    }

    /// Reads a [profile](https://valgrind.org/docs/manual/cl-format.html), and checks the result against its total.
    fn parse(profile: &str) -> Result<Counts> {
        let mut counts = Counts::default();
        let mut function = "";
        let mut callee = "";
        let mut total = None;
        let mut lines = profile.lines();
        while let Some(line) = lines.next() {
            if let Some(name) = line.strip_prefix("fn=") {
                function = without_depth(name);
            } else if let Some(name) = line.strip_prefix("cfn=") {
                callee = without_depth(name);
            } else if let Some(calls) = line.strip_prefix("calls=") {
                // One of these functions can pass a request on to another.
                if ALLOCATORS.contains(&callee) && !ALLOCATORS.contains(&function) {
                    counts.allocations += column(calls, 0)?;
                }
                // The next line has the cost of the callee, which has lines of its own.
                lines.next();
            } else if let Some(costs) = line.strip_prefix("totals:") {
                total = Some(column(costs, 0)?);
            } else if line.starts_with(|first: char| first.is_ascii_digit() || "+-*".contains(first)) {
                // The columns are the position, the instructions and the system calls.
                *counts.functions.entry(function.to_owned()).or_default() += column(line, 1)?;
                if !function.contains(CLOCK) {
                    counts.system_calls += column(line, 2)?;
                }
            }
        }
        let total = total.context("the profile is incomplete")?;
        let sum = counts.instructions();
        ensure!((sum - total).abs() < 1.0, "the profile has {total} instructions, but its functions have {sum}");
        Ok(counts)
    }
}

/// Removes the suffix with which callgrind marks a recursive call.
fn without_depth(name: &str) -> &str {
    name.strip_suffix("'2").unwrap_or(name)
}

/// A line omits its trailing zeros.
fn column(line: &str, index: usize) -> Result<f64> {
    let text = line.split_whitespace().nth(index).unwrap_or("0");
    text.parse().with_context(|| format!("the profile has the invalid line {line:?}"))
}
