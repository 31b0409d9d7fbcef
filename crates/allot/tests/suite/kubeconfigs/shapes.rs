//! Kubeconfigs of many shapes, with what the server must see of each. allot and kubectl must both match the table.

use std::ffi::OsString;
use std::process::Command;

use allotment_machinery::{json as value, yaml};
use http::{Request, Response};
use hyper::body::Incoming;
use kube::client::Body;
use serde_json::{Value, json};

use super::fixture::{Identity, Proxy, StandIn, encode, kubeconfig, output, respond, wrap, write_script};
use crate::commands::output_text;
use crate::harness::{TestEnv, allot};

/// A plugin whose token shows its argument, its environment and whether it received the cluster's description.
const TOKEN_PLUGIN: &str = r#"case "$KUBERNETES_EXEC_INFO" in *'"audience":"x"'*) info=-info ;; esac
echo "{\"apiVersion\": \"client.authentication.k8s.io/$1\", \"kind\": \"ExecCredential\",
  \"status\": {\"token\": \"plugin$SUFFIX$info\"}}""#;

struct Shape {
    name: &'static str,
    /// The files of `KUBECONFIG`.
    files: Vec<Vec<u8>>,
    env: Vec<(&'static str, String)>,
    /// The summary of the request, or else a part of allot's error.
    expected: Result<&'static str, &'static str>,
}

struct Fixture {
    env: TestEnv,
    authority: Identity,
    leaf: Identity,
    server: StandIn,
    /// A server whose certificate is `authority`.
    self_signed: StandIn,
    proxy: Proxy,
    clients: [(&'static str, Identity); 2],
}

#[tokio::test]
async fn allot_reads_each_shape() {
    crate::harness::embedded_only!("it uses no platform");
    let fixture = Fixture::new().await;
    for shape in fixture.shapes() {
        fixture.check_allot(&shape).await;
    }
}

#[tokio::test]
async fn allot_reads_lenient_yaml() {
    crate::harness::embedded_only!("it uses no platform");
    let fixture = Fixture::new().await;
    for shape in fixture.lenient_shapes() {
        fixture.check_allot(&shape).await;
    }
}

#[tokio::test]
#[ignore = "needs kubectl"]
async fn kubectl_reads_each_shape_alike() {
    crate::harness::embedded_only!("it uses no platform");
    let fixture = Fixture::new().await;
    for shape in fixture.shapes().into_iter().chain(fixture.lenient_shapes()) {
        let mut kubectl = Command::new(std::env::var_os("KUBECTL").expect("KUBECTL is set"));
        kubectl.args(["get", "configmap", "a"]).env("HOME", fixture.env.path());
        let (seen, text) = fixture.run(kubectl, &shape).await;
        assert_eq!(seen.as_deref(), shape.expected.ok(), "{}: {text}", shape.name);
    }
}

/// Serves enough discovery for kubectl to ask for a ConfigMap.
async fn discovery(request: Request<Incoming>) -> Response<Body> {
    let body = match request.uri().path().trim_start_matches("/k8s/clusters/c-1") {
        "/api" => json!({"kind": "APIVersions", "versions": ["v1"]}),
        "/apis" => json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": []}),
        "/api/v1" => json!({"kind": "APIResourceList", "groupVersion": "v1", "resources": [
            {"name": "configmaps", "singularName": "configmap", "namespaced": true, "kind": "ConfigMap", "verbs": ["get"]}]}),
        _ => return respond(404, r#"{"kind": "Status", "status": "Failure", "message": "absent", "code": 404}"#),
    };
    respond(200, &body.to_string())
}

impl Fixture {
    async fn new() -> Self {
        let (env, authority) = (TestEnv::new(), Identity::new("ca", None));
        let issue = |name| Identity::new(name, Some(&authority));
        let (leaf, clients) = (issue("server"), [("v3", issue("admin")), ("v1", issue("admin").into_version_1())]);
        let client = &clients[0].1;
        let credential = json!({"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential",
            "status": {"clientCertificateData": client.pem(), "clientKeyData": client.key_pem()}});
        // Relative paths start here, and not in the working directory.
        let dir = env.path().join("configs");
        std::fs::create_dir(&dir).expect("a directory");
        for (name, text) in [
            ("ca.crt", authority.pem()),
            ("client.pem", client.key_pem() + &client.pem()),
            ("token", "from-file\r\n".to_owned()),
            ("credential", credential.to_string()),
        ] {
            std::fs::write(dir.join(name), text).expect("a file");
        }
        write_script(&dir.join("plugin"), TOKEN_PLUGIN);
        let (server, self_signed) =
            (StandIn::start(&leaf, discovery).await, StandIn::start(&authority, discovery).await);
        Fixture { env, authority, leaf, server, self_signed, proxy: Proxy::start().await, clients }
    }

    async fn check_allot(&self, shape: &Shape) {
        let mut command = allot(&self.env);
        command.args(["credential", "a"]);
        let (seen, text) = self.run(command, shape).await;
        assert_eq!(seen.as_deref(), shape.expected.ok(), "{}: {text}", shape.name);
        assert!(text.contains(shape.expected.err().unwrap_or("absent")), "{}: {text}", shape.name);
        assert!(!text.contains("SECRET"), "{}: {text}", shape.name);
    }

    /// Runs a command that reads a namespaced object. Returns a summary of that request, and the command's output.
    async fn run(&self, mut command: Command, shape: &Shape) -> (Option<String>, String) {
        let mut list = OsString::from(self.env.path().join("missing"));
        for (index, bytes) in shape.files.iter().enumerate() {
            let path = self.env.path().join(format!("configs/{index}"));
            std::fs::write(&path, bytes).expect("a file");
            list.extend(["::".into(), path.into_os_string()]);
        }
        for name in ["HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"] {
            command.env_remove(name).env_remove(name.to_lowercase());
        }
        command.env("KUBECONFIG", list).envs(shape.env.clone()).current_dir(self.env.path());
        let text = output_text(&output(command).await);
        let (calls, proxy) =
            ([self.server.take_calls(), self.self_signed.take_calls()].concat(), self.proxy.take_use());
        let summary = calls.iter().find_map(|call| {
            let (base, rest) = call.path.split_once("/namespaces/")?;
            let mut parts = vec![format!("{}/{}", base.split("/api").next()?, rest.split('/').next()?)];
            for header in ["authorization", "impersonate-user", "impersonate-group"] {
                parts
                    .extend(call.headers.get_all(header).iter().map(|value| value.to_str().expect("ASCII").to_owned()));
            }
            let client = self.clients.iter().find(|(_, client)| Some(&client.der) == call.certificate.as_ref());
            parts.extend(client.map(|(name, _)| format!("certificate {name}")));
            parts.extend(call.server_name.iter().chain(&proxy).cloned());
            Some(parts.join(", "))
        });
        (summary, text)
    }

    /// Returns a kubeconfig with these fields added to the cluster, and this user.
    fn document(&self, cluster: Value, user: Value) -> Value {
        let mut document = kubeconfig(&self.server.url(), &self.authority, user);
        let fields = document["clusters"][0]["cluster"].as_object_mut().expect("an object");
        fields.extend(cluster.as_object().expect("an object").clone());
        document
    }

    fn yaml(&self) -> String {
        let document = self.document(json!({}), json!({"token": "t"})).to_string();
        yaml::to_string(&value::parse(document.as_bytes()).expect("JSON"))
    }

    fn shapes(&self) -> Vec<Shape> {
        let groups = [self.cluster_shapes(), self.user_shapes(), self.proxy_shapes(), self.file_shapes()];
        groups.into_iter().flatten().collect()
    }

    fn cluster_shapes(&self) -> Vec<Shape> {
        let (url, ok) = (self.server.url(), Ok("/default, Bearer t"));
        let (data, other) = ("certificate-authority-data", Identity::new("other", None).pem());
        let cases = [
            ("plain", json!({}), ok),
            ("trailing slash", json!({"server": format!("{url}/")}), ok),
            (
                "Rancher",
                json!({"server": format!("{url}/k8s/clusters/c-1")}),
                Ok("/k8s/clusters/c-1/default, Bearer t"),
            ),
            ("no scheme", json!({"server": url.replace("https://", "")}), Err("of the form https://")),
            ("wrapped base64", json!({data: wrap(&encode(&self.authority.pem())) + "\r\n"}), ok),
            ("CA file", json!({data: "", "certificate-authority": "ca.crt"}), ok),
            ("missing CA file", json!({data: null, "certificate-authority": "none.crt"}), Err("none.crt")),
            ("bundle", json!({data: encode(&format!("# two\n{other}{}", self.authority.pem().trim()))}), ok),
            ("leaf as CA", json!({data: encode(&self.leaf.pem())}), ok),
            ("self-signed CA as server", json!({"server": self.self_signed.url()}), ok),
            ("wrong CA", json!({data: encode(&other)}), Err("check that the kubeconfig's CA")),
            ("redacted CA", json!({data: "DATA+OMITTED"}), Err("has no certificate")),
            ("insecure", json!({data: "", "insecure-skip-tls-verify": true}), ok),
            ("server name", json!({"tls-server-name": "api.test"}), Ok("/default, Bearer t, api.test")),
            ("wrong server name", json!({"tls-server-name": "x.test"}), Err("certificate")),
            (
                "leaf with another name",
                json!({data: encode(&self.leaf.pem()), "tls-server-name": "x.test"}),
                Err("certificate"),
            ),
            (
                "empty fields",
                json!({"tls-server-name": "", "proxy-url": "", "certificate-authority": "", "odd": 1}),
                ok,
            ),
        ];
        cases
            .map(|(name, cluster, expected)| shape(name, &[self.document(cluster, json!({"token": "t"}))], expected))
            .into()
    }

    fn user_shapes(&self) -> Vec<Shape> {
        let [(_, v3), (_, v1)] = &self.clients;
        let with = |mut object: Value, field: &str, value: Value| {
            object[field] = value;
            object
        };
        let plugin = |version: &str| {
            json!({"apiVersion": format!("client.authentication.k8s.io/{version}"), "command": "./plugin",
                "args": [version], "env": null, "interactiveMode": "IfAvailable"})
        };
        let exec = |field: &str, value: Value| json!({"exec": with(plugin("v1"), field, value)});
        let cat = with(plugin("v1"), "command", json!("cat"));
        let cat = with(cat, "args", json!([self.env.path().join("configs/credential")]));
        let chain = json!(encode(&(v3.pem() + &self.authority.pem())));
        let cases = [
            ("token file", json!({"tokenFile": "token"}), Ok("/default, Bearer from-file")),
            ("token and token file", json!({"token": "t", "tokenFile": "token"}), Ok("/default, Bearer from-file")),
            ("missing token file", json!({"tokenFile": "none"}), Err("configs/none")),
            ("malformed token", json!({"token": "SECRET\nTOKEN"}), Err("users[].user.token")),
            (
                "empty fields",
                json!({"token": "t", "client-certificate-data": "", "client-key-data": "", "client-key": "",
                "username": "", "password": "", "tokenFile": "", "as": "", "exec": null}),
                Ok("/default, Bearer t"),
            ),
            ("certificate", v3.user(), Ok("/default, certificate v3")),
            ("version 1 certificate", v1.user(), Ok("/default, certificate v1")),
            ("k3s chain", with(v3.user(), "client-certificate-data", chain), Ok("/default, certificate v3")),
            (
                "one file",
                json!({"client-certificate": "client.pem", "client-key": "client.pem"}),
                Ok("/default, certificate v3"),
            ),
            ("certificate and token", with(v3.user(), "token", json!("t")), Ok("/default, Bearer t, certificate v3")),
            ("wrong key", with(v1.user(), "client-key-data", json!(encode(&v3.key_pem()))), Err("does not belong")),
            ("no key", with(v3.user(), "client-key-data", json!("")), Err("no client-key-data")),
            ("password", json!({"username": "a", "password": "b"}), Ok("/default, Basic YTpi")),
            (
                "impersonation",
                json!({"token": "t", "as": "jane", "as-groups": ["a", "b"]}),
                Ok("/default, Bearer t, jane, a, b"),
            ),
            ("plugin", json!({"exec": plugin("v1")}), Ok("/default, Bearer plugin")),
            (
                "older plugin",
                json!({"exec": with(plugin("v1beta1"), "interactiveMode", json!(null))}),
                Ok("/default, Bearer plugin"),
            ),
            (
                "plugin environment",
                exec("env", json!([{"name": "SUFFIX", "value": "-a"}])),
                Ok("/default, Bearer plugin-a"),
            ),
            ("cluster information", exec("provideClusterInfo", json!(true)), Ok("/default, Bearer plugin-info")),
            ("plugin certificate", json!({"exec": cat}), Ok("/default, certificate v3")),
            ("plugin and token", with(exec("command", json!("false")), "token", json!("t")), Ok("/default, Bearer t")),
            ("failing plugin", exec("command", json!("false")), Err("credential plugin false failed")),
            ("missing plugin", exec("command", json!("./none")), Err("none cannot be started")),
            ("plugin without a terminal", exec("interactiveMode", json!("Always")), Err("needs a terminal")),
        ];
        let cluster =
            json!({"extensions": [{"name": "client.authentication.k8s.io/exec", "extension": {"audience": "x"}}]});
        cases.map(|(name, user, expected)| shape(name, &[self.document(cluster.clone(), user)], expected)).into()
    }

    fn proxy_shapes(&self) -> Vec<Shape> {
        let proxy = format!("127.0.0.1:{}", self.proxy.port);
        let url = |prefix: &str| json!({"proxy-url": format!("{prefix}{proxy}")});
        // This address reaches the listener on loopback, but is not exempt from the environment's proxy.
        let remote = json!({"server": format!("https://0.0.0.0:{}", self.server.port), "tls-server-name": "api.test"});
        let variable = |name| (name, format!("http://{proxy}"));
        let no_proxy = |list: &str| vec![variable("HTTPS_PROXY"), ("no_proxy", list.to_owned())];
        let (direct, proxied) = (Ok("/default, Bearer t, api.test"), Ok("/default, Bearer t, api.test, CONNECT()"));
        let cases = [
            ("proxy-url", url("http://"), no_proxy("*"), Ok("/default, Bearer t, CONNECT()")),
            ("proxy password", url("http://me:a%40b@"), Vec::new(), Ok("/default, Bearer t, CONNECT(me:a@b)")),
            ("SOCKS5", url("socks5://"), Vec::new(), Ok("/default, Bearer t, SOCKS5")),
            ("unknown proxy scheme", url("ftp://me:SECRET@"), Vec::new(), Err("proxy-url")),
            ("HTTPS_PROXY", remote.clone(), no_proxy("other.test"), proxied),
            ("https_proxy without a scheme", remote.clone(), vec![("https_proxy", proxy.clone())], proxied),
            ("other variables", remote.clone(), vec![variable("HTTP_PROXY"), variable("ALL_PROXY")], direct),
            ("NO_PROXY network", remote.clone(), no_proxy("other.test, 0.0.0.0/8"), direct),
            ("NO_PROXY port", remote.clone(), no_proxy(&format!("0.0.0.0:{}", self.server.port)), direct),
            ("NO_PROXY wildcard", remote, no_proxy("*"), direct),
            ("loopback", json!({}), no_proxy(""), Ok("/default, Bearer t")),
        ];
        let build = |(name, cluster, env, expected)| Shape {
            env,
            ..shape(name, &[self.document(cluster, json!({"token": "t"}))], expected)
        };
        cases.map(build).into()
    }

    fn file_shapes(&self) -> Vec<Shape> {
        let (base, ok) = (self.document(json!({}), json!({"token": "t"})), Ok("/default, Bearer t"));
        let only = |field: &str| json!({field: base[field]});
        let web = json!({"current-context": "w",
            "contexts": [{"name": "w", "context": {"cluster": "c", "user": "c", "namespace": "web"}}]});
        let unused = json!({"current-context": "", "preferences": null, "contexts": [{"name": "x", "context": {"cluster": "gone"}}],
            "users": [{"name": "x", "user": {"auth-provider": {"name": "gcp", "config": null}}},
                {"name": "y", "user": {"client-certificate": "none"}}, {"name": "z", "user": null}],
            "clusters": [{"name": "x", "cluster": {"server": "", "certificate-authority": "none"}}]});
        let first_user = json!({"users": [{"name": "c", "user": self.clients[0].1.user()}]});
        let text = self.yaml();
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let utf16 = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        vec![
            shape("split", &["users", "current-context", "clusters", "contexts"].map(only), ok),
            shape("first context wins", &[web.clone(), base.clone()], Ok("/web, Bearer t")),
            shape("later context loses", &[base.clone(), web], ok),
            shape("entries are not combined", &[first_user, base.clone()], Ok("/default, certificate v3")),
            shape("unused entries", &[unused, base.clone()], ok),
            shape("unknown context", &[json!({"current-context": "x"}), base.clone()], Err("no context \"x\"")),
            raw("empty files", vec![Vec::new(), b"# none\n".to_vec(), text.clone().into()], ok),
            raw("malformed file", vec![text.clone().into(), b"token: [SECRET".to_vec()], Err("configs/1")),
            raw("second document", vec![format!("---\n{text}---\ncurrent-context: x\n").into()], ok),
            raw("byte order mark", vec![windows.into()], ok),
            raw("UTF-16", vec![utf16], ok),
        ]
    }

    fn lenient_shapes(&self) -> Vec<Shape> {
        let (text, ok) = (self.yaml(), Ok("/default, Bearer t"));
        vec![
            raw("tab after a colon", vec![text.replace("token: t", "token:\tt").into()], ok),
            raw("flat brackets", vec![format!("{text}extensions: [\n]\n").into()], ok),
        ]
    }
}

fn shape(name: &'static str, documents: &[Value], expected: Result<&'static str, &'static str>) -> Shape {
    raw(name, documents.iter().map(|document| document.to_string().into_bytes()).collect(), expected)
}

fn raw(name: &'static str, files: Vec<Vec<u8>>, expected: Result<&'static str, &'static str>) -> Shape {
    Shape { name, files, env: Vec::new(), expected }
}
