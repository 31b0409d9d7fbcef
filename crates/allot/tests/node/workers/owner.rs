//! The owner's host: a kind user's daily work, and what ends when a colleague gets access.
//!
//! Each module has the checks of one feature, which the test below runs on one node, and soak tests for the longer cases.

mod disk;
mod images;
mod machine;
mod mounts;
mod names;
mod registry;

use std::fs;

use super::user::{Laptop, ORDINARY_USER, commands_of};
use super::volumes;
use crate::helm;

const PAGE: &str = "docs/get-started/coming-from-kind-or-vcluster.md";

#[test]
#[ignore = "needs a sandbox with NODE_ADD_ONS=laptop"]
fn owner_works_as_in_kind_until_a_colleague_gets_access() {
    let Some(mut laptop) = Laptop::new(ORDINARY_USER, "laptop") else { return };
    serve_source_code(&mut laptop);
    images::works(&laptop);
    mounts::works(&laptop);
    names::works(&laptop);
    machine::works(&laptop);
    let pods_on_full_disk = disk::only_warns(&laptop);
    registry::works(&laptop);
    // The registry's checks have given the syncer time for a wrong stop.
    assert_eq!(disk::Pods::read(&laptop), pods_on_full_disk);

    laptop.fails("cd $HOME; allot share cluster dev --with colleague", &["(mounts)", "default/pushed", "add --yes"]);
    laptop.run("cd $HOME; allot share cluster dev --with colleague --yes");
    // These two come first, because they check that nothing is left at the moment when the access starts.
    machine::is_withdrawn(&laptop);
    mounts::is_withdrawn(&laptop);
    names::is_withdrawn(&laptop);
    registry::is_withdrawn(&laptop);
    images::is_withdrawn(&laptop);
    disk::stops_the_pod(&laptop, &pods_on_full_disk);

    laptop.run("cd $HOME; allot share cluster dev --with colleague --revoke");
    // The withdrawn host names become public again, which needs the flag.
    laptop.wait_for("allot create host local --owner-only --yes", "with every freedom");
    laptop.wait_for("curl --silent --max-time 5 --header 'Host: localhost' http://127.0.0.1:7080", "from the chart");

    volumes::start_seeding(&laptop);
    volumes::works(&laptop);
}

/// Follows the page's example, which leaves the cluster `dev` with the mount `./src:/src`.
fn serve_source_code(laptop: &mut Laptop) {
    fs::copy(helm::command().get_program(), laptop.dir.join("bin/helm")).expect("Helm is installed");
    laptop.run("cp -r examples web.tar $HOME");
    let commands = commands_of(PAGE, "helm install");
    let [write, create, export, load, install, curl] = &commands[..] else { panic!("{commands:?}") };
    laptop.run(&format!("cd $HOME; {write}; {create} --yes"));
    laptop.prelude.clone_from(export);
    let installed = laptop.run(&format!("cd $HOME; {load}; {install}"));
    assert!(!installed.to_lowercase().contains("warning"), "{installed}");
    assert_eq!(laptop.run(curl), "Hello");

    laptop.run("echo Edited > $HOME/src/index.html");
    assert_eq!(laptop.run(curl), "Edited");
}
