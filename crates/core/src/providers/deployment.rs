//! Builds the Deployment that runs a provider image on Kubernetes.
//!
//! Its single Pod runs `init` as an init container and then `run`, both with the standard provider arguments.

use allotment_api::names::{SYSTEM_NAMESPACE, provider_object};
use serde_json::{Value, json};

/// The mount path of the kubeconfig.
const CONFIG_DIR: &str = "/etc/allot-provider";
const KUBECONFIG: &str = "kubeconfig";
/// The directory where Kubernetes mounts the ServiceAccount token and CA certificate.
const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// The Pod label. Its value is the ClusterProvider's name, which is limited to fit in a label.
const LABEL: &str = "cluster.openmcp.cloud/provider";

/// The parameters of a provider's Deployment.
#[derive(Clone, Copy, Debug)]
pub struct ProviderDeployment<'a> {
    /// The ClusterProvider's name.
    pub provider: &'a str,
    /// The container image.
    pub image: &'a str,
    /// The image pull Secrets in `allot-system`.
    pub pull_secrets: &'a [String],
    /// The name of the landscape.
    pub environment: &'a str,
}

/// Returns the provider's ConfigMap and Deployment, in creation order.
pub fn deployment_objects(deployment: &ProviderDeployment<'_>) -> Vec<Value> {
    let name = provider_object(deployment.provider);
    let arguments = [
        "--provider-name",
        deployment.provider,
        "--kubeconfig",
        &format!("{CONFIG_DIR}/{KUBECONFIG}"),
        "--environment",
        deployment.environment,
    ]
    .map(str::to_owned);
    let container = |verb: &str| {
        let arguments: Vec<&str> = std::iter::once(verb).chain(arguments.iter().map(String::as_str)).collect();
        json!({
            "name": verb, "image": deployment.image, "args": arguments,
            "volumeMounts": [{ "name": KUBECONFIG, "mountPath": CONFIG_DIR, "readOnly": true }],
            "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
        })
    };
    let pull: Vec<Value> = deployment.pull_secrets.iter().map(|secret| json!({ "name": secret })).collect();
    let labels = json!({ LABEL: deployment.provider });
    let pod = json!({
        "serviceAccountName": name, "imagePullSecrets": pull,
        "securityContext": { "seccompProfile": { "type": "RuntimeDefault" } },
        "initContainers": [container("init")], "containers": [container("run")],
        "volumes": [{ "name": KUBECONFIG, "configMap": { "name": name } }],
    });
    let metadata = json!({ "name": name, "namespace": SYSTEM_NAMESPACE, "labels": labels });
    vec![
        json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": { KUBECONFIG: kubeconfig() } }),
        json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata,
            "spec": {
                "replicas": 1,
                // Two replicas would reconcile the same Clusters.
                "strategy": { "type": "Recreate" },
                "selector": { "matchLabels": labels },
                "template": { "metadata": { "labels": labels }, "spec": pod },
            },
        }),
    ]
}

/// Returns an in-cluster kubeconfig that uses the Pod's automatically rotated token.
fn kubeconfig() -> String {
    let config = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "platform",
        "clusters": [{ "name": "platform", "cluster": {
            "server": "https://kubernetes.default.svc", "certificate-authority": format!("{SERVICE_ACCOUNT_DIR}/ca.crt") } }],
        "users": [{ "name": "provider", "user": { "tokenFile": format!("{SERVICE_ACCOUNT_DIR}/token") } }],
        "contexts": [{ "name": "platform", "context": { "cluster": "platform", "user": "provider" } }],
    });
    format!("{config:#}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containers_get_standard_provider_arguments() {
        let secrets = ["pull".to_owned()];
        let deployment =
            ProviderDeployment { provider: "p", image: "r.example/p:v1", pull_secrets: &secrets, environment: "live" };
        let objects = deployment_objects(&deployment);
        let pod = &objects[1]["spec"]["template"]["spec"];
        let rest = ["--provider-name", "p", "--kubeconfig", "/etc/allot-provider/kubeconfig", "--environment", "live"];
        for (list, verb) in [("initContainers", "init"), ("containers", "run")] {
            let container = &pod[list][0];
            assert_eq!(container["image"], "r.example/p:v1");
            let args: Vec<&str> =
                container["args"].as_array().expect("a list").iter().filter_map(Value::as_str).collect();
            assert_eq!(args[0], verb);
            assert_eq!(args[1..], rest);
        }
        assert_eq!(
            (&pod["serviceAccountName"], &pod["imagePullSecrets"][0]["name"]),
            (&json!("provider-p"), &json!("pull"))
        );
        assert_eq!(objects[1]["spec"]["selector"]["matchLabels"], objects[1]["spec"]["template"]["metadata"]["labels"]);
        let kubeconfig: Value =
            serde_json::from_str(objects[0]["data"]["kubeconfig"].as_str().expect("a string")).expect("JSON");
        assert_eq!(kubeconfig["current-context"], kubeconfig["contexts"][0]["name"]);
    }
}
