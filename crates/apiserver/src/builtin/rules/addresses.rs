//! IP address and CIDR validation, with the messages of `k8s.io/apimachinery/pkg/util/validation`.

use std::net::{IpAddr, Ipv6Addr};

use allotment_machinery::field::{FieldError, Path};

use crate::builtin::rules::Errors;

/// Validates and parses an IP address (`IsValidIPForLegacyField`). Leading zeros and IPv4-mapped IPv6 addresses are
/// reported as errors, but the address is still returned.
pub(crate) fn validate_ip(text: &str, path: &Path, errors: &mut Errors) -> Option<IpAddr> {
    let Some(parsed) = parse_ip_sloppy(text) else {
        let detail = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)";
        errors.push(FieldError::invalid(path, text, detail));
        return None;
    };
    match text.parse::<IpAddr>() {
        Err(_) => errors.push(FieldError::invalid(path, text, "must not have leading 0s")),
        Ok(address) if is_mapped(address) => {
            errors.push(FieldError::invalid(path, text, "must not be an IPv4-mapped IPv6 address"));
        }
        Ok(_) => {}
    }
    Some(parsed)
}

/// Validates and parses an IP address that must be in canonical form (`IsValidIP`).
pub(crate) fn validate_canonical_ip(text: &str, path: &Path, errors: &mut Errors) -> Option<IpAddr> {
    let error_count = errors.len();
    let parsed = validate_ip(text, path, errors)?;
    if errors.len() == error_count && parsed.to_string() != text {
        errors.push(FieldError::invalid(path, text, format!("must be in canonical form (\"{parsed}\")")));
    }
    Some(parsed)
}

/// Returns whether an error of [`validate_ip`] or [`validate_cidr`] is about an address that parses but is ambiguous.
pub(crate) fn is_ambiguity(error: &FieldError) -> bool {
    ["leading 0s", "IPv4-mapped", "beyond the prefix length"].iter().any(|part| error.detail.contains(part))
}

/// Returns a warning if an IPv6 address is not in canonical form.
pub(crate) fn ip_warning(text: &str, path: &Path) -> Option<String> {
    let address: Ipv6Addr = text.parse().ok()?;
    let canonical = address.to_string();
    (canonical != text)
        .then(|| format!("{path}: IPv6 address {text:?} should be in RFC 5952 canonical format (\"{canonical}\")"))
}

/// Returns a warning if an IPv6 CIDR is not in canonical form.
pub(crate) fn cidr_warning(text: &str, path: &Path) -> Option<String> {
    let (base, prefix_len) = text.split_once('/')?;
    let canonical = format!("{}/{prefix_len}", base.parse::<Ipv6Addr>().ok()?);
    (canonical != text)
        .then(|| format!("{path}: IPv6 CIDR value {text:?} should be in RFC 5952 canonical format (\"{canonical}\")"))
}

/// Returns whether `text` is an IP address, canonical or not.
pub(crate) fn is_ip(text: &str) -> bool {
    parse_ip_sloppy(text).is_some()
}

fn is_mapped(address: IpAddr) -> bool {
    matches!(address, IpAddr::V6(v6) if v6.to_ipv4_mapped().is_some())
}

/// Parses an IP address and ignores leading zeros, like `ParseIPSloppy`.
fn parse_ip_sloppy(text: &str) -> Option<IpAddr> {
    if let Ok(address) = text.parse::<IpAddr>() {
        return Some(address.to_canonical());
    }
    let (prefix, quad) = text.split_at(text.rfind(':').map_or(0, |colon| colon + 1));
    let strip_zeros = |part: &str| match part.trim_start_matches('0') {
        "" if !part.is_empty() => "0".to_owned(),
        digits => digits.to_owned(),
    };
    let parts: Vec<String> = quad.split('.').map(strip_zeros).collect();
    if parts.len() != 4 {
        return None;
    }
    format!("{prefix}{}", parts.join(".")).parse().ok().map(|address: IpAddr| address.to_canonical())
}

/// An IP range in CIDR notation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cidr {
    base: IpAddr,
    prefix_len: u8,
}

/// Validates and parses a CIDR (`IsValidCIDRForLegacyField`). A CIDR that parses is returned even if it has errors.
pub(crate) fn validate_cidr(text: &str, path: &Path, errors: &mut Errors) -> Option<Cidr> {
    let Some(parsed) = parse_cidr(text) else {
        let detail = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)";
        errors.push(FieldError::invalid(path, text, detail));
        return None;
    };
    let (base, prefix_len) = text.split_once('/')?;
    let message = match base.parse::<IpAddr>() {
        Ok(_) if prefix_len.len() > 1 && prefix_len.starts_with('0') => {
            Some("must not have leading 0s in IP or prefix length")
        }
        Err(_) => Some("must not have leading 0s in IP or prefix length"),
        Ok(base) if is_mapped(base) => Some("must not have an IPv4-mapped IPv6 address"),
        Ok(_) if left_aligned_bits(parsed.base) & !parsed.mask() != 0 => {
            Some("must not have bits set beyond the prefix length")
        }
        Ok(_) => None,
    };
    errors.extend(message.map(|detail| FieldError::invalid(path, text, detail)));
    Some(parsed)
}

/// Validates and parses a CIDR that must be in canonical form (`IsValidCIDR`).
pub(crate) fn validate_canonical_cidr(text: &str, path: &Path, errors: &mut Errors) -> Option<Cidr> {
    let error_count = errors.len();
    let parsed = validate_cidr(text, path, errors)?;
    let canonical = format!("{}/{}", parsed.base, parsed.prefix_len);
    if errors.len() == error_count && canonical != text {
        errors.push(FieldError::invalid(path, text, format!("must be in canonical form ({canonical:?})")));
    }
    Some(parsed)
}

fn parse_cidr(text: &str) -> Option<Cidr> {
    let (base, prefix_len) = text.split_once('/')?;
    let all_digits = !prefix_len.is_empty() && prefix_len.bytes().all(|byte| byte.is_ascii_digit());
    let prefix_len: u8 = prefix_len.parse().ok().filter(|_| all_digits)?;
    // The prefix length of an IPv4-mapped address counts IPv6 bits.
    let mapped = base.contains(':');
    let base = parse_ip_sloppy(base)?;
    let width = if mapped { 128 } else { width(base) };
    (prefix_len <= width).then(|| Cidr {
        base,
        prefix_len: if mapped && base.is_ipv4() { prefix_len.saturating_sub(96) } else { prefix_len },
    })
}

fn width(address: IpAddr) -> u8 {
    if address.is_ipv4() { 32 } else { 128 }
}

/// Returns the bits of an address, aligned to the most significant bit.
fn left_aligned_bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(u32::from(address)) << 96,
        IpAddr::V6(address) => u128::from(address),
    }
}

impl Cidr {
    pub(crate) fn is_ipv4(&self) -> bool {
        self.base.is_ipv4()
    }

    /// Returns the network mask, aligned to the most significant bit.
    fn mask(&self) -> u128 {
        if self.prefix_len == 0 { 0 } else { u128::MAX << (128 - u32::from(self.prefix_len)) }
    }

    /// Returns whether `other` is a strict subset of this range.
    pub(crate) fn strictly_contains(&self, other: &Cidr) -> bool {
        let mask = self.mask();
        self.base.is_ipv4() == other.base.is_ipv4()
            && left_aligned_bits(self.base) & mask == left_aligned_bits(other.base) & mask
            && self.prefix_len < other.prefix_len
    }
}

/// Rejects unspecified, loopback and link-local addresses, which endpoints cannot use.
pub(crate) fn validate_endpoint_ip(text: &str, path: &Path, errors: &mut Errors) {
    let Some(address) = parse_ip_sloppy(text) else {
        return errors.push(FieldError::invalid(path, text, "must be a valid IP address"));
    };
    let (link_local, local_multicast) = match address {
        IpAddr::V4(v4) => (v4.is_link_local(), v4.octets()[..3] == [224, 0, 0]),
        IpAddr::V6(v6) => (v6.segments()[0] & 0xffc0 == 0xfe80, v6.segments()[0] & 0xff0f == 0xff02),
    };
    let unspecified = format!("may not be unspecified ({text})");
    let checks = [
        (address.is_unspecified(), unspecified.as_str()),
        (address.is_loopback(), "may not be in the loopback range (127.0.0.0/8, ::1/128)"),
        (link_local, "may not be in the link-local range (169.254.0.0/16, fe80::/10)"),
        (local_multicast, "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)"),
    ];
    for (_, detail) in checks.into_iter().filter(|(failed, _)| *failed) {
        errors.push(FieldError::invalid(path, text, detail));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_strict_subsets() {
        let cidr = |text| parse_cidr(text).unwrap_or_else(|| panic!("{text}"));
        for (outer, inner, expect) in [
            ("10.0.0.0/8", "10.1.0.0/16", true),
            ("10.0.0.0/8", "10.0.0.0/8", false),
            ("10.0.0.0/8", "11.0.0.0/16", false),
            ("0.0.0.0/0", "10.0.0.0/8", true),
            ("2001:db8::/32", "2001:db8:1::/48", true),
            ("0.0.0.0/0", "2001:db8::/32", false),
        ] {
            assert_eq!(cidr(outer).strictly_contains(&cidr(inner)), expect, "{outer} {inner}");
        }
        for text in ["10.0.0.0", "10.0.0.0/33", "10.0.0.0/", "10.0.0.0/+8", "x/8"] {
            assert_eq!(parse_cidr(text), None, "{text}");
        }
    }

    #[test]
    fn reports_non_canonical_forms() {
        let error_details = |validate: &dyn Fn(&Path, &mut Errors) -> bool| {
            let mut errors = Errors::default();
            validate(&Path::new("ip"), &mut errors);
            errors.iter().map(|error| error.detail.clone()).collect::<Vec<_>>().join("; ")
        };
        for (text, expect) in [
            ("10.1.2.3", ""),
            ("010.1.2.3", "must not have leading 0s"),
            ("::ffff:1.2.3.4", "must not be an IPv4-mapped IPv6 address"),
            ("FE80::1", ""),
            ("1.2.3", "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"),
            ("", "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"),
        ] {
            assert_eq!(error_details(&|path, errors| validate_ip(text, path, errors).is_some()), expect, "{text}");
        }
        for (text, expect) in [
            ("10.0.0.0/8", ""),
            ("10.0.0.0/08", "must not have leading 0s in IP or prefix length"),
            ("010.0.0.0/8", "must not have leading 0s in IP or prefix length"),
            ("::ffff:10.0.0.0/104", "must not have an IPv4-mapped IPv6 address"),
            ("10.1.0.0/8", "must not have bits set beyond the prefix length"),
            ("10.0.0.0/33", "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"),
        ] {
            assert_eq!(error_details(&|path, errors| validate_cidr(text, path, errors).is_some()), expect, "{text}");
        }
        assert_eq!(
            error_details(&|path, errors| validate_canonical_ip("2001:DB8::1", path, errors).is_some()),
            "must be in canonical form (\"2001:db8::1\")"
        );
        assert_eq!(
            ip_warning("2001:DB8::1", &Path::new("ip")).as_deref(),
            Some("ip: IPv6 address \"2001:DB8::1\" should be in RFC 5952 canonical format (\"2001:db8::1\")")
        );
        assert_eq!(ip_warning("10.1.2.3", &Path::new("ip")), None);
        assert_eq!(
            cidr_warning("2001:DB8::/32", &Path::new("b")).as_deref(),
            Some("b: IPv6 CIDR value \"2001:DB8::/32\" should be in RFC 5952 canonical format (\"2001:db8::/32\")")
        );
    }

    #[test]
    fn rejects_special_endpoint_ips() {
        for (text, error_count) in [("10.1.2.3", 0), ("0.0.0.0", 1), ("127.0.0.1", 1), ("fe80::1", 1), ("224.0.0.5", 1)]
        {
            let mut errors = Errors::default();
            validate_endpoint_ip(text, &Path::new("ip"), &mut errors);
            assert_eq!(errors.len(), error_count, "{text}");
        }
    }
}
