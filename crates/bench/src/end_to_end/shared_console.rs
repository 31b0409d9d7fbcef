//! Measures the shared console with 100 tenants, each with 100 clusters and access to them: the time until a view
//! arrives while the other tenants keep a view open, and the process's memory. No TLS proxy is in front of it.

use std::path::Path;
use std::process::Stdio;
use std::time::Instant;

use allotment_testkit::issuer::Issuer;
use anyhow::{Context as _, Result};
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::api::PostParams;
use kube::{Api, Client};
use serde_json::{from_value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::process::Command;

use super::console::{Events, create, get};
use super::platform::{MAX_CONCURRENCY, start_platform_with, wait_for_clusters};
use super::report;
use crate::procfs::{resident, status_field};
use crate::scale::scaled;

const TENANTS: usize = 100;
const CLUSTERS_PER_TENANT: usize = 100;
/// Each view, and a text that only a rendering with the tenant's objects contains.
const VIEWS: [(&str, &str); 5] = [
    ("/", "/requests/TENANT/r"),
    ("/requests", "/requests/TENANT/r"),
    ("/clusters", "/clusters/TENANT/"),
    ("/requests/TENANT/r0", "Conditions"),
    ("/search?q=r0", "/requests/TENANT/r0"),
];

pub(super) async fn run(binary: &Path) -> Result<()> {
    let (dir, issuer) = (tempfile::tempdir()?, Issuer::start("allot").await?);
    let issuer_ca = dir.path().join("issuer.crt");
    let flags = issuer.apiserver_flags(&issuer_ca, "oidc:")?;
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let (server, client) = start_platform_with(binary, dir.path(), &flags).await?;
    let tenants: Vec<String> = (0..scaled(TENANTS)).map(|number| format!("team-{number}")).collect();
    for tenant in &tenants {
        create_tenant(&client, tenant).await?;
    }

    let kubeconfig = kube::config::Kubeconfig::read_from(&server.kubeconfig)?;
    let url = kubeconfig.clusters.into_iter().find_map(|named| named.cluster?.server).context("no server")?;
    let mut command = Command::new(binary);
    command.args(["console", "--url=https://console.example", "--server", &url, "--oidc-issuer-url", &issuer.url()]);
    command.args(["--oidc-client-id", issuer.client_id, "--oidc-ca-file"]).arg(&issuer_ca);
    command.arg("--certificate-authority").arg(dir.path().join("data/pki/ca.crt"));
    let mut console = command
        .env_clear()
        .env("ALLOT_LOG", "allotment_console=warn")
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let stdout = console.stdout.take().context("no stdout")?;
    let address = BufReader::new(stdout).lines().next_line().await?.context("allot console printed no address")?;

    measure(address.trim_start_matches("http://"), &tenants).await?;
    let pid = console.id().context("the console has exited")?;
    println!("console: resident {} MiB, peak {} MiB", resident(pid)? / 1024, status_field(pid, "VmHWM:")? / 1024);
    Ok(())
}

async fn measure(host: &str, tenants: &[String]) -> Result<()> {
    let (mut browsers, mut times) = (Vec::new(), Vec::new());
    for tenant in tenants {
        let started = Instant::now();
        browsers.push(Browser { host, tenant, cookie: sign_in(host, tenant).await?, view: None });
        times.push(started.elapsed());
    }
    report("login", &mut times);
    for round in ["first", "second"] {
        for view in VIEWS {
            times.clear();
            for browser in &mut browsers {
                let started = Instant::now();
                times.push(browser.open(view).await? - started);
            }
            report(&format!("view {}, {round} time", view.0), &mut times);
        }
    }
    let started = Instant::now();
    let arrivals = try_join_all(browsers.iter_mut().map(|browser| browser.open(VIEWS[0]))).await?;
    report("view /, all tenants at once", &mut arrivals.into_iter().map(|at| at - started).collect::<Vec<_>>());
    Ok(())
}

/// Creates a namespace with clusters, which the user of the same name can edit.
async fn create_tenant(client: &Client, name: &str) -> Result<()> {
    let namespace: Namespace = from_value(json!({"metadata": {"name": name}}))?;
    Api::all(client.clone()).create(&PostParams::default(), &namespace).await?;
    let binding: RoleBinding = from_value(json!({
        "metadata": {"name": "edit"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "edit"},
        "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": format!("oidc:{name}")}],
    }))?;
    Api::namespaced(client.clone(), name).create(&PostParams::default(), &binding).await?;
    let creates = futures::stream::iter(0..CLUSTERS_PER_TENANT).map(|number| create(client, name, number));
    creates.buffer_unordered(MAX_CONCURRENCY).try_collect::<Vec<()>>().await?;
    wait_for_clusters(client, name, CLUSTERS_PER_TENANT).await
}

/// Runs the code flow in a browser that remembers the tenant's namespace. Returns the header with the session.
async fn sign_in(host: &str, tenant: &str) -> Result<String> {
    let namespaces = format!("cookie: __Host-allot-namespaces={tenant}");
    let mut response = String::new();
    get(host, "/auth/login", &namespaces).await?.read_to_string(&mut response).await?;
    let code = Issuer::code(tenant, value(&response, "&nonce=")?);
    let callback = format!("/auth/callback?state={}&code={code}", value(&response, "&state=")?);
    let cookies = format!("{namespaces}; __Host-allot-login={}", value(&response, "__Host-allot-login=")?);
    response.clear();
    get(host, &callback, &cookies).await?.read_to_string(&mut response).await?;
    Ok(format!("cookie: __Host-allot-session={}", value(&response, "__Host-allot-session=")?))
}

/// Returns the value of a cookie or query parameter in a response.
fn value<'a>(response: &'a str, prefix: &str) -> Result<&'a str> {
    let value = response.split_once(prefix).and_then(|(_, rest)| rest.split(['&', ';', '\r']).next());
    value.with_context(|| format!("the response has no {prefix}: {response}"))
}

/// A signed-in tenant with one tab.
struct Browser<'a> {
    host: &'a str,
    tenant: &'a str,
    cookie: String,
    view: Option<Events>,
}

impl Browser<'_> {
    /// Replaces the open view, and returns when the new one arrived.
    async fn open(&mut self, (path, text): (&str, &str)) -> Result<Instant> {
        let events = Events::open(self.host, &path.replace("TENANT", self.tenant), &self.cookie).await?;
        self.view.insert(events).wait_for(&text.replace("TENANT", self.tenant)).await?;
        Ok(Instant::now())
    }
}
