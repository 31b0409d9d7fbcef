//! Configures the konnectivity server, through which the API server reaches kubelets, webhooks and aggregated APIs.

use std::net::{Ipv4Addr, SocketAddrV4};

use k8s_openapi::api::core::v1::{PodSpec, Service, ServicePort, Volume, VolumeMount};
use serde_json::json;

use crate::controlplanes::{ControlPlane, SecretKind, Workload};
use crate::nodes::{TUNNEL_AUDIENCE, TUNNEL_SERVICE_ACCOUNT, images};

pub const PROGRAM: &str = "proxy-server";
/// The API server's volume with [`EGRESS_FILE`].
pub const EGRESS_VOLUME: &str = "konnectivity-egress";
/// The same for local nodes in a user namespace. The runtime writes its file.
pub const GATEWAY_VOLUME: &str = "gateway-egress";
pub const EGRESS_FILE: &str = "egress.json";
pub(super) const EGRESS_FLAG: &str = "egress-selector-config-file";
pub(super) const PORT_NAME: &str = "konnectivity";

/// The Pod annotation from which the downward API fills [`EGRESS_FILE`].
const EGRESS_ANNOTATION: &str = "controlplane.allotment.dev/egress-selector";
const AGENT_PORT: u16 = 8132;
const ADMIN_PORT: u16 = 8133;
const HEALTH_PORT: u16 = 8134;

/// The settings of a server that differ between the runtimes.
#[derive(Debug)]
pub struct Server<'a> {
    /// The Unix socket for the API server.
    pub socket: &'a str,
    /// The directory with the files of [`SecretKind::Tunnel`].
    pub credentials: &'a str,
    pub agents: SocketAddrV4,
    pub health: SocketAddrV4,
    /// A loopback port.
    pub admin_port: u16,
    /// The number of servers. An agent keeps dialing until it has reached all of them.
    pub count: i32,
}

impl Server<'_> {
    pub fn args(&self) -> Vec<String> {
        let Server { socket, credentials, agents, health, admin_port, count } = self;
        vec![
            "--mode=grpc".to_owned(),
            format!("--uds-name={socket}"),
            "--delete-existing-uds-file=true".to_owned(),
            "--server-port=0".to_owned(),
            format!("--server-count={count}"),
            format!("--agent-bind-address={}", agents.ip()),
            format!("--agent-port={}", agents.port()),
            format!("--health-bind-address={}", health.ip()),
            format!("--health-port={}", health.port()),
            format!("--admin-port={admin_port}"),
            format!("--cluster-cert={credentials}/tls.crt"),
            format!("--cluster-key={credentials}/tls.key"),
            format!("--kubeconfig={credentials}/value"),
            "--agent-namespace=kube-system".to_owned(),
            format!("--agent-service-account={TUNNEL_SERVICE_ACCOUNT}"),
            format!("--authentication-audience={TUNNEL_AUDIENCE}"),
            // Requests for a kubelet go to the agent on its node.
            "--proxy-strategies=destHost,default".to_owned(),
            // The default is an hour, during which requests can go to the agent of a machine that has vanished.
            "--keepalive-time=30s".to_owned(),
        ]
    }
}

/// Returns the content of [`EGRESS_FILE`]. `protocol` is `GRPC` for konnectivity, or `HTTPConnect`.
pub fn egress_configuration(protocol: &str, socket: &str) -> String {
    let connection = json!({"proxyProtocol": protocol, "transport": {"uds": {"udsName": socket}}});
    let configuration = json!({
        "apiVersion": "apiserver.k8s.io/v1beta1",
        "kind": "EgressSelectorConfiguration",
        "egressSelections": [{"name": "cluster", "connection": connection}],
    });
    configuration.to_string()
}

/// Adds the agents' port to the API server's Service.
pub fn add_port(service: &mut Service) {
    let port = ServicePort { name: Some(PORT_NAME.to_owned()), port: AGENT_PORT.into(), ..ServicePort::default() };
    let ports = service.spec.get_or_insert_default().ports.get_or_insert_default();
    // Only a single port may lack a name.
    if let [only] = ports.as_mut_slice() {
        only.name.get_or_insert_with(|| "https".to_owned());
    }
    ports.push(port);
}

/// Makes the API server reach its local nodes through their gateway.
pub(super) fn use_gateway(apiserver: &mut Workload) {
    let pod = apiserver.stateful_set.spec.get_or_insert_default().template.spec.get_or_insert_default();
    let name = GATEWAY_VOLUME.to_owned();
    let mount_path = "/etc/kubernetes/gateway".to_owned();
    pod.volumes.get_or_insert_default().push(Volume { name: name.clone(), ..Volume::default() });
    if let Some(main) = pod.containers.first_mut() {
        main.args.get_or_insert_default().push(format!("--{EGRESS_FLAG}={mount_path}/{EGRESS_FILE}"));
        main.volume_mounts.get_or_insert_default().push(VolumeMount { name, mount_path, ..VolumeMount::default() });
    }
}

/// Adds a server to each Pod of the API server. It has no readiness probe, because it is ready only with an agent.
pub(super) fn add_sidecar(apiserver: &mut Workload, plane: &ControlPlane, registry: Option<&str>) {
    let set = apiserver.stateful_set.spec.get_or_insert_default();
    let mount =
        |name: &str, path: &str| VolumeMount { name: name.into(), mount_path: path.into(), ..Default::default() };
    let shared = mount("konnectivity-socket", "/run/konnectivity");
    let credentials = mount("konnectivity", "/etc/kubernetes/pki/konnectivity");
    let egress = mount(EGRESS_VOLUME, "/etc/kubernetes/konnectivity");
    let server = Server {
        socket: &format!("{}/server.sock", shared.mount_path),
        credentials: &credentials.mount_path,
        agents: SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, AGENT_PORT),
        health: SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, HEALTH_PORT),
        admin_port: ADMIN_PORT,
        count: set.replicas.unwrap_or(1),
    };
    let annotation = json!({"fieldPath": format!("metadata.annotations['{EGRESS_ANNOTATION}']")});
    let added = json!({
        "containers": [{
            "name": "konnectivity-server",
            "image": images::konnectivity(registry.unwrap_or(images::DEFAULT_REGISTRY).trim_end_matches('/'), PROGRAM),
            "args": server.args(),
            "ports": [{"name": PORT_NAME, "containerPort": AGENT_PORT}],
            "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}},
            "livenessProbe": {
                "httpGet": {"port": HEALTH_PORT, "path": "/healthz"}, "timeoutSeconds": 5, "failureThreshold": 8,
            },
            "securityContext": {
                "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]},
            },
            "volumeMounts": [shared, credentials],
        }],
        "volumes": [
            {"name": shared.name, "emptyDir": {}},
            {"name": egress.name, "downwardAPI": {"items": [{"path": EGRESS_FILE, "fieldRef": annotation}]}},
            {
                "name": credentials.name,
                "secret": {"secretName": plane.secret_name(SecretKind::Tunnel), "defaultMode": 0o440},
            },
        ],
    });
    // Watches also decode from `&str`, so they share this code.
    let added: PodSpec = serde_json::from_str(&added.to_string()).expect("the sidecar is a valid Pod spec");

    let annotations = set.template.metadata.get_or_insert_default().annotations.get_or_insert_default();
    annotations.insert(EGRESS_ANNOTATION.to_owned(), egress_configuration("GRPC", server.socket));
    let pod = set.template.spec.get_or_insert_default();
    if let Some(main) = pod.containers.first_mut() {
        main.args.get_or_insert_default().push(format!("--{EGRESS_FLAG}={}/{EGRESS_FILE}", egress.mount_path));
        main.volume_mounts.get_or_insert_default().extend([shared, egress]);
    }
    pod.containers.extend(added.containers);
    pod.volumes.get_or_insert_default().extend(added.volumes.into_iter().flatten());
}
