//! Name prefixes for the cluster-scoped objects of tenants on shared Clusters.
//!
//! A canonical prefix is a letter, 2 to 18 letters or digits, and a trailing hyphen. No such prefix can start with
//! another, so distinct prefixes never overlap. One conditional update of the Cluster keeps them distinct.

use allotment_api::reasons::PrefixReason;
use allotment_api::requests::{AccessBy, Tenant};

use super::index::ProfileEntry;

/// Maximum number of random prefixes to try. Collisions are very rare; the limit guards against a source that repeats.
const MAX_ATTEMPTS: usize = 16;

/// Prefixes that are never assigned to a tenant:
///
/// - Kubernetes objects, such as `kube-system` and `system-node-critical`.
/// - The platform's namespace `allot-access`, its `access-…` roles and its policy `allotment-prefixes`.
/// - Objects that Kubernetes can create at any time: PersistentVolumes (`pvc-…`, external-provisioner),
///   VolumeSnapshotContents (`snapcontent-…`, external-snapshotter) and kubelet CertificateSigningRequests (`csr-…`,
///   `node-csr-…`).
const RESERVED: [&str; 9] =
    ["access-", "allot-", "allotment-", "csr-", "kube-", "node-", "pvc-", "snapcontent-", "system-"];

pub(crate) fn is_reserved(prefix: &str) -> bool {
    RESERVED.contains(&prefix)
}

/// Returns whether the tenant with this prefix owns the name. An empty or reserved prefix owns nothing.
pub fn owns(prefix: &str, name: &str) -> bool {
    !prefix.is_empty() && !is_reserved(prefix) && name.starts_with(prefix)
}

/// Returns whether a request can propose the prefix: `[a-z][a-z0-9]{0,18}-`.
pub fn is_well_formed(prefix: &str) -> bool {
    let Some(name) = prefix.strip_suffix('-') else { return false };
    let mut bytes = name.bytes();
    name.len() <= 19
        && bytes.next().is_some_and(|first| first.is_ascii_lowercase())
        && bytes.all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit())
}

/// Returns whether the prefix is well formed and long enough to assign: `[a-z][a-z0-9]{2,18}-`.
pub fn is_canonical(prefix: &str) -> bool {
    is_well_formed(prefix) && prefix.len() >= 4
}

/// Returns an assignable prefix that resembles `text`.
pub fn nearest_prefix(text: &str) -> String {
    let characters = text.chars().filter(char::is_ascii_alphanumeric).skip_while(char::is_ascii_digit);
    let name = characters.take(19).collect::<String>().to_ascii_lowercase();
    let prefix = format!("{name}{}-", "abc".get(name.len()..).unwrap_or_default());
    if is_reserved(&prefix) { format!("my{prefix}") } else { prefix }
}

/// Returns whether the platform can look for objects that already use a prefix on the Clusters of a profile. Otherwise it
/// assigns only random prefixes, because a tenant could propose that of a namespace such as `cert-manager`.
pub(super) fn can_scan(profile: Option<&ProfileEntry>) -> bool {
    profile.is_none_or(|entry| entry.profile.access_by != Some(AccessBy::Provider))
}

/// Returns why the prefix cannot be assigned on a Cluster with these tenants, or `None` if it can.
pub(crate) fn rejection_reason<'a>(
    proposed: &str,
    mut tenants: impl Iterator<Item = &'a Tenant>,
) -> Option<PrefixReason> {
    if !is_canonical(proposed) {
        return Some(PrefixReason::TooShort);
    }
    if is_reserved(proposed) {
        return Some(PrefixReason::Taken);
    }
    tenants.find(|tenant| tenant.prefix == proposed).map(|tenant| match tenant.released {
        true => PrefixReason::Quarantined,
        false => PrefixReason::Taken,
    })
}

/// Chooses a new tenant's prefix: the proposed one if available, otherwise a random one. Returns `None` if all attempts
/// collide.
pub(crate) fn choose(
    proposed: Option<&str>,
    tenants: &[Tenant],
    proposals: &mut dyn Iterator<Item = String>,
) -> Option<String> {
    match proposed {
        Some(proposed) if rejection_reason(proposed, tenants.iter()).is_none() => Some(proposed.to_owned()),
        _ => proposals
            .take(MAX_ATTEMPTS)
            .map(|text| format!("{text}-"))
            .find(|prefix| rejection_reason(prefix, tenants.iter()).is_none()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validates_prefix_syntax() {
        for (prefix, well_formed, canonical) in [
            ("foo-", true, true),
            ("f00-", true, true),
            ("fo-", true, false),
            ("a-", true, false),
            ("foo", false, false),
            ("-", false, false),
            ("", false, false),
            ("0oo-", false, false),
            ("Foo-", false, false),
            ("fo-o-", false, false),
            ("foo--", false, false),
            ("abcdefghijklmnopqrs-", true, true),
            ("abcdefghijklmnopqrst-", false, false),
            ("föö-", false, false),
        ] {
            assert_eq!((is_well_formed(prefix), is_canonical(prefix)), (well_formed, canonical), "{prefix:?}");
        }
    }

    #[test]
    fn reserved_prefixes_own_nothing() {
        for (prefix, name, expect) in [
            ("foo-", "foo-a", true),
            ("foo-", "food", false),
            ("", "foo-a", false),
            ("allot-", "allot-access", false),
            ("kube-", "kube-system", false),
            ("access-", "access-3c2a", false),
            ("allotment-", "allotment-prefixes", false),
            ("pvc-", "pvc-1b4e28ba-2fa1-11d2-883f-0016d3cca427", false),
            ("snapcontent-", "snapcontent-1b4e28ba-2fa1-11d2-883f-0016d3cca427", false),
            ("csr-", "csr-8b9xk", false),
            ("node-", "node-csr-3hc7d", false),
            ("kubes-", "kubes-a", true),
        ] {
            assert_eq!(owns(prefix, name), expect, "{prefix} {name}");
        }
    }

    #[test]
    fn replaces_unavailable_prefixes() {
        let tenant = |prefix: &str, released| Tenant { prefix: prefix.into(), released, ..Tenant::default() };
        let tenants = [tenant("foo-", false), tenant("bar-", true), tenant("bcdfghjklm-", false)];
        for (proposed, expect, reason) in [
            (Some("baz-"), "baz-", None),
            (Some("foo-"), "bcdfghjkln-", Some(PrefixReason::Taken)),
            (Some("bar-"), "bcdfghjkln-", Some(PrefixReason::Quarantined)),
            (Some("ab-"), "bcdfghjkln-", Some(PrefixReason::TooShort)),
            (Some("kube-"), "bcdfghjkln-", Some(PrefixReason::Taken)),
            (Some("allot-"), "bcdfghjkln-", Some(PrefixReason::Taken)),
            (Some("system-"), "bcdfghjkln-", Some(PrefixReason::Taken)),
            (Some("pvc-"), "bcdfghjkln-", Some(PrefixReason::Taken)),
            (Some("node-"), "bcdfghjkln-", Some(PrefixReason::Taken)),
            (Some("snapcontent-"), "bcdfghjkln-", Some(PrefixReason::Taken)),
            (None, "bcdfghjkln-", None),
        ] {
            let mut proposals = ["bcdfghjklm", "bcdfghjkln"].map(str::to_owned).into_iter();
            assert_eq!(choose(proposed, &tenants, &mut proposals).as_deref(), Some(expect), "{proposed:?}");
            assert_eq!(proposed.and_then(|text| rejection_reason(text, tenants.iter())), reason);
        }
        let mut same = std::iter::repeat("bcdfghjklm".to_owned());
        assert_eq!(choose(None, &tenants, &mut same), None, "must give up instead of reusing a prefix");
    }
}
