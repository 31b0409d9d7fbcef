//! Renders a transfer Pod. Each claim has its own container, so a command that goes wrong reaches no other claim.

use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;

use crate::contents::Mount;
use crate::groups::{Claim, Group, Placement};
use crate::transfer::Place;

/// Label on a transfer Pod: the ID of its platform.
pub const TRANSFER_LABEL: &str = "virtual.allotment.dev/transfer";
/// The directory of a container's mounts.
pub(crate) const ROOT: &str = "/transfer";
/// Ends a Pod whose command hangs after the platform has gone.
const DEADLINE_SECONDS: i64 = 24 * 3600;

/// Ends the container once no container of the Pod has run a command for 30 seconds.
const IDLE_SCRIPT: &str = r#"
trap 'exit 0' TERM
cd "$1" && : > activity/last || exit
while :; do
  sleep 2 & wait
  set -- /proc/[0-9]*
  [ $# -gt 1 ] && : > activity/last
  [ $(($(date +%s) - $(stat -c %Y activity/last))) -lt 30 ] || exit 0
done
"#;

/// A Pod that reads one claim, or writes to those of a group.
#[derive(Clone, Debug)]
pub struct TransferPod {
    pub place: Place,
    /// It has a dot, which the copy of a tenant's Pod never has.
    pub name: String,
    /// The names of the claims on the host.
    pub claims: Vec<String>,
    is_writer: bool,
    placement: Placement,
}

impl TransferPod {
    /// The start of the name of each Pod that writes.
    pub const WRITER_PREFIX: &str = "write.";

    /// Returns the Pod that all readers of a claim share. The claim's volume decides where it runs.
    pub fn reader(place: &Place, claim: &Claim) -> Self {
        TransferPod {
            place: place.clone(),
            name: format!("read.{}", claim.name),
            claims: vec![claim.name.clone()],
            is_writer: false,
            placement: Placement::default(),
        }
    }

    pub fn writer(place: &Place, group: &Group) -> Self {
        let first = group.claims.first().map_or("none", |claim| &claim.name);
        TransferPod {
            place: place.clone(),
            name: format!("{}{first}", Self::WRITER_PREFIX),
            claims: group.claims.iter().map(|claim| claim.name.clone()).collect(),
            is_writer: true,
            placement: group.placement.clone(),
        }
    }

    /// Returns a Pod that mounts no claim, and asks for everything else that a writer does.
    pub fn trial(place: &Place) -> Self {
        TransferPod {
            place: place.clone(),
            name: "trial.transfer".to_owned(),
            claims: Vec::new(),
            is_writer: true,
            placement: Placement::default(),
        }
    }

    pub fn is_trial(&self) -> bool {
        self.claims.is_empty()
    }

    /// Returns the mount of the claim with this index.
    pub fn mount(&self, index: usize) -> Mount {
        Mount {
            place: self.place.clone(),
            pod: self.name.clone(),
            container: format!("claim-{index}"),
            claim: self.claims.get(index).cloned().unwrap_or_default(),
        }
    }

    /// Returns the Pod, without the host's own settings.
    pub fn render(&self, platform: &str, image: &str) -> Value {
        let mut containers = Vec::new();
        let mut volumes = vec![json!({"name": "activity", "emptyDir": {}})];
        for index in 0..self.claims.len().max(1) {
            let name = self.mount(index).container;
            let scratch = format!("scratch-{index}");
            containers.push(self.container(&name, &scratch, image));
            volumes.push(match self.claims.get(index) {
                Some(claim) => json!({"name": name, "persistentVolumeClaim": {"claimName": (claim.as_str())}}),
                None => json!({"name": name, "emptyDir": {}}),
            });
            volumes.push(json!({"name": scratch, "emptyDir": {}}));
        }

        // It has no `fsGroup`, because the kubelet would change the group and the mode of every file.
        let mut spec = json!({
            "activeDeadlineSeconds": DEADLINE_SECONDS,
            "automountServiceAccountToken": false,
            "containers": containers,
            "enableServiceLinks": false,
            "hostname": "transfer",
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 1_i64,
            "volumes": volumes,
        });
        let rules = json::parse(self.placement.rules.as_bytes()).unwrap_or_default();
        for field in ["affinity", "topologySpreadConstraints"] {
            spec.set(field, rules.field(field).clone());
        }
        let metadata = json!({"name": (self.name.as_str()), "namespace": (self.place.namespace.as_str())});
        let mut pod = json!({"metadata": metadata, "spec": spec});
        for (key, value) in &self.placement.labels {
            pod.set_entry("metadata.labels", key, value.as_str());
        }
        pod.set_entry("metadata.labels", TRANSFER_LABEL, platform);
        pod
    }

    fn container(&self, name: &str, scratch: &str, image: &str) -> Value {
        // These let root read any file, give a file any attributes, and try the storage as another user. The Pod Security
        // level `baseline` allows them all. None lets root create a device.
        let capabilities = if self.is_writer {
            json!(["CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "SETFCAP", "SETUID"])
        } else {
            json!(["DAC_OVERRIDE"])
        };
        json!({
            "name": name,
            "image": image,
            "imagePullPolicy": "IfNotPresent",
            "command": ["bash", "-c", IDLE_SCRIPT, "idle", ROOT],
            // A volume's node can be full, so the container requests nothing.
            "resources": {
                "requests": {"cpu": "0", "memory": "0", "ephemeral-storage": "0"},
                "limits": {"memory": "256Mi", "ephemeral-storage": "512Mi"},
            },
            "securityContext": {
                "allowPrivilegeEscalation": false,
                "capabilities": {"add": capabilities, "drop": ["ALL"]},
                "readOnlyRootFilesystem": true,
                "runAsGroup": 0_i64,
                "runAsUser": 0_i64,
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "volumeMounts": [
                {"name": name, "mountPath": (format!("{ROOT}/volume")), "readOnly": (!self.is_writer)},
                {"name": scratch, "mountPath": (format!("{ROOT}/scratch"))},
                {"name": "activity", "mountPath": (format!("{ROOT}/activity"))},
            ],
        })
    }
}
