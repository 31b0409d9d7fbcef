//! Runs the jobs that need no privileges as the user `nobody` when the runner is root.
//!
//! Root passes every permission check, so a run as root would miss the tests that fail for everyone else.

use std::collections::BTreeSet;
use std::env;
use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, fchown};
use std::path::{Path, PathBuf, absolute};
use std::process::Command;

use anyhow::{Context as _, Result};
use tempfile::TempDir;

use super::job::Job;
use super::mount_namespace::MountNamespace;
use crate::run::{info, output, root, server_dir, servers_dir, target_dir};

/// An account that Linux machines already have. Some programs fail for a user ID without one.
const NAME: &str = "nobody";
/// Its user and group ID.
const ID: u32 = 65_534;
/// Variables that would send programs to root's directories instead of the job's home.
const HOME_VARIABLES: [&str; 5] =
    ["XDG_CACHE_HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME", "XDG_RUNTIME_DIR", "XDG_STATE_HOME"];
/// The mode of `/tmp`: every user can add entries, and remove only their own.
const SHARED_MODE: u32 = 0o1777;

/// The means to start the jobs of one run without privileges.
pub(super) struct OrdinaryUser {
    /// Exists if a closed directory hides a file that the jobs need.
    namespace: Option<MountNamespace>,
    temp_dir: PathBuf,
}

impl OrdinaryUser {
    /// Prepares the user for those of `jobs` that need no privileges. Returns `None` if no job changes its user.
    pub(super) fn for_jobs(jobs: &[Job]) -> Option<Self> {
        let jobs: Vec<&Job> = jobs.iter().filter(|job| job.is_unprivileged()).collect();
        if jobs.is_empty() || !rustix::process::geteuid().is_root() {
            return None;
        }

        match OrdinaryUser::prepare(&jobs) {
            Ok(user) => {
                info(&format!("the jobs that need no privileges run as the user {NAME}"));
                Some(user)
            }
            Err(error) => {
                info(&format!("warning: all jobs run as root, because they cannot run as {NAME}: {error:#}"));
                None
            }
        }
    }

    /// Makes `wrapper` run its further arguments as this user in `dir`. Returns the job's new home directory.
    pub(super) fn switch(&self, wrapper: &mut Command, dir: &Path, log: &File) -> Result<TempDir> {
        let home = create_home()?;
        // A program that writes to `/dev/stderr` opens the log again.
        fchown(log, Some(ID), Some(ID)).with_context(|| format!("cannot give {NAME} its log"))?;

        wrapper.args(self.prefix(&absolute(dir)?));
        wrapper.env("HOME", absolute(&home)?).env("TMPDIR", &self.temp_dir).env("USER", NAME).env("LOGNAME", NAME);
        for name in HOME_VARIABLES {
            wrapper.env_remove(name);
        }
        Ok(home)
    }

    fn prepare(jobs: &[&Job]) -> Result<Self> {
        // The tasks create the directories of their servers here.
        let servers = servers_dir()?;
        fs::set_permissions(&servers, Permissions::from_mode(SHARED_MODE))
            .with_context(|| format!("cannot make {} writable", servers.display()))?;

        let temp_dir = shared_temp_dir();
        let mut paths = paths_of(jobs)?;
        paths.extend([absolute(servers)?, temp_dir.clone()]);

        let user = OrdinaryUser { namespace: MountNamespace::opening(&paths)?, temp_dir };
        user.check(jobs)?;
        Ok(user)
    }

    /// Fails if root cannot become this user, or if a strict umask has made the sources or the build private.
    fn check(&self, jobs: &[&Job]) -> Result<()> {
        // The program of any job stands for the build, and the manifest in its directory for the sources.
        let command = &jobs.first().context("no job needs an ordinary user")?.command;
        let mut samples = vec![PathBuf::from(command.get_program())];
        samples.extend(command.get_current_dir().map(|dir| dir.join("Cargo.toml")));
        samples.retain(|file| file.is_absolute() && file.exists());

        let mut read = Command::new("env");
        read.args(self.prefix(&root())).args(["head", "--bytes=0", "/dev/null"]).args(samples);
        output(&mut read)?;

        // Some file systems have one owner for all files.
        create_home().map(drop)
    }

    /// Returns the words that run a command as this user in the absolute `dir`. The command keeps their process ID.
    fn prefix(&self, dir: &Path) -> Vec<OsString> {
        let mut words: Vec<String> = self.namespace.iter().flat_map(MountNamespace::prefix).collect();
        // Leaving user ID 0 clears all other sets of capabilities that a process holds.
        words.extend(["setpriv", "--inh-caps=-all", "--clear-groups"].map(String::from));
        words.extend([format!("--reuid={ID}"), format!("--regid={ID}")]);
        words.extend(["sh", "-c", r#"cd "$0" && exec "$@""#].map(String::from));
        words.into_iter().map(OsString::from).chain([dir.into()]).collect()
    }
}

fn create_home() -> Result<TempDir> {
    let home = server_dir("home")?;
    chown(&home, Some(ID), Some(ID)).with_context(|| format!("cannot give {NAME} a home directory"))?;
    Ok(home)
}

/// Returns the runner's directory for temporary files, unless only root can write to it.
fn shared_temp_dir() -> PathBuf {
    let dir = env::temp_dir();
    let is_shared = dir.metadata().is_ok_and(|metadata| metadata.mode() & SHARED_MODE == SHARED_MODE);
    if is_shared { dir } else { PathBuf::from("/tmp") }
}

/// Returns the files and directories that `jobs` read, outside the system's own.
fn paths_of(jobs: &[&Job]) -> Result<BTreeSet<PathBuf>> {
    let mut variables: BTreeSet<(OsString, OsString)> =
        env::vars_os().filter(|(name, _)| name.to_str().is_some_and(names_test_files)).collect();
    let mut paths = BTreeSet::from([root(), absolute(target_dir())?, absolute(allotment_skip::shared_data::dir())?]);
    for Job { command, .. } in jobs {
        paths.insert(command.get_program().into());
        paths.extend(command.get_current_dir().map(Path::to_owned));
        variables.extend(command.get_envs().filter_map(|(name, value)| Some((name.into(), value?.into()))));
    }

    let mut search_path = BTreeSet::new();
    for (name, value) in &variables {
        paths.extend(env::split_paths(value));
        if name == "PATH" {
            search_path.extend(env::split_paths(value));
        }
    }

    // A program can be a link into a closed directory, as the Python of a virtual environment is.
    let programs = search_path.iter().flat_map(fs::read_dir).flatten().flatten();
    let links = programs.filter(|program| program.file_type().is_ok_and(|kind| kind.is_symlink()));
    paths.extend(links.map(|link| link.path()));

    paths.retain(|path| path.is_absolute());
    Ok(paths)
}

/// Returns whether an inherited variable can name programs, libraries or data of the tests.
fn names_test_files(variable: &str) -> bool {
    matches!(variable, "PATH" | "LD_LIBRARY_PATH") || variable.starts_with("ALLOTMENT_")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::{Duration, Instant};

    use super::*;
    use crate::requirements::Requirement::{Clients, Kubelet, Root};
    use crate::runner::{Weight, pool};

    const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

    fn job(name: &str, script: &str) -> Job {
        let mut command = Command::new("sh");
        command.args(["-ec", script]);
        Job::new(name, Weight::Normal, command)
    }

    /// Runs jobs that must pass, and returns the output of each.
    fn run(jobs: Vec<Job>) -> BTreeMap<String, String> {
        let logs = tempfile::tempdir().unwrap();
        let mut outputs = BTreeMap::new();
        pool::run(jobs, logs.path(), |finished| {
            assert_eq!(finished.failure, None, "{}", finished.output);
            outputs.insert(finished.job.name, finished.output.trim().to_owned());
            Ok(None)
        })
        .unwrap();
        outputs
    }

    #[test]
    #[ignore = "needs root"]
    fn only_jobs_that_declare_it_keep_root() {
        let outputs = run(vec![
            job("unit", "id -u"),
            job("clients", "id -u").needs(&[Clients]),
            job("root", "id -u").needs(&[Root]),
            job("kubelet", "id -u").needs(&[Kubelet]),
            job("build", "id -u").keep_user(),
        ]);

        let ids = ["unit", "clients", "root", "kubelet", "build"].map(|name| outputs[name].as_str());
        assert_eq!(ids, ["65534", "65534", "0", "0", "0"]);
    }

    #[test]
    #[ignore = "needs root"]
    fn job_has_no_privileges_and_its_own_home() {
        let write_home = r#"mkdir "$HOME/only-once"; echo "$HOME" > /dev/stderr"#;
        let outputs = run(vec![
            job("groups", "id -G"),
            job("capabilities", "grep -E '^Cap(Inh|Prm|Eff|Amb)' /proc/self/status | cut -f 2 | uniq"),
            job("first home", write_home),
            job("second home", write_home),
        ]);

        assert_eq!(outputs["groups"], "65534");
        assert_eq!(outputs["capabilities"], "0000000000000000");
        assert_ne!(outputs["first home"], outputs["second home"]);
        assert!(!Path::new(&outputs["first home"]).exists(), "the home outlives its job");
    }

    #[test]
    #[ignore = "needs root"]
    fn job_reaches_its_directory_below_one_that_stays_closed() {
        let closed = tempfile::tempdir().unwrap();
        let clone = closed.path().join("clone");
        fs::create_dir(&clone).unwrap();
        fs::write(clone.join("source"), "text\n").unwrap();
        fs::write(closed.path().join("unrelated"), "").unwrap();
        for path in [clone.join("source"), clone.clone()] {
            fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
        }
        fs::set_permissions(&closed, Permissions::from_mode(0o700)).unwrap();

        let mut reader = job("reader", r#"id -u; cat "$(pwd -P)/source"; ls .."#);
        reader.command.current_dir(&clone);

        assert_eq!(run(vec![reader])["reader"], "65534\ntext\nclone");
        assert_eq!(closed.path().metadata().unwrap().mode() & 0o777, 0o700);
        assert!(closed.path().join("unrelated").exists());
    }

    #[test]
    #[ignore = "needs root"]
    fn job_that_the_user_cannot_start_runs_as_root() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("id");
        output(Command::new("install").args(["--mode=700", "/usr/bin/id"]).arg(&program)).unwrap();

        let mut command = Command::new(program);
        command.arg("-u");
        assert_eq!(run(vec![Job::new("private", Weight::Normal, command)])["private"], "0");
    }

    #[test]
    #[ignore = "needs root"]
    fn processes_of_the_user_end_with_their_job() {
        let outputs = run(vec![job("parent", "sleep 600 & echo $!")]);

        // The command line of a process that has ended is empty until its parent collects it.
        let command_line = format!("/proc/{}/cmdline", outputs["parent"]);
        let started = Instant::now();
        while fs::read(&command_line).is_ok_and(|line| !line.is_empty()) {
            assert!(started.elapsed() < EXIT_TIMEOUT, "the process outlives its job");
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}
