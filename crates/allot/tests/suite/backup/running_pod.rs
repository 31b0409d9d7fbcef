//! A Pod of a virtual cluster, which the suspension after a restore must spare.

use allotment_api::hosts::HostConfig;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::api::{ListParams, Patch, PatchParams};
use kube::config::Kubeconfig;
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;

use super::check;
use crate::harness::{TestEnv, client, client_from, client_with_token, create, eventually};
use crate::service_accounts::create_token_secret;
use crate::teams::read_once_served;

pub(super) struct RunningPod {
    /// The kubeconfig of the user who has created the Pod.
    kubeconfig: String,
    copy: Pod,
    copies: Api<Pod>,
    /// The token that the syncer has given the Pod.
    token: String,
}

impl RunningPod {
    /// Creates a virtual cluster with the Pod `web`, whose ServiceAccount has the role `view`.
    pub(super) async fn start(env: &TestEnv, host: &Client) -> Self {
        let kubeconfig = check(env, "create cluster live --pods --static --write-kubeconfig -", 0, "");
        let cluster = client_from(&kubeconfig).await;
        create_token_secret(&cluster).await;
        let spec = json!({"serviceAccountName": "theirs", "containers": [{"name": "web", "image": "web"}]});
        create(&Api::<Pod>::default_namespaced(cluster), json!({"metadata": {"name": "web"}, "spec": spec})).await;

        let copy = eventually(async || {
            let copies = Api::<Pod>::all(host.clone()).list(&ListParams::default()).await.expect("a list");
            copies.into_iter().find(|copy| copy.name_any().starts_with("web-")).ok_or("no copy")
        })
        .await;
        let namespace = copy.namespace().expect("a namespace");
        let secret = Api::<Secret>::namespaced(host.clone(), &namespace).get(&copy.name_any()).await;
        let data = secret.expect("the Secret with the Pod's tokens").data.expect("data");
        let token = String::from_utf8(data["token-0"].0.clone()).expect("a token");

        let pod = RunningPod { kubeconfig, copy, copies: Api::namespaced(host.clone(), &namespace), token };
        pod.report_running(env, "10.244.0.7").await;
        pod
    }

    /// Checks that the Pod keeps its copy and its access to the API, although every person's access is suspended.
    pub(super) async fn expect_spared(&self, env: &TestEnv) {
        assert_eq!(read_once_served(&client_from(&self.kubeconfig).await).await, 403);
        let copied_token = client_with_token(&self.kubeconfig, &self.token).await;
        assert_eq!(read_once_served(&copied_token).await, 403, "the token works only where Pods connect");

        self.report_running(env, "10.244.0.8").await;

        let copy = self.copies.get(&self.copy.name_any()).await.expect("the copy stays");
        assert_eq!((copy.uid(), copy.metadata.deletion_timestamp), (self.copy.uid(), None));
    }

    /// Reports an address as a kubelet would, and waits until the Pod reads that status with its own token.
    async fn report_running(&self, env: &TestEnv, address: &str) {
        let status = json!({"phase": "Running", "podIP": address, "podIPs": [{"ip": address}]});
        let patch = Patch::Merge(json!({"status": status}));
        self.copies
            .patch_status(&self.copy.name_any(), &PatchParams::default(), &patch)
            .await
            .expect("the copy exists");

        let pods = Api::<Pod>::default_namespaced(self.connect(env).await);
        eventually(async || {
            let status = json!(pods.get("web").await?.status);
            anyhow::ensure!(status["phase"] == "Running" && status["podIP"] == address, "{status}");
            Ok(())
        })
        .await;
    }

    /// Returns a client for the platform's listener for Pods. It is on loopback, as the simulated Node's address is.
    async fn connect(&self, env: &TestEnv) -> Client {
        let host = Api::<HostConfig>::all(client(&env.kubeconfig()).await).get("pool").await.expect("the host");
        let address = host.spec.platform_address.expect("an address");
        let (_, port) = address.rsplit_once(':').expect("a port");

        let mut kubeconfig = Kubeconfig::from_yaml(&self.kubeconfig).expect("a kubeconfig");
        let cluster = kubeconfig.clusters[0].cluster.as_mut().expect("a cluster");
        cluster.server = Some(format!("https://127.0.0.1:{port}"));
        cluster.tls_server_name = Some("kubernetes.default.svc".to_owned());
        client_with_token(&serde_json::to_string(&kubeconfig).expect("JSON"), &self.token).await
    }
}
