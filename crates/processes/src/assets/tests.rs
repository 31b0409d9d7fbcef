//! Tests of program lookup and installation. Downloads come from a server on a loopback port.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use allotment_core::controlplanes::Channels;
use allotment_machinery::version::Version;
use tempfile::tempdir;

use super::*;

const ETCD: Version = Version::new(3, 6, 16);
const KUBERNETES: Version = Version::new(1, 36, 3);

fn write_program(path: &Path, output: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    // A child writes the file. If this process did, a concurrent fork could keep it busy when the test runs it.
    let script = format!("#!/bin/sh\necho '{output}'");
    let mut shell = std::process::Command::new("sh");
    assert!(shell.args(["-c", r#"printf %s "$0" > "$1""#, &script]).arg(path).status().unwrap().success());
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

fn sha256(data: &[u8]) -> String {
    allotment_pki::hex(&allotment_pki::sha256(data))
}

/// Returns an archive in which each file contains its name.
fn archive(prefix: &str, package: Package) -> Vec<u8> {
    let mut archive = tar::Builder::new(flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast()));
    for file in package.programs().iter().chain(&["README.md"]) {
        let mut header = tar::Header::new_gnu();
        header.set_size(file.len() as u64);
        archive.append_data(&mut header, format!("{prefix}{file}"), file.as_bytes()).unwrap();
    }
    archive.into_inner().unwrap().finish().unwrap()
}

/// Returns the files of all releases by URL path.
fn releases() -> BTreeMap<String, Vec<u8>> {
    let (mut files, arch) = (BTreeMap::new(), download::release_arch().unwrap());
    for program in ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy"] {
        let path = format!("/release/v1.36.3/bin/linux/{arch}/{program}");
        files.insert(format!("{path}.sha256"), sha256(program.as_bytes()).into_bytes());
        files.insert(path, program.into());
    }
    let mut add = |release: &str, name: &str, checksums: &str, content: Vec<u8>| {
        let (release, name) = (release.replace('@', "/releases/download/"), name.replace("ARCH", arch));
        let list = format!("Hash: SHA512\n\n{}  other.zip\n{}  {name}\n", sha256(b""), sha256(&content));
        files.insert(format!("/{release}/{}", checksums.replace('*', &name)), list.into_bytes());
        files.insert(format!("/{release}/{name}"), content);
    };
    add("etcd-io/etcd@v3.6.16", "etcd-v3.6.16-linux-ARCH.tar.gz", "SHA256SUMS", archive("etcd-v3/", Package::Etcd));
    let (containerd, plugins) = (archive("bin/", Package::Containerd), archive("./", Package::CniPlugins));
    add("containerd/containerd@v2.3.9", "containerd-static-2.3.9-linux-ARCH.tar.gz", "*.sha256sum", containerd);
    add("containernetworking/plugins@v1.9.1", "cni-plugins-linux-ARCH-v1.9.1.tgz", "*.sha256", plugins);
    add("opencontainers/runc@v1.4.5", "runc.ARCH", "runc.sha256sum", "runc".into());
    add("coredns/coredns@v1.13.1", "coredns_1.13.1_linux_ARCH.tgz", "*.sha256", archive("", Package::CoreDns));
    files
}

/// Serves `files` behind a redirect, as the upstream servers do. Returns the URL.
fn serve(files: BTreeMap<String, Vec<u8>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let request: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let path = request[0].split(' ').nth(1).unwrap();
            let (status, body) = match path.strip_prefix("/cdn").map(|path| files.get(path)) {
                None => (format!("302 Found\r\nLocation: /cdn{path}"), &[][..]),
                Some(None) => ("404 Not Found".to_owned(), &[][..]),
                Some(Some(body)) => ("200 OK".to_owned(), body.as_slice()),
            };
            let head = format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n", body.len());
            stream.write_all(&[head.as_bytes(), body].concat()).unwrap();
        }
    });
    url
}

fn corrupt_releases() -> BTreeMap<String, Vec<u8>> {
    let mut files = releases();
    files.iter_mut().find(|(path, _)| path.ends_with("/kube-apiserver")).unwrap().1.push(0);
    files
}

#[test]
fn finds_the_exact_version_or_the_newest_of_its_minor() {
    let dir = tempdir().unwrap();
    let assets = Assets::within(dir.path());
    let find =
        |program, version| assets.find(program, version).map(|found| found.version).map_err(|error| error.message);
    assert!(find("etcd", "3.6.16").unwrap_err().ends_with("run `allot assets install --etcd-version 3.6.16`"));

    write_program(&dir.path().join("kube-apiserver"), "Kubernetes v1.36.10");
    write_program(&dir.path().join("1.36.2/kube-apiserver"), "");
    write_program(&dir.path().join("1.36.2/etcd"), "etcd Version: 3.6.8");
    write_program(&dir.path().join("3.5.2/etcd"), "etcd Version: 3.5.2");
    assert_eq!(find("kube-apiserver", "1.36.2").unwrap(), "1.36.2");
    assert_eq!(find("kube-apiserver", "1.36.3").unwrap(), "1.36.10");
    assert_eq!(find("etcd", "3.6.16").unwrap(), "3.6.8");
    find("etcd", "3.5.21").expect_err("3.5.2 can lose data");
    find("kube-apiserver", "1.35.4").expect_err("another minor version");

    write_program(&dir.path().join("kube-apiserver"), "Kubernetes v1.35.4");
    assert_eq!(find("kube-apiserver", "1.35.4").unwrap(), "1.35.4", "a replaced file is probed again");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn installs_from_a_mirror_and_from_a_directory() {
    let (first, second) = (tempdir().unwrap(), tempdir().unwrap());
    for (dir, source) in
        [(&first, Source::Mirror(serve(releases()))), (&second, Source::Directory(first.path().into()))]
    {
        let installer = Installer::open(dir.path()).unwrap();
        for (package, version) in [(Package::Etcd, ETCD), (Package::Kubernetes, KUBERNETES)] {
            installer.install(package, &version, &source).unwrap();
            for &program in package.programs() {
                let found = Assets::within(dir.path()).find(program, &version.to_string()).unwrap();
                assert_eq!(fs::read_to_string(found.path).unwrap(), program);
            }
            installer.install(package, &version, &Source::Directory(dir.path().join("none"))).expect("nothing to do");
        }
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn failed_download_installs_nothing() {
    let dir = tempdir().unwrap();
    let installer = Installer::open(dir.path()).unwrap();
    for (files, expected) in [(corrupt_releases(), "checksum mismatch"), (BTreeMap::new(), "404")] {
        let error = installer.install(Package::Kubernetes, &KUBERNETES, &Source::Mirror(serve(files))).unwrap_err();
        assert!(format!("{error:#}").contains(expected), "{error:#}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "only the lock file remains");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn builds_only_if_the_release_is_unavailable() {
    let dir = tempdir().unwrap();
    let attempt = |files, has_go: bool| {
        let error = download::fetch(Package::Kubernetes, &KUBERNETES, Some(&serve(files)), dir.path()).unwrap_err();
        install::fall_back(error, has_go.then_some(|| Ok(()))).map_err(|error| error.to_string())
    };
    assert_eq!(attempt(BTreeMap::new(), true), Ok(()));
    assert!(attempt(BTreeMap::new(), false).unwrap_err().contains("install Go"));
    assert!(attempt(corrupt_releases(), true).unwrap_err().contains("checksum mismatch"));
}

#[test]
fn default_versions_can_be_built() {
    for (project, package) in [(Project::Etcd, Package::Etcd), (Project::Kubernetes, Package::Kubernetes)] {
        let head = Channels::embedded().head(project.component(), "stable").unwrap();
        assert!(go::versions(package).contains(&head.as_str()), "{project} {head}");
    }
    for tool in [Package::CoreDns, Package::Konnectivity] {
        assert_eq!(go::versions(tool), [tool.tool_version().unwrap().to_string()], "the version of the image");
    }
}

#[test]
fn bridge_of_iproute2_is_no_plugin() {
    let dir = tempdir().unwrap();
    let assets = Assets::within(dir.path());
    write_program(&dir.path().join("bin/bridge"), "");
    assert_eq!(assets.find_tool("bridge"), None);
    write_program(&dir.path().join("cni/bridge"), "");
    write_program(&dir.path().join("cni/host-local"), "");
    assert_eq!(assets.find_tool("bridge"), Some(dir.path().join("cni/bridge")));
}

fn install_for_nodes(dir: &Path, source: &Source) -> anyhow::Result<Assets> {
    let assets = Assets::within(dir);
    Installer::open(dir)?.install_for_nodes(&KUBERNETES, source, &assets)?;
    Ok(assets)
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn installs_the_programs_of_nodes() {
    let (first, second) = (tempdir().unwrap(), tempdir().unwrap());
    let programs = install_for_nodes(first.path(), &Source::Mirror(serve(releases()))).unwrap().node_programs();
    assert_eq!(programs.len(), 13);
    for program in programs {
        assert_eq!(fs::read_to_string(program.path).unwrap(), program.name);
    }

    write_program(&first.path().join("proxy-server"), "");
    for existing in ["runc", "ip", "nft", "iptables", "pasta"] {
        write_program(&second.path().join(existing), "");
    }
    let assets = install_for_nodes(second.path(), &Source::Directory(first.path().into())).unwrap();
    assert_eq!(assets.node_warnings(&KUBERNETES), [""; 0]);
    assert_eq!(assets.find_tool("runc"), Some(second.path().join("runc")), "an existing tool stays in use");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn missing_programs_of_nodes_are_warnings_and_corrupt_ones_are_errors() {
    let dir = tempdir().unwrap();
    let assets = install_for_nodes(dir.path(), &Source::Mirror(serve(BTreeMap::new()))).unwrap();
    let warnings = assets.node_warnings(&KUBERNETES).join("\n");
    for expected in
        ["cannot have nodes; missing: kube-scheduler", "install --version 1.36.3`", "install containerd runc"]
    {
        assert!(warnings.contains(expected), "{warnings}");
    }

    let mut files = releases();
    files.iter_mut().find(|(path, _)| path.ends_with("/kubelet")).unwrap().1.push(0);
    let error = install_for_nodes(dir.path(), &Source::Mirror(serve(files))).unwrap_err();
    assert!(format!("{error:#}").contains("checksum mismatch"), "{error:#}");
    assets.find("kubelet", "1.36.3").expect_err("the corrupt file is not installed");
}
