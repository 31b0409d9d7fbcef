//! Finds what would make a transfer fail, before any Pod stops for it.

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_machinery::printable::format_bytes;
use allotment_machinery::quantity::Quantity;

use crate::failure::Failure;
use crate::transfer::Transfer;

/// The facts about the hosts of a transfer.
#[derive(Clone, Copy, Debug)]
pub struct Destination<'a> {
    /// The source's or the target's host, if it enforces the Pod Security level `restricted`.
    pub restricted_host: Option<&'a str>,
    /// The StorageClasses that the target's host has.
    pub storage_classes: &'a [String],
    /// The bytes that the target claims may request together, if that is limited.
    pub room: Option<u64>,
}

/// Checks a transfer.
///
/// # Errors
/// Fails with the first refusal.
pub fn check(transfer: &Transfer, destination: Destination<'_>) -> Result<(), Failure> {
    if transfer.groups.is_empty() {
        return Ok(());
    }
    if let Some(host) = destination.restricted_host {
        return Err(Failure::permanent(format!(
            "host {host} enforces the Pod Security level restricted, under which no Pod can keep the owners of files; \
             an administrator can set its spec.podSecurity to baseline"
        )));
    }
    let host = &transfer.target.host;
    let mut requested = 0_u64;
    for claim in transfer.claims() {
        let refuse = |message: String| Err(Failure::permanent(message).of_claim(claim));
        let Some(target) = transfer.targets.get(&claim.name) else { return refuse("it has no target".to_owned()) };
        if target.text("spec.volumeMode") == "Block" {
            return refuse("a block volume cannot be copied; use a claim with the volumeMode Filesystem".to_owned());
        }
        let class = target.text("spec.storageClassName");
        // The empty name stands for static volumes, which need no StorageClass.
        if !class.is_empty() && destination.storage_classes.iter().all(|known| known != class) {
            return refuse(format!(
                "host {host} has no StorageClass {class:?}; use another host, or ask an administrator to add the class"
            ));
        }
        requested = requested.saturating_add(claim_size(target));
    }
    match destination.room {
        Some(room) if requested > room => Err(Failure::permanent(format!(
            "the claims request {}, but the storage quota on host {host} leaves {}; delete claims or snapshots, or ask \
             an administrator to raise the quota",
            format_bytes(requested),
            format_bytes(room)
        ))),
        _ => Ok(()),
    }
}

/// Returns the bytes that a claim may hold: its request, or its volume's capacity if that is larger.
pub fn claim_size(claim: &Value) -> u64 {
    let bytes = |text: &str| u64::try_from(text.parse::<Quantity>().ok()?.units()).ok();
    let requested = bytes(claim.text("spec.resources.requests.storage"));
    let capacity = claim.entry("status.capacity", "storage").and_then(bytes);
    requested.max(capacity).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;
    use crate::groups::{Claim, Group, Placement};
    use crate::transfer::Place;

    #[test]
    fn refuses_what_cannot_arrive() {
        let classes = ["standard".to_owned()];
        let open = Destination { restricted_host: None, storage_classes: &classes, room: Some(1 << 30) };
        for (mode, destination, expected) in [
            ("Filesystem", open, "passes"),
            ("Block", open, "claim shop/db: a block volume"),
            ("Filesystem", Destination { storage_classes: &[], ..open }, "no StorageClass \"standard\""),
            ("Filesystem", Destination { room: Some(1 << 20), ..open }, "request 1.0 GiB, but"),
            ("Filesystem", Destination { restricted_host: Some("lab"), ..open }, "level restricted"),
        ] {
            let place = Place { host: "lab".to_owned(), namespace: "n".to_owned() };
            let claim = Claim { name: "db".to_owned(), title: "shop/db".to_owned(), uid: String::new() };
            let target = json!({"spec": {
                "volumeMode": mode, "storageClassName": "standard", "resources": {"requests": {"storage": "1Gi"}},
            }});
            let transfer = Transfer {
                id: String::new(),
                team: String::new(),
                source: place.clone(),
                target: place,
                groups: vec![Group { claims: vec![claim], placement: Placement::default() }],
                targets: [("db".to_owned(), target)].into(),
                is_source_shared: false,
                replaces_targets: false,
            };
            let verdict = check(&transfer, destination).map_or_else(|it| it.message, |()| "passes".to_owned());
            assert!(verdict.contains(expected), "{verdict}");
        }
    }
}
