//! A real etcd on loopback, loaded with a recorded dump. `ALLOTMENT_KUBERNETES` is the directory with the program.

use std::path::PathBuf;
use std::process::Command;

use allotment_testkit::platform::Process;
use allotment_testkit::ports;
use allotment_testutil::polling::eventually;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use kube::{Client, Config};
use serde_json::{Value, json};
use tempfile::TempDir;

pub(crate) struct Etcd {
    pub(crate) url: String,
    client: Client,
    /// Declared before `_dir`, so that etcd stops before its data is removed.
    _process: Process,
    _dir: TempDir,
}

impl Etcd {
    /// Starts etcd and writes `pairs` in order. Each has a `key` and a `value` in base64, as etcd's JSON API expects.
    pub(crate) async fn load(pairs: &[Value]) -> Self {
        let dir = TempDir::new().expect("a temporary directory");
        let [url, peer] = ports::unused().expect("ports").map(|port| format!("http://127.0.0.1:{port}"));
        let mut command = Command::new(programs().join("etcd"));
        command.arg("--data-dir").arg(dir.path().join("etcd")).args(["--unsafe-no-fsync", "--log-level=error"]);
        command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url, "--listen-peer-urls", &peer]);
        let process = Process(command.spawn().expect("start etcd"));
        let client = Client::try_from(Config::new(url.parse().expect("a URL"))).expect("an HTTP client");
        let etcd = Etcd { url, client, _process: process, _dir: dir };
        for pair in pairs {
            etcd.put(pair).await;
        }
        etcd
    }

    pub(crate) async fn put(&self, pair: &Value) {
        // The first writes fail until etcd is ready.
        eventually(async || {
            self.call("put", pair).await.map(drop).map_err(|error| format!("cannot write to etcd: {error}"))
        })
        .await;
    }

    pub(crate) async fn delete(&self, key: &str) {
        self.call("deleterange", &json!({"key": BASE64_STANDARD.encode(key)})).await.expect("delete from etcd");
    }

    /// Returns the format of the store under the default prefix.
    pub(crate) async fn format(&self) -> u8 {
        let key = BASE64_STANDARD.encode("/allotment/meta");
        let found = self.call("range", &json!({"key": key})).await.expect("read from etcd");
        let record = BASE64_STANDARD.decode(found["kvs"][0]["value"].as_str().expect("a record")).expect("base64");
        // The record is a protobuf message that starts with the format.
        record[1]
    }

    /// Returns every pair with its revisions.
    pub(crate) async fn dump(&self) -> Vec<Value> {
        let all = self.call("range", &json!({"key": "AA==", "range_end": "AA=="})).await.expect("read from etcd");
        all["kvs"].as_array().expect("etcd has keys").clone()
    }

    async fn call(&self, method: &str, body: &Value) -> kube::Result<Value> {
        let request = http::Request::post(format!("/v3/kv/{method}")).body(body.to_string().into());
        self.client.request(request.expect("a valid request")).await
    }
}

fn programs() -> PathBuf {
    std::env::var_os("ALLOTMENT_KUBERNETES").expect("ALLOTMENT_KUBERNETES is set").into()
}
