//! `cargo xtask cgroup-v2`: tests local nodes and the test node on cgroup v2, in QEMU with Debian's kernel.

use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};

use crate::assets::assets_dir;
use crate::assets::node::{DEBIAN_PACKAGES, ensure_installed, unpack_debian_root};
use crate::run::{root, run};
use crate::{artifacts, node, server};

const TOUR: &str = "tour";
/// The parts of `tests/node/qemu-guest.sh`.
const PARTS: [&str; 3] = ["machine", "test-node", TOUR];
const PACKAGES: &str = "apparmor base-files base-passwd bash coreutils curl dash findutils grep hostname iproute2 libc-bin \
                        linux-image-cloud-amd64 mount passt qemu-system-x86 sed systemd uidmap util-linux";

#[derive(clap::Args)]
pub(crate) struct Options {
    /// The parts to run
    #[arg(value_parser = PARTS, default_values = ["machine", "test-node"])]
    parts: Vec<String>,
    /// Test this allot binary instead of a debug build
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

pub(crate) fn check(options: &Options) -> Result<()> {
    let parts = &options.parts;
    ensure!(
        parts.len() == 1 || parts.iter().all(|part| part != TOUR),
        "the tour removes the container runtime that the other parts need; run it separately"
    );
    let mut sandbox = node::with_add_ons(node::empty_command()?, "laptop")?;
    let debian = assets_dir()?.join("qemu");
    let packages: Vec<_> = PACKAGES.split(' ').chain(DEBIAN_PACKAGES.iter().copied()).collect();
    ensure_installed(&debian, &packages, unpack_debian_root)?;
    let tests = artifacts::build()?.iter().find(|it| it.label() == "allot/node").context("no node tests were built")?;
    let binary = match &options.binary {
        Some(binary) => std::path::absolute(binary)?,
        None => server::build()?,
    };
    sandbox.arg(root().join("tests/node/qemu.sh"));
    run(sandbox.arg(debian).arg(binary).arg(&tests.executable).args(parts))
}
