//! Builds stand-ins for the images of the conformance tests, because the test node cannot pull any.
//!
//! Kubernetes' own test programs come from its Go module. All other programs come from one layer of Debian packages, so
//! the tags of an image differ only in a label.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use crate::assets;
use crate::pins::{self, PinnedImage};
use crate::release::layout::Layout;
use crate::run::{info, output, root, run};

pub(super) const ARCHIVE: &str = "images.tar";
const PACKAGES: &[&str] =
    &["bash", "bind9-dnsutils", "busybox", "coreutils", "curl", "libc-bin", "netcat-openbsd", "nginx"];
/// The images that a host uses by default, and their programs among those of the test node.
const HOST_IMAGES: [(PinnedImage, &str); 2] =
    [(pins::BUSYBOX, "debian/bin/busybox"), (pins::COREDNS, "conda/bin/coredns")];
const BASE_FILES: [(&str, &str); 3] = [
    ("etc/passwd", "root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n"),
    ("etc/group", "root:x:0:\nnogroup:x:65534:\n"),
    ("etc/nginx/nginx.conf", "daemon off;\nevents {}\nhttp { server { root /usr/share/nginx/html; } }\n"),
];

/// An image, apart from the base layer.
struct Recipe {
    /// The last part of each repository's name.
    repositories: &'static [&'static str],
    config: Value,
    /// The files, and their paths in the image.
    files: Vec<(PathBuf, &'static str)>,
}

fn recipes(programs: &Path, source: &Path) -> Result<Vec<Recipe>> {
    let recipe = |repositories, config, files| Recipe { repositories, config, files };
    let in_source = |path: &str| source.join("test/images").join(path);
    let agnhost = (programs.join("agnhost"), "agnhost");
    Ok(vec![
        recipe(&["busybox", "glibc-dns-testing"], json!({"Cmd": ["sh"]}), vec![]),
        recipe(&["nginx"], json!({"Cmd": ["nginx"]}), vec![]),
        recipe(
            &["pause"],
            json!({"Entrypoint": ["/pause"], "User": "65535:65535"}),
            vec![(programs.join("pause"), "pause")],
        ),
        recipe(&["nonewprivs"], json!({"Cmd": ["nnp"]}), vec![(programs.join("nnp"), "usr/bin/nnp")]),
        recipe(&["etcd"], json!({}), vec![(assets::kubernetes()?.join("etcd"), "usr/local/bin/etcd")]),
        recipe(
            &["sample-apiserver"],
            json!({"Entrypoint": ["/sample-apiserver"]}),
            vec![(programs.join("sample-apiserver"), "sample-apiserver")],
        ),
        recipe(
            &["nautilus"],
            json!({"Entrypoint": ["/agnhost"], "Cmd": ["test-webserver"]}),
            vec![agnhost.clone(), (in_source("nautilus/html/data.json"), "data.json")],
        ),
        recipe(
            &["agnhost"],
            json!({"Entrypoint": ["/agnhost"], "Cmd": ["pause"]}),
            vec![
                agnhost,
                (assets::node::install()?.join("conda/bin/coredns"), "coredns"),
                (in_source("agnhost/porter/localhost.crt"), "localhost.crt"),
                (in_source("agnhost/porter/localhost.key"), "localhost.key"),
            ],
        ),
    ])
}

/// Writes an archive with those of `names` that have a recipe to `dir`, unless it is current.
pub(super) fn ensure(dir: &Path, source: &Path, names: &[String]) -> Result<()> {
    let (stamp, expected) = (dir.join("images.sources"), names.join("\n") + include_str!("images.rs"));
    if fs::read_to_string(&stamp).is_ok_and(|built| built == expected) {
        return Ok(());
    }
    info("building the images of the conformance tests");
    run(Command::new("cc")
        .args(["-Os", "-static", "-o"])
        .arg(dir.join("pause"))
        .arg(source.join("build/pause/linux/pause.c")))?;
    // The original image lets the program become root.
    fs::set_permissions(dir.join("nnp"), fs::Permissions::from_mode(0o4755))?;

    let staging = tempfile::tempdir_in(dir)?;
    let mut layout = Layout::new(staging.path().join("layout"), "amd64")?;
    let base = add_layer(&layout, staging.path(), write_base)?;
    for mut recipe in recipes(dir, source)? {
        let copy = |root: &Path| {
            recipe.files.iter().try_for_each(|(file, path)| Ok(fs::copy(file, with_parent(root, path)?).map(drop)?))
        };
        let layer = add_layer(&layout, staging.path(), copy)?;
        recipe.config["Env"] = json!(["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]);
        for name in names.iter().filter(|name| recipe.repositories.iter().any(|it| name.contains(&format!("/{it}:")))) {
            // Tests that change a Pod's image expect another image ID.
            recipe.config["Labels"] = json!({"name": name});
            layout.add_image(name, &recipe.config, &[&base, &layer])?;
        }
    }
    layout.write_archive(&dir.join(ARCHIVE))?;
    fs::write(&stamp, expected).with_context(|| format!("cannot write {}", stamp.display()))
}

/// Imports the archive and the host's images into the test node.
pub(super) fn import(dir: &Path) -> Result<()> {
    output(Command::new("ctr").args(["--namespace=k8s.io", "images", "import"]).arg(dir.join(ARCHIVE)))?;
    let programs = PathBuf::from(std::env::var_os("NODE_ASSETS").context("NODE_ASSETS is not set")?);
    for (image, program) in HOST_IMAGES {
        let name = image.reference(pins::DEFAULT_REGISTRY);
        output(Command::new(root().join("tests/node/image.sh")).arg(name).arg(programs.join(program)))?;
    }
    Ok(())
}

/// Adds a layer with the files that `write` puts into a directory.
fn add_layer(layout: &Layout, staging: &Path, write: impl FnOnce(&Path) -> Result<()>) -> Result<Value> {
    let (files, archive) = (tempfile::tempdir_in(staging)?, staging.join("layer.tar"));
    write(files.path())?;
    let mut tar = Command::new("tar");
    run(tar.args(["--create", "--mode=a+rX", "--file"]).arg(&archive).arg("--directory").arg(files.path()).arg("."))?;
    layout.add_layer(&archive)
}

fn write_base(root: &Path) -> Result<()> {
    assets::node::unpack_debian_root(root, PACKAGES)?;
    for unused in ["doc", "locale", "man"] {
        fs::remove_dir_all(root.join("usr/share").join(unused))?;
    }
    for (path, text) in BASE_FILES {
        fs::write(with_parent(root, path)?, text)?;
    }
    for dir in ["root", "tmp", "uploads", "var/lib/nginx", "var/log/nginx"] {
        fs::create_dir_all(root.join(dir))?;
    }
    fs::set_permissions(root.join("tmp"), fs::Permissions::from_mode(0o1777))?;

    // BusyBox provides every other command. Its shell would drop variables whose names contain a hyphen.
    let applets = output(Command::new("chroot").arg(root).args(["/bin/busybox", "--list"]))?;
    let preferred = [("sh", "bash"), ("nc", "nc.openbsd"), ("../agnhost-2", "agnhost")];
    for (name, target) in preferred.into_iter().chain(applets.lines().map(|applet| (applet, "busybox"))) {
        let link = root.join("bin").join(name);
        if link.symlink_metadata().is_err() {
            symlink(target, link)?;
        }
    }
    Ok(())
}

/// Returns `path` under `root`, and creates its parent.
fn with_parent(root: &Path, path: &str) -> Result<PathBuf> {
    let path = root.join(path);
    fs::create_dir_all(path.parent().unwrap_or(root))?;
    Ok(path)
}
