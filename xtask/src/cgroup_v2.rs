//! `cargo xtask cgroup-v2`: tests local nodes and the test node on cgroup v2, in QEMU with Debian's kernel.

use anyhow::{Context as _, Result};

use crate::assets::assets_dir;
use crate::assets::node::{DEBIAN_PACKAGES, ensure_installed, unpack_debian_root};
use crate::run::{root, run};
use crate::{artifacts, node, server};

/// The parts of `tests/node/qemu-guest.sh`.
pub(crate) const PARTS: [&str; 3] = ["machine", "test-node", "tour"];
const PACKAGES: &str = "apparmor base-files base-passwd bash coreutils curl dash findutils grep hostname iproute2 libc-bin \
                        linux-image-cloud-amd64 mount passt qemu-system-x86 sed systemd uidmap util-linux";

pub(crate) fn check(parts: &[String]) -> Result<()> {
    let (mut sandbox, debian) = (node::with_add_ons(node::empty_command()?, "laptop")?, assets_dir()?.join("qemu"));
    let packages: Vec<_> = PACKAGES.split(' ').chain(DEBIAN_PACKAGES.iter().copied()).collect();
    ensure_installed(&debian, &packages, unpack_debian_root)?;
    let tests =
        artifacts::tests()?.into_iter().find(|it| it.label() == "allot/node").context("no node tests were built")?;
    sandbox.arg(root().join("tests/node/qemu.sh"));
    run(sandbox.arg(debian).arg(server::build()?).arg(&tests.executable).args(parts))
}
