//! The upstream programs, in the groups that are installed together.

use std::fmt;

use allotment_api::controlplanes::ComponentKind;
use allotment_core::nodes::pins;
use allotment_machinery::version::Version;

/// An upstream project whose version the user selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Project {
    Etcd,
    Kubernetes,
}

/// Programs of one release that are only useful together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Package {
    Etcd,
    Kubernetes,
    Scheduler,
    Kubelet,
    Containerd,
    Runc,
    CniPlugins,
    CoreDns,
    Konnectivity,
}

impl Project {
    pub fn of(program: &str) -> Project {
        if program.starts_with("etcd") { Project::Etcd } else { Project::Kubernetes }
    }

    /// Returns the component whose templates determine the project's versions.
    pub fn component(self) -> ComponentKind {
        match self {
            Project::Etcd => ComponentKind::Etcd,
            Project::Kubernetes => ComponentKind::ApiServer,
        }
    }

    /// Returns the flag of `allot assets install` that selects the project's version.
    pub fn flag(self) -> &'static str {
        match self {
            Project::Etcd => "--etcd-version",
            Project::Kubernetes => "--version",
        }
    }

    /// Returns whether a version may run. Older etcd releases have bugs that lose data or watch events.
    pub fn supports(self, version: &Version) -> bool {
        match self {
            Project::Etcd => *version >= Version::new(3, 5, 13),
            Project::Kubernetes => version.major == 1,
        }
    }
}

impl fmt::Display for Project {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Project::Etcd => "etcd",
            Project::Kubernetes => "Kubernetes",
        })
    }
}

impl Package {
    /// Returns the programs in installation order. The server is last, so that finding it implies the others.
    pub fn programs(self) -> &'static [&'static str] {
        match self {
            Package::Etcd => &["etcdutl", "etcd"],
            Package::Kubernetes => &["kube-controller-manager", "kube-apiserver"],
            Package::Scheduler => &["kube-scheduler"],
            Package::Kubelet => &["kube-proxy", "kubelet"],
            Package::Containerd => &["ctr", "containerd-shim-runc-v2", "containerd"],
            Package::Runc => &["runc"],
            Package::CniPlugins => &["host-local", "loopback", "portmap", "bridge", "ptp"],
            Package::CoreDns => &["coredns"],
            Package::Konnectivity => &["proxy-server"],
        }
    }

    /// Returns the version to install if the package is a tool, of which one copy serves every Kubernetes version.
    pub(super) fn tool_version(self) -> Option<Version> {
        let pin = match self {
            Package::Etcd | Package::Kubernetes | Package::Scheduler | Package::Kubelet => return None,
            Package::Containerd => pins::CONTAINERD,
            Package::Runc => pins::RUNC,
            Package::CniPlugins => pins::CNI_PLUGINS,
            Package::CoreDns => pins::COREDNS.pin,
            Package::Konnectivity => pins::KONNECTIVITY.pin,
        };
        pin.version.parse().ok()
    }

    pub(super) fn is_tool(self) -> bool {
        self.tool_version().is_some()
    }
}

impl fmt::Display for Package {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Package::Etcd => "etcd",
            Package::Kubernetes => "Kubernetes",
            Package::Scheduler => "kube-scheduler",
            Package::Kubelet => "kubelet with kube-proxy",
            Package::Containerd => "containerd",
            Package::Runc => "runc",
            Package::CniPlugins => "the CNI plugins",
            Package::CoreDns => "CoreDNS",
            Package::Konnectivity => "konnectivity",
        })
    }
}

#[cfg(test)]
mod tests {
    use allotment_core::controlplanes::Channels;

    use super::*;

    #[test]
    fn set_up_selects_the_pinned_control_plane() {
        let channels = Channels::embedded();
        for (project, pin) in [(Project::Kubernetes, pins::KUBERNETES), (Project::Etcd, pins::ETCD)] {
            let releases = channels.versions(project.component()).map(|(version, _)| version);
            let newest = releases.filter(|version| !version.is_pre_release()).max().unwrap();
            assert_eq!(newest.to_string(), pin.version);
        }
    }
}
