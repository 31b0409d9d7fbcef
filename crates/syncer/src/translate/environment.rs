//! Gives a host Pod the host name, DNS settings and Service variables that it would have in its own cluster.

use std::net::IpAddr;

use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::{Fields as _, Object};

use super::items_mut;
use super::pod::{CONTAINER_LISTS, unprivileged};

/// The name of the init container that writes `/etc/hosts`, and of its volume.
pub(crate) const HOSTS_NAME: &str = "allot-hosts";
const HOSTS_PATH: &str = "/etc/hosts";
const HOSTS_SCRIPT: &str = r#"{ echo "$IP $NAMES"; busybox grep -v "^$IP[[:space:]]" /etc/hosts; } > /allot/hosts"#;

/// The names of the API server. Clients use a name, because its certificate cannot list every cluster's Service IP.
const API_SERVER: &str = "kubernetes.default.svc";
const API_SERVER_NAMES: [&str; 3] = ["kubernetes.default", API_SERVER, "kubernetes.default.svc.cluster.local"];
const MAX_NAMESERVERS: usize = 3;
const MAX_HOSTNAME: usize = 63;
/// The limit for the number of containers times the number of Service ports. Each pair takes up to eight variables.
const MAX_LINKED_PORTS: usize = 1000;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the namespace has too many Service ports to list them in variables; set spec.enableServiceLinks to false")]
pub(crate) struct TooManyVariables;

/// The Services that appear in a Pod's environment.
pub(crate) struct Network<'a> {
    /// The cluster IPs of the API server and of CoreDNS.
    pub(crate) api_server: IpAddr,
    pub(crate) dns: IpAddr,
    /// The Services in the Pod's namespace.
    pub(crate) services: &'a [Object],
}

pub(super) fn apply(
    pod: &Object,
    spec: &mut Value,
    network: &Network<'_>,
    busybox_image: &str,
) -> Result<(), TooManyVariables> {
    let links = if pod.field("spec.enableServiceLinks") == &Value::Bool(false) { &[] } else { network.services };
    let containers: usize = CONTAINER_LISTS.iter().map(|list| spec.list(list).len()).sum();
    if containers * links.iter().map(|service| service.list("spec.ports").len()).sum::<usize>() > MAX_LINKED_PORTS {
        return Err(TooManyVariables);
    }
    let variables = service_variables(links, network.api_server);
    for list in CONTAINER_LISTS {
        for container in items_mut(spec, list) {
            let own = container.list("env");
            let unset =
                variables.iter().filter(|variable| own.iter().all(|it| it.text("name") != variable.text("name")));
            container.set("env", unset.chain(own).cloned().collect::<Vec<_>>());
        }
    }
    let names: Vec<Value> = API_SERVER_NAMES.map(Value::from).into();
    let alias = json!({"ip": (network.api_server.to_string()), "hostnames": names});
    spec.set("hostAliases", [pod.list("spec.hostAliases"), &[alias]].concat());
    set_dns(pod, spec, network.dns);

    let name = Some(pod.text("spec.hostname")).filter(|name| !name.is_empty()).unwrap_or(pod.name());
    let name = format!("{name:.MAX_HOSTNAME$}").replace('.', "-");
    let name = name.trim_end_matches('-');
    spec.set("hostname", name);
    if let Some(subdomain) = Some(pod.text("spec.subdomain")).filter(|subdomain| !subdomain.is_empty()) {
        let names = format!("{name}.{subdomain}.{}.svc.cluster.local {name}", pod.namespace());
        write_hosts_file(spec, &names, busybox_image);
    }
    Ok(())
}

fn set_dns(pod: &Object, spec: &mut Value, server: IpAddr) {
    let (policy, mut config) = (pod.text("spec.dnsPolicy"), pod.field("spec.dnsConfig").clone());
    if matches!(policy, "Default" | "None") {
        spec.set("dnsPolicy", policy);
        return spec.set("dnsConfig", config);
    }
    let mut prepend = |field: &str, first: &[String], limit: usize| {
        let first: Vec<Value> = first.iter().map(|item| item.as_str().into()).collect();
        let rest = config.list(field).iter().filter(|item| !first.contains(item));
        config.set(field, first.iter().chain(rest).take(limit).cloned().collect::<Vec<_>>());
    };
    prepend("nameservers", &[server.to_string()], MAX_NAMESERVERS);
    let namespace = format!("{}.svc.cluster.local", pod.namespace());
    prepend("searches", &[namespace, "svc.cluster.local".to_owned(), "cluster.local".to_owned()], usize::MAX);
    if config.list("options").iter().all(|option| option.text("name") != "ndots") {
        config.set("options", [&[json!({"name": "ndots", "value": "5"})], config.list("options")].concat());
    }
    spec.set("dnsPolicy", "None");
    spec.set("dnsConfig", config);
}

/// Makes the Pod resolve its own full name. The kubelet would put the host's namespace into it, and DNS has the name
/// only once the Pod is ready.
fn write_hosts_file(spec: &mut Value, names: &str, image: &str) {
    for list in ["initContainers", "containers"] {
        for container in items_mut(spec, list) {
            if container.list("volumeMounts").iter().all(|mount| mount.text("mountPath") != HOSTS_PATH) {
                let mount = json!({"name": HOSTS_NAME, "mountPath": HOSTS_PATH, "subPath": "hosts"});
                container.set("volumeMounts", [container.list("volumeMounts"), &[mount]].concat());
            }
        }
    }
    let writer = json!({
        "name": HOSTS_NAME,
        "image": image,
        "command": ["busybox", "sh", "-c", HOSTS_SCRIPT],
        "env": [{"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}, {"name": "NAMES", "value": names}],
        "resources": {"requests": {"cpu": "1m", "memory": "8Mi"}, "limits": {"memory": "32Mi"}},
        "securityContext": (unprivileged()),
        "volumeMounts": [{"name": HOSTS_NAME, "mountPath": "/allot"}],
    });
    spec.set("initContainers", [&[writer], spec.list("initContainers")].concat());
    spec.set("volumes", [spec.list("volumes"), &[json!({"name": HOSTS_NAME, "emptyDir": {}})]].concat());
}

/// Returns the variables of the API server and of `services`. The first replace those that the kubelet sets for the host.
fn service_variables(services: &[Object], api_server: IpAddr) -> Vec<Value> {
    let https = [json!({"name": "https", "port": 443_i64, "protocol": "TCP"})];
    let mut variables = variables_of("kubernetes", API_SERVER, &api_server.to_string(), &https);
    for service in services.iter().filter(|service| service.name() != "kubernetes") {
        let address = service.text("spec.clusterIP");
        if address.parse::<IpAddr>().is_ok() {
            variables.extend(variables_of(service.name(), address, address, service.list("spec.ports")));
        }
    }
    variables
}

fn variables_of(service: &str, host: &str, address: &str, ports: &[Value]) -> Vec<Value> {
    let upper = |name: &str| name.to_uppercase().replace('-', "_");
    let mut variables = Vec::new();
    let mut add = |suffix: &str, value: &str| {
        variables.push(json!({"name": (format!("{}_{suffix}", upper(service))), "value": value}));
    };
    add("SERVICE_HOST", host);
    for (index, port) in ports.iter().enumerate() {
        let (number, protocol) = (port.field("port").to_string(), port.text("protocol").to_lowercase());
        let (url, link) = (format!("{protocol}://{address}:{number}"), format!("PORT_{number}_{}", upper(&protocol)));
        if index == 0 {
            add("SERVICE_PORT", &number);
            add("PORT", &url);
        }
        if port.has("name") {
            add(&format!("SERVICE_PORT_{}", upper(port.text("name"))), &number);
        }
        add(&link, &url);
        add(&format!("{link}_PROTO"), &protocol);
        add(&format!("{link}_PORT"), &number);
        add(&format!("{link}_ADDR"), address);
    }
    variables
}

/// Returns the address at which a host Pod expects the API server. It cannot change.
pub(crate) fn api_address(copy: &Object) -> Option<IpAddr> {
    let is_api_server = |alias: &&Value| alias.list("hostnames").iter().map(|name| name.text("")).eq(API_SERVER_NAMES);
    copy.list("spec.hostAliases").iter().rfind(is_api_server)?.text("ip").parse().ok()
}
