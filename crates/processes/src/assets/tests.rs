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

/// Returns the files of both releases by URL path.
fn releases() -> BTreeMap<String, Vec<u8>> {
    let sha256 = |data: &[u8]| allotment_pki::sha256(data).map(|byte| format!("{byte:02x}")).concat();
    let (mut files, arch) = (BTreeMap::new(), download::release_arch().unwrap());
    for program in Project::Kubernetes.programs() {
        let path = format!("/release/v1.36.3/bin/linux/{arch}/{program}");
        files.insert(format!("{path}.sha256"), sha256(program.as_bytes()).into_bytes());
        files.insert(path, program.into());
    }
    let (release, name) = ("/etcd-io/etcd/releases/download/v3.6.16", format!("etcd-v3.6.16-linux-{arch}"));
    let mut archive = tar::Builder::new(flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast()));
    for file in ["README.md", "etcd", "etcdutl"] {
        let mut header = tar::Header::new_gnu();
        header.set_size(file.len() as u64);
        archive.append_data(&mut header, format!("{name}/{file}"), file.as_bytes()).unwrap();
    }
    let archive = archive.into_inner().unwrap().finish().unwrap();
    let checksums = format!("{}  other.zip\n{}  {name}.tar.gz\n", sha256(b""), sha256(&archive));
    files.insert(format!("{release}/SHA256SUMS"), checksums.into_bytes());
    files.insert(format!("{release}/{name}.tar.gz"), archive);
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
        for (project, version) in [(Project::Etcd, ETCD), (Project::Kubernetes, KUBERNETES)] {
            installer.install(project, &version, &source).unwrap();
            for program in project.programs() {
                let found = Assets::within(dir.path()).find(program, &version.to_string()).unwrap();
                assert_eq!(fs::read_to_string(found.path).unwrap(), program);
            }
            installer.install(project, &version, &Source::Directory(dir.path().join("none"))).expect("nothing to do");
        }
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn failed_download_installs_nothing() {
    let dir = tempdir().unwrap();
    let installer = Installer::open(dir.path()).unwrap();
    for (files, expected) in [(corrupt_releases(), "checksum mismatch"), (BTreeMap::new(), "404")] {
        let error = installer.install(Project::Kubernetes, &KUBERNETES, &Source::Mirror(serve(files))).unwrap_err();
        assert!(format!("{error:#}").contains(expected), "{error:#}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "only the lock file remains");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn builds_only_if_the_release_is_unavailable() {
    let dir = tempdir().unwrap();
    let attempt = |files, has_go: bool| {
        let error = download::fetch(Project::Kubernetes, &KUBERNETES, Some(&serve(files)), dir.path()).unwrap_err();
        install::fall_back(error, has_go.then_some(|| Ok(()))).map_err(|error| error.to_string())
    };
    assert_eq!(attempt(BTreeMap::new(), true), Ok(()));
    assert!(attempt(BTreeMap::new(), false).unwrap_err().contains("install Go"));
    assert!(attempt(corrupt_releases(), true).unwrap_err().contains("checksum mismatch"));
}

#[test]
fn default_versions_can_be_built() {
    for project in [Project::Etcd, Project::Kubernetes] {
        let head = Channels::embedded().head(project.component(), "stable").unwrap();
        assert!(go::versions(project).contains(&head.as_str()), "{project} {head}");
    }
}
