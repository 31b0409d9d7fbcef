//! The DNS labels of virtual clusters and of their objects on a host.

use allotment_pki::sha256;

/// The length of a hash in a name. With 48 bits, a tenant cannot practically find a name with the hash of another.
const HASH_DIGITS: usize = 12;
/// The length of the readable part of a name, which keeps the whole a DNS label.
pub const MAX_STEM: usize = 62 - HASH_DIGITS;

/// Returns the label below a host's domain for the cluster of a ClusterRequest. It is known before the cluster exists.
pub fn of_request(namespace: &str, name: &str) -> String {
    hashed(name, MAX_STEM, &format!("{namespace}/{name}"))
}

/// Returns a DNS label that starts with a letter, resembles `readable`, and ends in a hash of `identity`.
pub fn hashed(readable: &str, max_stem: usize, identity: &str) -> String {
    let letters = readable.chars().map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' });
    let lead = (!readable.starts_with(|c: char| c.is_ascii_alphabetic())).then_some('x');
    let stem: String = lead.into_iter().chain(letters).take(max_stem).collect();
    format!("{}-{}", stem.trim_end_matches('-'), digest(identity.as_bytes()))
}

/// Returns whether a host name has the form `LABEL-HASH.DOMAIN` of a cluster's generated name, or is below such a name.
///
/// It checks only the form, so the cluster need not exist.
pub fn is_generated(name: &str, domain: &str) -> bool {
    let Some(subdomain) = name.strip_suffix(domain).and_then(|rest| rest.strip_suffix('.')) else { return false };
    let label = subdomain.rsplit('.').next().unwrap_or_default();
    let Some((_, hash)) = label.rsplit_once('-') else { return false };
    hash.len() == HASH_DIGITS && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns a short hash in hexadecimal.
pub fn digest(bytes: &[u8]) -> String {
    allotment_pki::hex(&sha256(bytes)[..HASH_DIGITS / 2])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Users put these names into DNS records and charts.
    #[test]
    fn name_of_a_request_never_changes() {
        assert_eq!(of_request("default", "shop"), "shop-5be479caf0c0");
        assert_eq!(of_request("team-a", "1.2"), "x1-2-84b93a4c06f9");
    }
}
