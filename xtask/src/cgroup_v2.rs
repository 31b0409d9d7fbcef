//! `cargo xtask cgroup-v2`: tests a local node on cgroup v2, with and without systemd and root, in QEMU with Debian's kernel.

use anyhow::{Context as _, Result};

use crate::assets::assets_dir;
use crate::assets::node::{ensure_installed, unpack_debian_root};
use crate::run::{root, run};
use crate::{artifacts, node, server};

const PACKAGES: &str = "base-files base-passwd bash containerd containernetworking-plugins coreutils dash findutils grep \
                        iproute2 libc-bin linux-image-cloud-amd64 nftables qemu-system-x86 sed systemd uidmap util-linux";

pub(crate) fn check() -> Result<()> {
    let (mut sandbox, debian) = (node::empty_command()?, assets_dir()?.join("qemu"));
    ensure_installed(&debian, &PACKAGES.split(' ').collect::<Vec<_>>(), unpack_debian_root)?;
    let tests =
        artifacts::tests()?.into_iter().find(|it| it.label() == "allot/node").context("no node tests were built")?;
    run(sandbox.arg(root().join("tests/node/qemu.sh")).arg(debian).arg(server::build()?).arg(&tests.executable))
}
