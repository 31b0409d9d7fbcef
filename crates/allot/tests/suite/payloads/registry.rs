//! Pulls payloads from a real registry that requires a password.

use std::fs;
use std::net::TcpListener;

use allotment_testkit::registry::{PASSWORD, Registry, USER};
use anyhow::{Context as _, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, LOCATION};
use http::{Method, Request};
use http_body_util::Full;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use serde_json::json;

use super::image::{Image, OCI_IMAGE_INDEX_MEDIA_TYPE, OCI_IMAGE_MEDIA_TYPE, sha256};
use super::{Workspace, column};
use crate::harness::embedded_only;

const DOCKER_FILE: &str = ".docker/config.json";

#[tokio::test]
#[ignore = "needs docker-registry"]
async fn pulls_with_credentials_and_verifies_digests() {
    embedded_only!("uses no API server");
    let (workspace, image) = (Workspace::new(), Image::layered());
    let registry = Registry::start(&workspace.path("")).await.unwrap();
    push(&registry.address, &image).await.unwrap();
    reads_each_credentials_file(&workspace, &registry.address);
    resolves_tags_to_digests(&workspace, &registry.address, &image);
    rejects_damaged_blobs(&workspace, &registry.address, &image);
    drop(registry);

    let registry = Registry::start_with_tls(&workspace.path("")).await.unwrap();
    verifies_the_certificate(&workspace, &registry.address);
}

/// Pushes the manifest as `team/release:single`, and an index that contains it as `team/release:v1`.
async fn push(address: &str, image: &Image) -> anyhow::Result<()> {
    let client = Client::builder(TokioExecutor::new()).build_http();
    let send = async |method: Method, url: String, media_type: &str, body: &[u8]| {
        let request = Request::builder().method(method).uri(&url).header(CONTENT_TYPE, media_type);
        let request = request.header(AUTHORIZATION, allotment_http::basic_auth(USER, PASSWORD));
        let response = client.request(request.body(Full::new(Bytes::copy_from_slice(body)))?).await?;
        ensure!(response.status().is_success(), "{url} responded with {}", response.status());
        Ok(response.headers().get(LOCATION).context("no Location header")?.to_str()?.to_owned())
    };
    let (repository, binary) = (format!("http://{address}/v2/team/release"), "application/octet-stream");
    for blob in &image.blobs {
        let upload = send(Method::POST, format!("{repository}/blobs/uploads/"), binary, &[]).await?;
        send(Method::PUT, format!("{upload}&digest=sha256:{}", sha256(blob)), binary, blob).await?;
    }
    for (tag, body, media_type) in
        [("single", &image.manifest, OCI_IMAGE_MEDIA_TYPE), ("v1", &image.index, OCI_IMAGE_INDEX_MEDIA_TYPE)]
    {
        send(Method::PUT, format!("{repository}/manifests/{tag}"), media_type, body).await?;
    }
    Ok(())
}

fn log_in(workspace: &Workspace, file: &str, key: &str, password: &str) {
    let auth = BASE64_STANDARD.encode(format!("{USER}:{password}"));
    workspace.write(file, json!({"auths": {key: {"auth": auth}}}).to_string());
}

fn reads_each_credentials_file(workspace: &Workspace, address: &str) {
    let list = format!("release list {address}/team/release:single");
    log_in(workspace, DOCKER_FILE, &format!("{address}/other-team"), PASSWORD);
    workspace.assert_error(&list, 1, "denied access (no credentials were found); run `docker login");
    log_in(workspace, DOCKER_FILE, address, "wrong-password");
    let (_, error) = workspace.run(&list, 1);
    assert!(error.contains(DOCKER_FILE) && !error.contains("wrong-password"), "{error}");

    for (variable, file, scope) in [
        ("REGISTRY_AUTH_FILE=pull-secret", "pull-secret", ""),
        ("XDG_RUNTIME_DIR=run", "run/containers/auth.json", "/team"),
        ("", ".config/containers/auth.json", "/team/release"),
        ("DOCKER_CONFIG=docker", "docker/config.json", ""),
    ] {
        log_in(workspace, file, &format!("{address}{scope}"), PASSWORD);
        workspace.run(&format!("{variable} {list}"), 0);
        fs::remove_file(workspace.path(file)).expect(file);
    }
}

fn resolves_tags_to_digests(workspace: &Workspace, address: &str, image: &Image) {
    log_in(workspace, DOCKER_FILE, address, PASSWORD);
    let pinned = format!("{address}/team/release@sha256:{}", sha256(&image.index));
    for reference in [&format!("docker://{address}/team/release:v1"), &pinned] {
        let report = workspace.json(&format!("release list {reference}"), 0);
        assert_eq!(column(&report, "/name"), ["added", "kept", "replacement"]);
        assert_eq!(report["release"]["image"], pinned);
    }
    workspace.assert_error(&format!("release lint {address}/team/release:v2"), 2, "manifest unknown");
}

fn rejects_damaged_blobs(workspace: &Workspace, address: &str, image: &Image) {
    for blob in image.blobs.iter().chain([&image.manifest, &image.index]) {
        let digest = sha256(blob);
        let path = format!("storage/docker/registry/v2/blobs/sha256/{}/{digest}/data", &digest[..2]);
        workspace.write(&path, [blob, &b" "[..]].concat());
        workspace.assert_error(&format!("release lint http://{address}/team/release:v1"), 2, &digest);
        workspace.write(&path, blob);
    }
}

fn verifies_the_certificate(workspace: &Workspace, address: &str) {
    log_in(workspace, DOCKER_FILE, address, PASSWORD);
    // The proxy never responds, so the pull succeeds only if loopback bypasses it.
    let proxy = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let proxy_address = proxy.local_addr().expect("an address");
    let list = format!("HTTPS_PROXY=http://{proxy_address} release list {address}/team/release:v1");
    workspace.assert_error(&list, 1, "certificate");
    workspace.run(&format!("SSL_CERT_FILE=ca.crt {list}"), 0);
}
