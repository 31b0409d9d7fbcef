//! Builds Kubernetes, etcd, the container runtime and other programs from the Go modules pinned in `tests/kube`.
//! The binaries are rebuilt only when the module files change.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::run::{info, output, root, run};

/// A Go module in `tests/kube`.
pub(crate) struct Module {
    dir: &'static str,
    /// The dependency whose version the binaries report.
    versioned: &'static str,
    /// Programs, as paths in the output directory, and their packages.
    programs: &'static [(&'static str, &'static str)],
}

pub(crate) const ETCD: Module = Module {
    dir: "etcd",
    versioned: "go.etcd.io/etcd/server/v3",
    programs: &[
        ("etcd", "go.etcd.io/etcd/server/v3"),
        ("etcdctl", "go.etcd.io/etcd/etcdctl/v3"),
        ("etcdutl", "go.etcd.io/etcd/etcdutl/v3"),
    ],
};

const CONTROL_PLANE: Module = Module {
    dir: "kube",
    versioned: "k8s.io/kubernetes",
    programs: &[
        ("kube-apiserver", "k8s.io/kubernetes/cmd/kube-apiserver"),
        ("kube-controller-manager", "k8s.io/kubernetes/cmd/kube-controller-manager"),
    ],
};

pub(crate) const KONNECTIVITY: Module = Module {
    dir: "konnectivity",
    versioned: "sigs.k8s.io/apiserver-network-proxy",
    programs: &[
        ("proxy-server", "sigs.k8s.io/apiserver-network-proxy/cmd/server"),
        ("proxy-agent", "sigs.k8s.io/apiserver-network-proxy/cmd/agent"),
    ],
};

const MODULES: &[Module] = &[ETCD, CONTROL_PLANE, KONNECTIVITY];

pub(crate) const NODE_COMPONENTS: Module = Module {
    programs: &[
        ("kube-scheduler", "k8s.io/kubernetes/cmd/kube-scheduler"),
        ("kube-proxy", "k8s.io/kubernetes/cmd/kube-proxy"),
        ("kubelet", "k8s.io/kubernetes/cmd/kubelet"),
    ],
    ..CONTROL_PLANE
};

pub(crate) const CONTAINERD: Module = Module {
    dir: "containerd",
    versioned: "github.com/containerd/containerd/v2",
    programs: &[
        ("containerd", "github.com/containerd/containerd/v2/cmd/containerd"),
        ("containerd-shim-runc-v2", "github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2"),
        ("ctr", "github.com/containerd/containerd/v2/cmd/ctr"),
    ],
};

pub(crate) const RUNC: Module = Module {
    dir: "runc",
    versioned: "github.com/opencontainers/runc",
    programs: &[("runc", "github.com/opencontainers/runc")],
};

pub(crate) const CNI_PLUGINS: Module = Module {
    dir: "cni-plugins",
    versioned: "github.com/containernetworking/plugins",
    programs: &[
        ("bridge", "github.com/containernetworking/plugins/plugins/main/bridge"),
        ("host-local", "github.com/containernetworking/plugins/plugins/ipam/host-local"),
        ("loopback", "github.com/containernetworking/plugins/plugins/main/loopback"),
        ("portmap", "github.com/containernetworking/plugins/plugins/meta/portmap"),
        ("ptp", "github.com/containernetworking/plugins/plugins/main/ptp"),
    ],
};

pub(crate) const COREDNS: Module =
    Module { dir: "coredns", versioned: "github.com/coredns/coredns", programs: &[("coredns", ".")] };

pub(crate) const PREVIOUS_KUBERNETES: Module = Module {
    dir: "kube-1.35",
    versioned: "k8s.io/kubernetes",
    programs: &[
        ("1.35.4/kube-apiserver", "k8s.io/kubernetes/cmd/kube-apiserver"),
        ("1.35.4/kube-controller-manager", "k8s.io/kubernetes/cmd/kube-controller-manager"),
    ],
};

const CLUSTER_API: Module = Module {
    dir: "cluster-api",
    versioned: "sigs.k8s.io/cluster-api",
    programs: &[
        ("cluster-api/manager", "sigs.k8s.io/cluster-api/core"),
        ("cluster-api/bootstrap/manager", "sigs.k8s.io/cluster-api/bootstrap/kubeadm"),
    ],
};

pub(crate) const GARDENER: Module = Module {
    dir: "gardener",
    versioned: "github.com/gardener/gardener",
    programs: &[
        ("gardener/apiserver", "github.com/gardener/gardener/cmd/gardener-apiserver"),
        ("gardener/scheduler", "github.com/gardener/gardener/cmd/gardener-scheduler"),
        ("gardener/controller-manager", "github.com/gardener/gardener/cmd/gardener-controller-manager"),
        ("gardener/webhooks", "./webhooks"),
    ],
};

const CONFORMANCE: Module = Module {
    dir: "conformance",
    versioned: "k8s.io/kubernetes",
    programs: &[
        ("e2e.test", "k8s.io/kubernetes/test/e2e"),
        ("agnhost", "k8s.io/kubernetes/test/images/agnhost"),
        ("nnp", "k8s.io/kubernetes/test/images/nonewprivs"),
        ("sample-apiserver", "k8s.io/sample-apiserver"),
    ],
};

/// Builds Kubernetes' end-to-end tests and the programs of their images into `dir`. Returns the source of Kubernetes.
pub(crate) fn build_conformance(dir: &Path) -> Result<PathBuf> {
    CONFORMANCE.build(dir)?;
    CONFORMANCE.source()
}

/// Builds missing or outdated binaries into `dir` and returns `dir`.
pub(super) fn build(dir: &Path) -> Result<PathBuf> {
    std::fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    for module in MODULES {
        module.build(dir)?;
    }
    Ok(dir.to_owned())
}

/// Builds the programs that the set-up downloads into `dir`, except for those of [`build`].
///
/// `libseccomp` is a directory with Debian's unpacked development package.
pub(super) fn build_for_laptop(dir: &Path, libseccomp: &Path) -> Result<()> {
    for module in [NODE_COMPONENTS, CONTAINERD, CNI_PLUGINS, COREDNS] {
        module.build(dir)?;
    }
    // Upstream's runc is a static program with seccomp. These variables replace pkg-config, which may be missing.
    RUNC.build_with(dir, |go| {
        go.arg("-tags=seccomp,netgo,osusergo").env("PKG_CONFIG", "true");
        go.env("CGO_CFLAGS", format!("-O2 '-I{}/usr/include'", libseccomp.display()));
        go.env("CGO_LDFLAGS", format!("-static '-L{}/usr/lib/x86_64-linux-gnu' -lseccomp", libseccomp.display()));
    })
}

/// Adds Flux's kustomize-controller to `dir`, with its CRD and those of its sources.
pub(crate) fn build_flux(dir: &Path) -> Result<()> {
    const PACKAGE: &str = "github.com/fluxcd/kustomize-controller";
    let flux = Module { dir: "flux", versioned: PACKAGE, programs: &[("flux/kustomize-controller", PACKAGE)] };
    flux.build(dir)?;
    let sum = "h1:nG534/bI6nVpyHra7ONAk6xDB3xPsVT+EOLHZHXPrrc=";
    let modules = [flux.source()?, download("github.com/fluxcd/source-controller@v1.9.6", sum)?];
    modules.iter().try_for_each(|module| copy(&module.join("config/crd/bases"), &dir.join("flux/crds")))
}

/// Copies a file or the content of a directory out of Go's module cache, in which everything is read-only.
fn copy(from: &Path, to: &Path) -> Result<()> {
    run(Command::new("cp").args(["--recursive", "--no-preserve=mode", "--no-target-directory"]).args([from, to]))
}

/// Adds Cluster API's core and kubeadm bootstrap controllers, with their CRDs and webhooks, to `dir`.
pub(crate) fn build_cluster_api(dir: &Path) -> Result<()> {
    CLUSTER_API.build(dir)?;
    let module = CLUSTER_API.source()?;
    for (controller, target) in [("core", "cluster-api"), ("bootstrap/kubeadm", "cluster-api/bootstrap")] {
        for (from, to) in [("config/crd/bases", "crds"), ("config/webhook/manifests.yaml", "webhooks.yaml")] {
            copy(&module.join(controller).join(from), &dir.join(target).join(to))?;
        }
    }
    Ok(())
}

const CERT_MANAGER: Module = Module {
    dir: "cert-manager",
    versioned: "github.com/cert-manager/cert-manager",
    programs: &[
        ("cert-manager/controller", "github.com/cert-manager/cert-manager/cmd/controller"),
        ("cert-manager/webhook", "github.com/cert-manager/cert-manager/cmd/webhook"),
        ("cert-manager/cainjector", "github.com/cert-manager/cert-manager/cmd/cainjector"),
    ],
};

pub(crate) const NETWORK_POLICIES: Module = Module {
    dir: "network-policies",
    versioned: "github.com/cloudnativelabs/kube-router/v2",
    programs: &[("network-policies", ".")],
};

pub(crate) const METRICS_SERVER: Module =
    Module { dir: "metrics-server", versioned: "k8s.io/apiserver", programs: &[("metrics-server", ".")] };

pub(crate) const LOCAL_PATH_PROVISIONER: Module = Module {
    dir: "local-path-provisioner",
    versioned: "github.com/rancher/local-path-provisioner",
    programs: &[("local-path-provisioner", "github.com/rancher/local-path-provisioner")],
};

/// Downloads `MODULE@VERSION` without its dependencies, and returns its directory. `sum` is its checksum in go.sum.
pub(super) fn download(module: &str, sum: &str) -> Result<PathBuf> {
    let report = output(command(&root())?.args(["mod", "download", "-json", module]))?;
    let report: serde_json::Value = serde_json::from_str(&report)?;
    ensure!(report["Sum"] == sum, "{module} has the checksum {}, expected {sum}", report["Sum"]);
    Ok(report["Dir"].as_str().context("`go mod download` reported no directory")?.into())
}

/// Adds cert-manager with its chart to `dir`.
pub(crate) fn build_cert_manager(dir: &Path) -> Result<()> {
    CERT_MANAGER.build(dir)?;
    copy(&CERT_MANAGER.source()?.join("deploy"), &dir.join("cert-manager/deploy"))
}

impl Module {
    /// Builds the programs into `dir` if they are missing or outdated.
    pub(crate) fn build(&self, dir: &Path) -> Result<()> {
        self.build_with(dir, |_| {})
    }

    /// Returns the version of the project whose programs the module builds, as its `go.mod` requires it.
    pub(crate) fn program_version(&self) -> Result<String> {
        // metrics-server reports the version of a library instead of its own.
        let project = if self.dir == METRICS_SERVER.dir { "sigs.k8s.io/metrics-server" } else { self.versioned };
        let go_mod = self.read("go.mod")?;
        let requirement = go_mod.split_once(&format!("{project} v"));
        let version = requirement.and_then(|(_, rest)| rest.split_whitespace().next());
        Ok(version.with_context(|| format!("tests/kube/{}/go.mod does not require {project}", self.dir))?.to_owned())
    }

    /// Works like [`Self::build`]. `configure` adds flags and variables to `go build`.
    fn build_with(&self, dir: &Path, configure: impl Fn(&mut Command)) -> Result<()> {
        let expected = self.read("go.mod")? + &self.read("go.sum")?;
        let stamp = dir.join(format!("{}.sources", self.dir));
        let all_exist = self.programs.iter().all(|(name, _)| dir.join(name).is_file());
        if all_exist && std::fs::read_to_string(&stamp).is_ok_and(|built| built == expected) {
            return Ok(());
        }
        let version = output(self.go()?.args(["list", "-m", "-f", "{{.Version}}", self.versioned]))?;
        let version = version.trim();
        for (name, package) in self.programs {
            info(&format!("building {name} {version} from its Go modules; the first time takes minutes"));
            let out = dir.join(name);
            let flags = format!("-ldflags={}", linker_flags(version));
            let verb: &[&str] =
                if name.split('.').any(|part| part == "test") { &["test", "-c", "-vet=off"] } else { &["build"] };
            let mut go = self.go()?;
            configure(go.args(verb));
            run(go.args([&flags, "-o"]).arg(&out).arg(package))?;
        }
        std::fs::write(&stamp, expected).with_context(|| format!("cannot write {}", stamp.display()))
    }

    /// Returns the directory of the versioned dependency in Go's module cache.
    fn source(&self) -> Result<PathBuf> {
        Ok(output(self.go()?.args(["list", "-m", "-f", "{{.Dir}}", self.versioned]))?.trim().into())
    }

    fn read(&self, file: &str) -> Result<String> {
        let path = self.module_dir().join(file);
        std::fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))
    }

    fn module_dir(&self) -> PathBuf {
        root().join("tests/kube").join(self.dir)
    }

    fn go(&self) -> Result<Command> {
        command(&self.module_dir())
    }
}

/// Returns a `go` command for the module in `dir`. All builds use the same flags, so that they share compiled packages.
pub(crate) fn command(dir: &Path) -> Result<Command> {
    super::system::ensure_go()?;
    let mut command = Command::new("go");
    // A parent `go.work` file or the user's flags could select different sources.
    command.current_dir(dir).env("GOWORK", "off").env("GOFLAGS", "-trimpath -mod=readonly -gcflags=all=-dwarf=false");
    // Together with the omitted debug information, fewer garbage collections save a quarter of the compiler's time.
    command.env("GOGC", "400").env("GOMEMLIMIT", "2GiB");
    Ok(command)
}

/// Builds kwok into `dir`, writes its stages without delays to `stages.yaml`, and returns `dir`.
pub(super) fn build_kwok(dir: &Path) -> Result<PathBuf> {
    let kwok =
        Module { dir: "kwok", versioned: "sigs.k8s.io/kwok", programs: &[("kwok", "sigs.k8s.io/kwok/cmd/kwok")] };
    kwok.build(dir)?;
    let module = kwok.source()?;
    let read = |stage| std::fs::read_to_string(module.join(format!("kustomize/stage/{stage}.yaml")));
    let stages = ["node/fast/node-initialize", "pod/fast/pod-ready", "pod/fast/pod-delete"].map(read);
    let stages = stages.into_iter().collect::<Result<Vec<_>, _>>().context("cannot read kwok's stages")?;
    std::fs::write(dir.join("stages.yaml"), stages.join("---\n"))?;
    Ok(dir.to_owned())
}

/// Returns the flags that embed the version. Without them, Kubernetes binaries report version 0.
fn linker_flags(version: &str) -> String {
    let mut numbers = version.trim_start_matches('v').split('.');
    let (major, minor) = (numbers.next().unwrap_or_default(), numbers.next().unwrap_or_default());
    let package = "k8s.io/component-base/version";
    format!("-s -w -X {package}.gitVersion={version} -X {package}.gitMajor={major} -X {package}.gitMinor={minor}")
}
