//! `allot uninstall`: stops the platform on this machine and deletes its data, its kubeconfigs and the downloaded programs.

use std::fs;
use std::path::{Path, PathBuf};

use allotment_client::access::{kubeconfig_file, merge};
use allotment_client::clusters::summaries;
use allotment_client::connection::{Discovered, Target};
use allotment_client::login::Login;
use allotment_processes::assets::default_dir;
use allotment_processes::control_planes::remove_directory;
use allotment_system::daemon::Daemon;
use allotment_system::data_dir::DataDir;
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::paths;
use anyhow::anyhow;

use super::local;
use super::setup::Consent;
use crate::cli::Uninstall;
use crate::output::note;

pub(super) async fn run(target: &Target, arguments: Uninstall) -> Outcome {
    let programs = default_dir().filter(|dir| arguments.data_dir.is_none() && dir.exists());
    let daemon = local::select(target, arguments.data_dir)?;
    let dir = paths::resolve(daemon.data_dir());
    let moved = DataDir::inspect(&dir)?.moved_controllers();
    if moved.is_dir() {
        let cause =
            "it has the control planes of a landscape that has moved; stop them, and delete that directory first";
        return Err(anyhow!("cannot delete {}: {cause}", moved.display()).into());
    }
    let platform = kubeconfig_file::local_id(&dir);
    let kubeconfigs = kubeconfig_file::written_for(&platform);
    if !dir.exists() && programs.is_none() && kubeconfigs.is_empty() {
        note("There is nothing to delete.");
        return Ok(());
    }

    let mut lines = vec!["This deletes, and cannot be undone:".to_owned()];
    if dir.exists() {
        lines.push(format!("- {}, with every cluster, snapshot, volume and image of the platform", dir.display()));
        lines.extend(cluster_names(&daemon).await.iter().map(|name| format!("    cluster {name}")));
    }
    lines.extend(programs.iter().map(|dir| format!("- {}, with the downloaded programs", dir.display())));
    lines.extend(kubeconfigs.iter().map(|file| format!("- {}", file.display())));
    lines.push("- the platform's contexts in your kubeconfig".to_owned());
    lines.push("Data in etcd, on other hosts, in kind or in a cloud stays. Delete such clusters first.".to_owned());
    match Consent::of(arguments.yes) {
        Some(Consent::Given) => note(&lines.join("\n")),
        Some(Consent::Ask) if merge::confirm(&lines)? => {}
        Some(Consent::Ask) => return Err(anyhow!("nothing was deleted").into()),
        None => {
            note(&lines.join("\n"));
            return Err(Failure::new(Code::Usage, "nothing was deleted; without a terminal, pass --yes"));
        }
    }

    daemon.stop(arguments.timeout, local::stop_processes(&dir)).await?;
    merge::remove_all(&platform)?;
    for file in kubeconfigs {
        kubeconfig_file::remove(&file)?;
    }
    // If the files of Pods cannot be deleted, a second attempt must still recognize the data directory.
    if dir.exists() {
        remove_directory(&dir.join("control-planes"))?;
        remove_directory(&dir)?;
    }
    for url in Login::all().iter().map(|login| &login.server().url) {
        note(&format!("Your login to {url} stays. To end it, run `allot logout {url}`."));
    }
    if let Some(programs) = programs {
        remove_programs(&programs)?;
    }
    note("Deleted the local data. To remove allot itself, delete its executable.");
    Ok(())
}

/// Deletes the downloaded programs, unless a platform with another data directory runs one of them.
fn remove_programs(dir: &Path) -> Outcome {
    let Some(program) = find_running_program(dir) else { return Ok(remove_directory(dir)?) };
    let message = format!(
        "the platform's data is deleted, but {} stays, because {} is running; stop its platform, and run this command \
         again",
        dir.display(),
        program.display()
    );
    Err(Failure::new(Code::Partial, message))
}

fn find_running_program(dir: &Path) -> Option<PathBuf> {
    let dir = paths::resolve(dir);
    let processes = fs::read_dir("/proc").ok()?.flatten();
    let mut programs = processes.filter_map(|process| fs::read_link(process.path().join("exe")).ok());
    programs.find(|program| program.starts_with(&dir))
}

/// Returns `NAMESPACE/NAME` of each cluster, if the platform is running.
async fn cluster_names(daemon: &Daemon) -> Vec<String> {
    let Ok(platform) = Discovered::Local(daemon.clone()).connect().await else { return Vec::new() };
    let rows = summaries::list(&platform, None, None).await.map(|listed| listed.rows).unwrap_or_default();
    rows.iter().map(|row| format!("{}/{}", row.namespace, row.name)).collect()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn programs_stay_while_one_runs() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("assets");
        fs::create_dir(&dir).unwrap();
        let program = dir.join("cat");
        assert!(Command::new("cp").arg("/bin/cat").arg(&program).status().unwrap().success());
        let mut process = Command::new(&program).stdin(Stdio::piped()).spawn().unwrap();

        assert_eq!(remove_programs(&dir).unwrap_err().code, Code::Partial);
        assert!(program.exists());

        // This closes its input.
        process.wait().unwrap();
        remove_programs(&dir).unwrap();
        assert!(!dir.exists());
    }
}
