//! The views of a Pod, its containers and its volumes.

use allotment_fields::Fields as _;
use allotment_machinery::json::{Map, Value};

use super::Claim;

/// A Pod, or a Pod template.
#[derive(Clone, Copy)]
pub(crate) struct Pod<'a>(pub(crate) &'a Value);

impl<'a> Pod<'a> {
    pub(crate) fn spec(self) -> &'a Value {
        self.0.field("spec")
    }

    pub(crate) fn service_account(self) -> &'a str {
        self.0.text("spec.serviceAccountName")
    }

    pub(crate) fn containers(self) -> impl Iterator<Item = Container<'a>> {
        self.0.list("spec.containers").iter().map(Container)
    }

    pub(crate) fn init_containers(self) -> impl Iterator<Item = Container<'a>> {
        self.0.list("spec.initContainers").iter().map(Container)
    }

    pub(crate) fn has_ephemeral_containers(self) -> bool {
        self.0.has("spec.ephemeralContainers")
    }

    pub(crate) fn volumes(self) -> impl Iterator<Item = Volume<'a>> {
        self.0.list("spec.volumes").iter().map(Volume)
    }

    pub(crate) fn has_fs_group(self) -> bool {
        self.0.has("spec.securityContext.fsGroup")
    }

    /// Returns the user ID, if the spec gives the same one to every container that the Pod starts with.
    pub(crate) fn sole_user(self) -> Option<i64> {
        let default = self.0.int("spec.securityContext.runAsUser");
        let containers = self.init_containers().chain(self.containers());
        let mut users = containers.map(|container| container.0.int("securityContext.runAsUser").or(default));
        let first = users.next()??;
        users.all(|user| user == Some(first)).then_some(first)
    }

    pub(crate) fn grace_seconds(self) -> Option<i64> {
        self.0.int("spec.terminationGracePeriodSeconds")
    }

    pub(crate) fn hostname(self) -> &'a str {
        self.0.text("spec.hostname")
    }

    pub(crate) fn hostname_override(self) -> Option<&'a str> {
        self.0.field("spec.hostnameOverride").as_str()
    }

    pub(crate) fn subdomain(self) -> &'a str {
        self.0.text("spec.subdomain")
    }

    pub(crate) fn host_aliases(self) -> &'a [Value] {
        self.0.list("spec.hostAliases")
    }

    pub(crate) fn dns_policy(self) -> &'a str {
        self.0.text("spec.dnsPolicy")
    }

    pub(crate) fn dns_config(self) -> &'a Value {
        self.0.field("spec.dnsConfig")
    }

    /// Returns whether the containers get variables for the Services of their namespace, which is the default.
    pub(crate) fn has_service_links(self) -> bool {
        self.0.field("spec.enableServiceLinks") != &Value::Bool(false)
    }

    pub(crate) fn scheduler_name(self) -> &'a str {
        self.0.text("spec.schedulerName")
    }

    pub(crate) fn priority_class(self) -> &'a str {
        self.0.text("spec.priorityClassName")
    }

    /// Returns whether a tenant's Pod mounts a claim, or the claim of an ephemeral volume.
    pub(crate) fn mounts_claim(self) -> bool {
        self.volumes().any(|volume| !volume.claim_name().is_empty() || volume.ephemeral_claim().is_some())
    }

    pub(crate) fn has_node(self) -> bool {
        self.0.has("spec.nodeName")
    }

    pub(crate) fn node_name(self) -> &'a str {
        self.0.text("spec.nodeName")
    }

    pub(crate) fn node_selector(self) -> impl Iterator<Item = (&'a str, &'a Value)> {
        self.0.map("spec.nodeSelector").into_iter().flat_map(Map::iter)
    }

    pub(crate) fn affinity(self) -> &'a Value {
        self.0.field("spec.affinity")
    }

    pub(crate) fn spread_constraints(self) -> &'a [Value] {
        self.0.list("spec.topologySpreadConstraints")
    }

    pub(crate) fn tolerations(self) -> &'a [Value] {
        self.0.list("spec.tolerations")
    }

    pub(crate) fn has_readiness_gate(self, condition_type: &str) -> bool {
        self.0.list("spec.readinessGates").iter().any(|gate| gate.text("conditionType") == condition_type)
    }

    pub(crate) fn status(self) -> &'a Value {
        self.0.field("status")
    }

    pub(crate) fn conditions(self) -> &'a [Value] {
        self.0.list("status.conditions")
    }

    pub(crate) fn phase(self) -> &'a str {
        self.0.text("status.phase")
    }

    pub(crate) fn has_ip(self) -> bool {
        self.0.has("status.podIP")
    }

    pub(crate) fn ip(self) -> &'a str {
        self.0.text("status.podIP")
    }

    /// Returns the address in each IP family.
    pub(crate) fn ips(self) -> impl Iterator<Item = &'a str> {
        self.0.list("status.podIPs").iter().map(|address| address.text("ip"))
    }
}

/// A container of any of the three lists of a Pod.
#[derive(Clone, Copy)]
pub(crate) struct Container<'a>(pub(crate) &'a Value);

impl<'a> Container<'a> {
    pub(crate) fn name(self) -> &'a str {
        self.0.text("name")
    }

    /// Returns whether an init container keeps running beside the others.
    pub(crate) fn is_sidecar(self) -> bool {
        self.0.text("restartPolicy") == "Always"
    }

    pub(crate) fn ports(self) -> &'a [Value] {
        self.0.list("ports")
    }

    pub(crate) fn env(self) -> &'a [Value] {
        self.0.list("env")
    }

    pub(crate) fn env_from(self) -> &'a [Value] {
        self.0.list("envFrom")
    }

    pub(crate) fn mounts(self) -> &'a [Value] {
        self.0.list("volumeMounts")
    }

    pub(crate) fn mounts_volume(self, volume: Volume<'_>) -> bool {
        self.mounts().iter().any(|mount| mount.text("name") == volume.name())
    }

    pub(crate) fn has_mount_at(self, path: &str) -> bool {
        self.mounts().iter().any(|mount| mount.text("mountPath") == path)
    }
}

/// A volume of a Pod.
#[derive(Clone, Copy)]
pub(crate) struct Volume<'a>(pub(crate) &'a Value);

impl<'a> Volume<'a> {
    pub(crate) fn name(self) -> &'a str {
        self.0.text("name")
    }

    /// Returns the template of the claim that an ephemeral volume gets.
    pub(crate) fn ephemeral_claim(self) -> Option<Claim<'a>> {
        let ephemeral = self.0.field("ephemeral");
        (!ephemeral.is_null()).then(|| Claim(ephemeral.field("volumeClaimTemplate")))
    }

    pub(crate) fn claim_name(self) -> &'a str {
        self.0.text("persistentVolumeClaim.claimName")
    }

    /// Returns the path of a `hostPath` volume.
    pub(crate) fn host_path(self) -> Option<&'a str> {
        self.0.map("hostPath").map(|_| self.0.text("hostPath.path"))
    }

    pub(crate) fn host_path_type(self) -> &'a str {
        self.0.text("hostPath.type")
    }

    pub(crate) fn empty_dir_medium(self) -> &'a str {
        self.0.text("emptyDir.medium")
    }

    pub(crate) fn empty_dir_size_limit(self) -> &'a str {
        self.0.text("emptyDir.sizeLimit")
    }
}
