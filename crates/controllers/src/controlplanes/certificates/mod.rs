//! Plans the CAs, keys, leaf certificates and kubeconfigs of a control plane. It does no I/O.
//!
//! The stages are authorities, leaves and rotation. A plan ends with the first stage that has something to write, so
//! nothing is signed by a CA that is not stored, and a rotation advances only when all leaves match its current phase.

mod authority;
mod leaf;
mod secret;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use allotment_api::controlplanes::{ComponentKind, NestedControlPlane, RuntimeKind, names};
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_core::controlplanes::{ControlPlane, Network, Problem, SecretKind};
use allotment_core::nodes::NodeNetwork;
use allotment_framework::Env;
use allotment_pki::{KeySource, PkiError, sha256};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;

use crate::contract::records::entry;
use authority::{AUTHORITIES, Authority, create_authority};
use leaf::DesiredLeaf;

/// The existing Secrets of a control plane, including those for nodes.
pub(crate) type AllSecrets = BTreeMap<SecretKind, Arc<Secret>>;

pub(crate) struct CertificateInput<'a> {
    pub(crate) plane: &'a ControlPlane,
    pub(crate) ncp: &'a NestedControlPlane,
    /// The components that Allotment runs.
    pub(crate) managed: &'a BTreeSet<ComponentKind>,
    pub(crate) secrets: &'a AllSecrets,
    pub(crate) network: &'a Network,
    pub(crate) nodes: Option<&'a NodeNetwork>,
    /// The revision that each running component has loaded, if it is known.
    pub(crate) loaded: &'a BTreeMap<ComponentKind, Option<String>>,
    pub(crate) leaf_lifetime: Duration,
}

/// The next writes. Once there are none, the other fields describe the result.
#[derive(Default)]
pub(crate) struct CertificatePlan {
    /// Secrets to create or update. They do not depend on each other.
    pub(crate) writes: Vec<Secret>,
    /// Changes to the control plane's annotations, to apply if there are no `writes`.
    pub(crate) annotations: BTreeMap<String, Option<String>>,
    /// For each managed component, a hash of what it reads only at startup.
    pub(crate) revisions: BTreeMap<ComponentKind, Result<String, Problem>>,
    pub(crate) problem: Option<Problem>,
    pub(crate) ca_missing: Option<String>,
    /// Whether a rotation waits for components to load their revisions.
    pub(crate) awaits_workloads: bool,
    pub(crate) requeue_at: Option<Timestamp>,
}

struct Planner<'a> {
    input: &'a CertificateInput<'a>,
    keys: &'a dyn KeySource,
    now: i64,
    /// The authorities that exist and are valid.
    authorities: BTreeMap<SecretKind, Authority<'a>>,
    /// The problems that make Secrets unusable.
    faults: BTreeMap<SecretKind, Problem>,
    plan: CertificatePlan,
}

pub(crate) fn plan_certificates(
    input: &CertificateInput<'_>,
    keys: &dyn KeySource,
    env: &Env,
) -> Result<CertificatePlan, PkiError> {
    let mut planner = Planner {
        input,
        keys,
        now: env.now().as_second(),
        authorities: BTreeMap::new(),
        faults: BTreeMap::new(),
        plan: CertificatePlan::default(),
    };
    planner.accept_request();
    planner.plan_authorities()?;
    if planner.plan.is_settled() {
        planner.plan_leaves()?;
    }
    if planner.plan.is_settled() {
        planner.plan_revisions();
        planner.plan_rotation()?;
    }
    Ok(planner.plan)
}

impl CertificatePlan {
    fn is_settled(&self) -> bool {
        self.writes.is_empty() && self.annotations.is_empty()
    }

    fn wake_at(&mut self, unix_time: i64) {
        self.requeue_at = self.requeue_at.into_iter().chain(Timestamp::from_second(unix_time)).min();
    }
}

impl<'a> Planner<'a> {
    /// Gives a rotation request an ID. Each Secret records the ID, so that it is rotated exactly once.
    fn accept_request(&mut self) {
        let target = self.annotation(names::ROTATE);
        let id = self.annotation(names::ROTATION_ID);
        let accepted_target = id.and_then(|id| id.rsplit_once('@')).map(|(target, _)| target);
        if target != accepted_target {
            let id = target.map(|target| format!("{target}@{}", self.input.ncp.resource_version().unwrap_or_default()));
            self.plan.annotations.insert(names::ROTATION_ID.to_owned(), id);
        }
    }

    fn plan_authorities(&mut self) -> Result<(), PkiError> {
        let input = self.input;
        let mut missing = Vec::new();
        for kind in AUTHORITIES {
            let name = input.plane.secret_name(kind);
            match input.secrets.get(&kind) {
                Some(secret) => self.load_authority(kind, secret),
                None if !self.is_needed(kind) => self.await_external_authority(kind, &name),
                // A new CA would invalidate everything that the deleted one has signed.
                None if input.plane.initialized => missing.push(name),
                None => {
                    let secret = create_authority(self, kind)?;
                    self.plan.writes.push(secret);
                }
            }
        }
        if !missing.is_empty() {
            self.plan.ca_missing = Some(format!(
                "Secret {} was deleted; restore it before a certificate expires or a component restarts",
                missing.join(", ")
            ));
        }
        Ok(())
    }

    /// Records that the Secret `name` must come from the controller of an external component.
    fn await_external_authority(&mut self, kind: SecretKind, name: &str) {
        let reason = match kind {
            // An external API server need not have a front proxy.
            SecretKind::ProxyCa => return,
            SecretKind::EtcdCa => Reason::WaitingForEtcdClientCert,
            _ => Reason::WaitingForAPIServer,
        };
        let message = format!("waiting for the controller of the {} to supply Secret {name}", kind.component());
        self.faults.insert(kind, Problem::new(reason, message));
    }

    fn load_authority(&mut self, kind: SecretKind, secret: &'a Secret) {
        let authority = match Authority::load(kind, secret, self.now) {
            Ok(authority) => authority,
            Err(fault) => return self.reject(kind, fault),
        };
        if self.is_needed(kind) && authority.includes_parent() {
            let fault = "tls.crt includes the parent of an intermediate CA, so any certificate from the parent would \
                         authenticate (keep only the intermediate)";
            return self.reject(kind, fault);
        }
        let key = trusted_keys_annotation(kind);
        let ids = authority.key_ids();
        let recorded = self.annotation(&key);
        let is_unrelated = recorded.is_some_and(|recorded| !ids.iter().any(|id| recorded.contains(id.as_str())));
        if is_unrelated && self.input.plane.initialized && self.is_needed(kind) && self.is_supplied(kind) {
            let fault = format!("it has none of the keys in use (to accept that, remove the annotation {key})");
            return self.reject(kind, fault);
        }
        let current = ids.join(",");
        if recorded != Some(current.as_str()) {
            self.plan.annotations.insert(key, Some(current));
        }
        if let Some(ca) = authority.bundle.authorities().first() {
            self.plan.wake_at(ca.not_after() + 1);
        }
        self.authorities.insert(kind, authority);
    }

    fn plan_leaves(&mut self) -> Result<(), PkiError> {
        let mut unissued = BTreeMap::<SecretKind, Vec<SecretKind>>::new();
        for leaf in self.leaves() {
            if !self.is_needed(leaf.kind) || self.faults.contains_key(&leaf.issuer) {
                continue;
            }
            let is_planned = self.plan_leaf(&leaf)?;
            if !is_planned {
                unissued.entry(leaf.issuer).or_default().push(leaf.kind);
            }
        }
        for (issuer, leaves) in unissued {
            let name = |kind: &SecretKind| self.input.plane.secret_name(*kind);
            let (reason, cause) = match self.authorities.get(&issuer) {
                None => (Reason::CAMissing, "was deleted; restore it"),
                Some(_) if issuer == SecretKind::EtcdCa && !self.is_needed(issuer) => {
                    (Reason::WaitingForEtcdClientCert, "has no tls.key; add it")
                }
                Some(_) => (Reason::CAKeyMissing, "has no tls.key; add it"),
            };
            let list = leaves.iter().map(name).collect::<Vec<_>>().join(", ");
            let problem = Problem::new(reason, format!("Secret {} {cause}, or supply {list}", name(&issuer)));
            self.faults.extend(leaves.into_iter().map(|kind| (kind, problem.clone())));
        }
        Ok(())
    }

    /// Returns false if the leaf must be issued, but there is no key to sign it.
    fn plan_leaf(&mut self, leaf: &DesiredLeaf<'_>) -> Result<bool, PkiError> {
        let existing = self.input.secrets.get(&leaf.kind);
        let authority = self.authorities.get(&leaf.issuer);
        let bundle = authority.map(|authority| &authority.bundle);
        let is_supplied = self.is_supplied(leaf.kind);
        // A supplied leaf is only validated, and never replaced.
        let signer = if is_supplied { None } else { authority.and_then(|authority| authority.signer.as_ref()) };
        let Some((signer, bundle)) = signer.zip(bundle) else {
            match existing.map(|secret| leaf.validate(secret, bundle, self.now)) {
                Some(Ok(Some(expiry))) => self.plan.wake_at(expiry + 1),
                Some(Ok(None)) => {}
                Some(Err(fault)) if is_supplied => self.reject(leaf.kind, fault),
                Some(Err(_)) | None => return Ok(false),
            }
            return Ok(true);
        };
        let request = self.pending_request(leaf.kind);
        let renewal = existing.and_then(|secret| leaf.renewal(secret, signer, bundle, self.now));
        if let Some(renewal) = renewal
            && renewal > self.now
            && request.is_none()
        {
            self.plan.wake_at(renewal);
            return Ok(true);
        }
        let pair = signer.issue(&leaf.parameters, self.keys.generate()?, self.now)?;
        // A supplied CA can have constraints. Storing a certificate that violates them would never converge.
        match leaf.verify(&pair, &signer.bundle(), self.now) {
            Ok(()) => self.plan.writes.push(leaf.render(&pair, bundle, request)),
            Err(fault) => self.reject(leaf.issuer, format!("it cannot issue usable certificates: {fault}")),
        }
        Ok(true)
    }

    fn plan_revisions(&mut self) {
        self.plan.revisions = self.input.managed.iter().map(|kind| (*kind, self.revision(*kind))).collect();
        let is_waiting = |reason| matches!(reason, Reason::WaitingForEtcdClientCert | Reason::WaitingForAPIServer);
        self.plan.problem = self.faults.values().find(|fault| !is_waiting(fault.reason)).cloned();
    }

    /// Hashes the recorded keys instead of the Secrets, so that deleting a CA restarts nothing.
    fn revision(&self, component: ComponentKind) -> Result<String, Problem> {
        let trusted: &[SecretKind] = match component {
            ComponentKind::Etcd => &[SecretKind::EtcdCa],
            ComponentKind::ApiServer => &AUTHORITIES,
            ComponentKind::ControllerManager => &[SecretKind::Ca, SecretKind::ServiceAccount],
            _ => &[SecretKind::Ca],
        };
        // No component reads the admin kubeconfig, so its faults must not hold back renewed certificates.
        let is_read = |id: SecretKind| id.component() == component && id != SecretKind::Kubeconfig;
        let is_trusted = |id: SecretKind| trusted.contains(&id);
        if let Some((_, fault)) = self.faults.iter().find(|(kind, _)| is_trusted(**kind) || is_read(**kind)) {
            return Err(fault.clone());
        }
        let mut parts: Vec<_> =
            trusted.iter().filter_map(|kind| self.annotation(&trusted_keys_annotation(*kind))).collect();
        let credentials = match component {
            ComponentKind::ControllerManager => Some(SecretKind::ControllerManager),
            ComponentKind::Scheduler => Some(SecretKind::Scheduler),
            // The konnectivity server does not reload its certificate, and shares the API server's Pod.
            ComponentKind::ApiServer if self.input.plane.runtime == RuntimeKind::Kubernetes => Some(SecretKind::Tunnel),
            _ => None,
        };
        parts.extend(credentials.and_then(|id| entry(self.input.secrets.get(&id)?, secret::KUBECONFIG)));
        // With these, the loaded revision also tells whether a component runs with the settings for nodes.
        let settings = self.input.nodes.and_then(|nodes| match component {
            ComponentKind::ApiServer => Some(format!("{} {}", nodes.host(), nodes.tunnel.is_some())),
            ComponentKind::ControllerManager => Some(nodes.pod_cidr.clone()),
            _ => None,
        });
        parts.extend(settings.as_deref());
        Ok(URL_SAFE_NO_PAD.encode(&sha256(parts.join("\n").as_bytes())[..12]))
    }

    /// Returns whether no Secret has a problem, and each running component has loaded its planned revision.
    fn is_loaded(&self) -> bool {
        if self.plan.problem.is_some() || self.plan.ca_missing.is_some() {
            return false;
        }
        self.input.loaded.iter().all(|(role, loaded)| match self.plan.revisions.get(role) {
            Some(Ok(planned)) => loaded.as_ref() == Some(planned),
            Some(Err(_)) => false,
            None => loaded.is_none(),
        })
    }

    fn plan_rotation(&mut self) -> Result<(), PkiError> {
        let is_loaded = self.is_loaded();
        let mut is_done = true;
        for (&kind, authority) in &self.authorities {
            // A supplied leaf would stop working without the CA that signed it.
            if self.is_supplied(kind) || self.leaves().any(|leaf| leaf.issuer == kind && self.is_supplied(leaf.kind)) {
                continue;
            }
            // A request waits until the rotation in progress has ended.
            let request = if authority.is_rotating() { None } else { self.pending_request(kind) };
            if request.is_some() || authority.is_rotating() {
                is_done = false;
            }
            let next_step_at = if request.is_some() { Some(self.now) } else { authority.next_step_at() };
            let Some(time) = next_step_at else { continue };
            if time > self.now {
                self.plan.wake_at(time);
            } else if is_loaded {
                let secret = authority.advance(self, request)?;
                self.plan.writes.push(secret);
            } else {
                self.plan.awaits_workloads = true;
            }
        }
        if is_done && self.annotation(names::ROTATE).is_some() {
            self.plan.awaits_workloads = !is_loaded;
            if is_loaded {
                self.plan.annotations.extend([names::ROTATE, names::ROTATION_ID].map(|key| (key.to_owned(), None)));
            }
        }
        Ok(())
    }

    /// Returns the ID of the requested rotation, if it covers the Secret and has not reached it yet.
    fn pending_request(&self, kind: SecretKind) -> Option<&'a str> {
        let target = match kind {
            SecretKind::Ca | SecretKind::ProxyCa | SecretKind::EtcdCa => "ca",
            SecretKind::ServiceAccount => "sa",
            _ => "leaves",
        };
        if self.annotation(names::ROTATE) != Some(target) {
            return None;
        }
        let id = self.annotation(names::ROTATION_ID)?;
        let seen = self.input.secrets.get(&kind).and_then(|secret| secret.annotations().get(names::ROTATION_ID));
        if seen.is_some_and(|seen| seen == id) {
            return None;
        }
        Some(id)
    }

    fn reject(&mut self, kind: SecretKind, fault: impl Display) {
        let message = format!("Secret {} is invalid: {fault}; correct the Secret", self.input.plane.secret_name(kind));
        self.faults.insert(kind, Problem::new(Reason::CAInvalid, message));
    }

    fn leaves(&self) -> impl Iterator<Item = DesiredLeaf<'a>> + use<'a> {
        let input = self.input;
        SecretKind::all().filter_map(move |kind| DesiredLeaf::new(input, kind))
    }

    /// Returns whether the Secret belongs to a component that Allotment runs.
    fn is_needed(&self, kind: SecretKind) -> bool {
        self.input.managed.contains(&kind.component())
    }

    fn is_supplied(&self, kind: SecretKind) -> bool {
        self.input.secrets.get(&kind).is_some_and(|secret| !self.input.plane.owns(&secret.metadata))
    }

    fn annotation(&self, key: &str) -> Option<&'a str> {
        self.input.ncp.annotations().get(key).map(String::as_str)
    }
}

fn trusted_keys_annotation(kind: SecretKind) -> String {
    format!("{}{}", names::TRUSTED_KEYS_PREFIX, kind.suffix())
}
