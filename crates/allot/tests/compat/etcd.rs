//! A real etcd on loopback, loaded with a recorded dump. `ALLOTMENT_KUBERNETES` is the directory with the program.

use std::path::PathBuf;
use std::process::Command;

use allotment_testkit::ports;
use kube::{Client, Config};
use serde_json::Value;
use tempfile::TempDir;

use crate::fixture::{Process, eventually};

pub(crate) struct Etcd {
    pub(crate) url: String,
    /// Declared before `_dir`, so that etcd stops before its data is removed.
    _process: Process,
    _dir: TempDir,
}

impl Etcd {
    /// Starts etcd and writes `pairs` in order. Each has a `key` and a `value` in base64, as etcd's JSON API expects.
    pub(crate) async fn load(pairs: &[Value]) -> Self {
        let programs = PathBuf::from(std::env::var_os("ALLOTMENT_KUBERNETES").expect("ALLOTMENT_KUBERNETES is set"));
        let dir = TempDir::new().expect("a temporary directory");
        let [url, peer] = ports::unused().expect("ports").map(|port| format!("http://127.0.0.1:{port}"));
        let mut command = Command::new(programs.join("etcd"));
        command.arg("--data-dir").arg(dir.path().join("etcd")).args(["--unsafe-no-fsync", "--log-level=error"]);
        command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url, "--listen-peer-urls", &peer]);
        let process = Process(command.spawn().expect("start etcd"));
        let client = Client::try_from(Config::new(url.parse().expect("a URL"))).expect("an HTTP client");
        for pair in pairs {
            // The first writes fail until etcd is ready.
            eventually(async || {
                let put = http::Request::post("/v3/kv/put").body(pair.to_string().into()).expect("a valid request");
                client.request_text(put).await.map(drop).map_err(|error| format!("cannot write to etcd: {error}"))
            })
            .await;
        }
        Etcd { url, _process: process, _dir: dir }
    }
}
